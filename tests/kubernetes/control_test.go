//go:build kubernetes && linux

package kubernetes

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"kvstore/tests/lab"
	"kvstore/tests/process"
)

const (
	apiURL = "https://127.0.0.1:6443"
	// core is the path of the objects of the only namespace.
	core  = "/api/v1/namespaces/default"
	token = "the-token-of-the-tests"
)

const kubeconfig = `
apiVersion: v1
kind: Config
current-context: lab
contexts: [{name: lab, context: {cluster: lab, user: lab}}]
clusters: [{name: lab, cluster: {server: %q, certificate-authority: %q}}]
users: [{name: lab, user: {token: %q}}]
`

// control is the control plane of a Kubernetes cluster.
type control struct {
	t       *testing.T
	network *lab.Net
	dir     string
	env     []string // of its programs and its clients
	web     *http.Client
}

func startControl(t *testing.T) *control {
	network, err := lab.New()
	check(t, err)
	t.Cleanup(network.Close)
	authority, dir := process.NewAuthority(t), t.TempDir()
	cert, key := authority.Issue()
	roots := x509.NewCertPool()
	roots.AddCert(authority.Cert)
	c := &control{
		t: t, network: network, dir: dir, env: []string{"PATH=" + *programs + "/bin:" + os.Getenv("PATH"), "HOME=" + dir, "KUBECONFIG=" + dir + "/kubeconfig"},
		web: &http.Client{Timeout: lab.Patience, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true}},
	}
	check(t, write(dir+"/kubeconfig", fmt.Sprintf(kubeconfig, apiURL, authority.File, token)))
	check(t, write(dir+"/tokens", token+",tests,1,system:masters\n"))

	const store = "http://127.0.0.1:2379"
	c.start("etcd", "--unsafe-no-fsync", "--listen-client-urls="+store, "--advertise-client-urls="+store, "--listen-peer-urls=http://127.0.0.1:2380")
	c.start("kube-apiserver", "--etcd-servers="+store, "--bind-address=127.0.0.1", "--advertise-address="+lab.FirstIP(),
		"--tls-cert-file="+cert, "--tls-private-key-file="+key, "--token-auth-file="+dir+"/tokens", "--service-cluster-ip-range=10.98.0.0/24",
		"--service-account-issuer="+apiURL, "--service-account-key-file="+cert, "--service-account-signing-key-file="+key)
	await(t, func() error { return c.call(http.MethodGet, "/readyz", nil, nil) })
	client := []string{"--kubeconfig=" + dir + "/kubeconfig", "--leader-elect=false", "--secure-port=0"}
	c.start("kube-scheduler", client...)
	c.start("kube-controller-manager", append(client, "--flex-volume-plugin-dir="+dir+"/plugins", "--node-monitor-grace-period=24h")...)
	await(t, func() error { return c.call(http.MethodGet, core+"/serviceaccounts/default", nil, nil) })
	return c
}

// start runs a program until the test ends.
func (c *control) start(program string, args ...string) {
	s := &lab.Server{Name: program, Dir: filepath.Join(c.dir, program), Env: c.env, Command: append([]string{*programs + "/bin/" + program}, args...)}
	check(c.t, s.Start())
	ending, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		select {
		case <-ending:
		case <-s.Done():
			c.t.Errorf("%s has ended:\n%s", program, tail(s.Log()))
		}
	}()
	c.t.Cleanup(func() {
		close(ending)
		<-ended
		s.Kill()
	})
}

// tail returns the end of a log.
func tail(file string) string {
	b, err := os.ReadFile(file)
	if err != nil {
		return err.Error()
	}
	return string(b[max(0, len(b)-6000):])
}

// object is a value of JSON in a request.
type object = map[string]any

// call sends a request to the API server, and decodes its response unless answer is nil.
func (c *control) call(method, path string, body, answer any) error {
	var encoded []byte
	if body != nil {
		encoded, _ = json.Marshal(body) // maps of plain values
	}
	request, err := http.NewRequest(method, apiURL+path, bytes.NewReader(encoded))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+token)
	if request.Header.Set("Content-Type", "application/json"); method == http.MethodPatch {
		request.Header.Set("Content-Type", "application/strategic-merge-patch+json")
	}
	response, err := c.web.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	switch {
	case err != nil:
		return err
	case response.StatusCode >= http.StatusMultipleChoices:
		return fmt.Errorf("%s %s: %s: %s", method, path, response.Status, text)
	case answer != nil:
		return json.Unmarshal(text, answer)
	}
	return nil
}

// metadata is that of any object.
type metadata struct {
	Name, UID                  string
	Labels                     map[string]string
	Generation                 int
	DeletionGracePeriodSeconds *int // not nil once the object is being deleted
}

// list returns the objects at a path.
func list[T any](c *control, path string) ([]T, error) {
	var answer struct{ Items []T }
	err := c.call(http.MethodGet, path, nil, &answer)
	return answer.Items, err
}

// try runs commands of the shell, in which CHART stands for the chart of this tree. It stops at the first that fails.
func (c *control) try(script string) (string, error) {
	cmd := exec.CommandContext(c.t.Context(), "bash", "-ec", strings.ReplaceAll(script, "CHART", *programs+"/chart-this"))
	cmd.Env, cmd.Dir = c.env, c.dir
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// run is try for commands that must succeed.
func (c *control) run(format string, args ...any) string {
	c.t.Helper()
	script := fmt.Sprintf(format, args...)
	note(c.t, "$ %s", script)
	out, err := c.try(script)
	if err != nil {
		c.t.Fatalf("%v: %s", err, out)
	}
	return out
}

// refuses is try for commands that must fail with a reason.
func (c *control) refuses(script, reason string) {
	c.t.Helper()
	note(c.t, "$ %s", script)
	if out, err := c.try(script); err == nil || !strings.Contains(out, reason) {
		c.t.Fatalf("%v: %s; want a failure with %q", err, out, reason)
	}
}
