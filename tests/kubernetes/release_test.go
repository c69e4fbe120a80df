//go:build kubernetes && linux

package kubernetes

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"kvstore/tests/process"
)

// values differ from the defaults of the chart in the backups, and in the time until a removal.
const values = `
existingSecret: shop
config:
  cluster: {remove_after: 20s}
  server: {users: "archivist on >its-password +info +config|set"}
backup: {schedule: "0 0 29 2 *", repository: /backups/shop}
volumes: [{name: backups, hostPath: {path: %s}}]
volumeMounts: [{name: backups, mountPath: /backups}]
`

// release is the release "shop" in a Kubernetes cluster of its own.
type release struct {
	*machines
	client *client
}

// newRelease starts Kubernetes, and writes values.yaml and the secrets. It installs nothing.
func newRelease(t *testing.T, hasTLS bool) *release {
	images := map[string]string{}
	for _, which := range []string{"last", "this"} {
		version := regexp.MustCompile(`(?m)^version: (.*)`).FindStringSubmatch(read(t, *programs+"/chart-"+which+"/Chart.yaml"))[1]
		images["kvstore:"+version] = *programs + "/kvstore-" + which
	}
	r := &release{machines: startMachines(startControl(t), images)}
	r.client = &client{machines: r.machines}
	backups := t.TempDir()
	check(t, os.Chmod(backups, 0o777))
	text := fmt.Sprintf(values, backups)
	r.run(`kubectl create secret generic shop --from-literal=password=%q --from-literal=secret="$(head -c 32 /dev/urandom | base64)"`, password)
	r.run("kubectl create secret generic archivist --from-literal=password=its-password")
	if hasTLS {
		authority := process.NewAuthority(t)
		cert, key := authority.Issue("*.shop-nodes.default.svc", "shop")
		r.run("kubectl create secret generic certificates --from-file=tls.crt=%s --from-file=tls.key=%s --from-file=ca.crt=%s", cert, key, authority.File)
		text += "tls: {secret: certificates}\n"
		r.client.secure = &tls.Config{ServerName: "shop", RootCAs: x509.NewCertPool()}
		r.client.secure.RootCAs.AddCert(authority.Cert)
	}
	check(t, write(r.dir+"/values.yaml", text))
	return r
}

const upgrade = "helm upgrade shop CHART --reuse-values --set "

// follow types the first commands under a heading of the manual. replace has pairs of old and new words.
func (r *release) follow(heading string, replace ...string) {
	r.t.Helper()
	_, text, _ := strings.Cut(read(r.t, "../../docs/start/kubernetes.md"), "# "+heading+"\n")
	_, text, _ = strings.Cut(text, "```sh\n")
	text, _, found := strings.Cut(text, "```")
	if !found {
		r.t.Fatalf("the manual has no commands under %q", heading)
	}
	r.run("%s", strings.NewReplacer(replace...).Replace(strings.ReplaceAll(text, "--timeout=1h", "--timeout="+patience.String())))
}

type setObject struct {
	Metadata metadata
	Spec     struct{ Replicas int }
	Status   struct{ ObservedGeneration, Replicas, ReadyReplicas, UpdatedReplicas int }
}

func (r *release) set() (set setObject) {
	check(r.t, r.call(http.MethodGet, "/apis/apps/v1/namespaces/default/statefulsets/shop", nil, &set))
	return set
}

// awaitPods waits until the cluster consists of so many pods, which are up to date, in the service and at rest.
func (r *release) awaitPods(count int) {
	r.t.Helper()
	await(r.t, func() error {
		set := r.set()
		if s := set.Status; s.ObservedGeneration != set.Metadata.Generation || [3]int{s.Replicas, s.ReadyReplicas, s.UpdatedReplicas} != [3]int{count, count, count} {
			return fmt.Errorf("the StatefulSet has %+v, want %d pods", s, count)
		}
		for i := range count {
			name := fmt.Sprint("shop-", i)
			if out, err := r.kvstore(name, "status", "--in-sync"); !strings.HasPrefix(out, fmt.Sprintf("in sync: %d node", count)) {
				return fmt.Errorf("%s: %s%v", name, out, err)
			}
			if out, err := r.kvstore(name, "ring", "--json"); err != nil || strings.Contains(out, `"step"`) {
				return fmt.Errorf("%s: partitions move, or %v", name, err)
			}
			if err := r.pod(name).checkRing(); err != nil {
				return err
			}
		}
		return nil
	})
	r.awaitEndpoints(count)
	note(r.t, "the cluster of %d is at rest", count)
}

// checkRing returns an error until the ring has the pod's new address. That change of the ring would end a backup.
func (p *pod) checkRing() error {
	ring, err := os.ReadFile(fmt.Sprintf("/proc/%d/root/data/ring", p.current.Load().Pid()))
	if err == nil && !bytes.Contains(ring, []byte(p.host.IP+":")) {
		err = fmt.Errorf("the ring lacks the address of %s", p.Metadata.Name)
	}
	return err
}

// awaitStatus waits until kvstore status in a pod matches a pattern, and returns the match.
func (r *release) awaitStatus(name, pattern string) (match string) {
	r.t.Helper()
	await(r.t, func() error {
		out, err := r.kvstore(name, "status")
		if match = regexp.MustCompile(pattern).FindString(out); match == "" {
			return fmt.Errorf("the status of %s lacks %q: %s%v", name, pattern, out, err)
		}
		return nil
	})
	note(r.t, "%s says: %s", name, match)
	return match
}

// awaitEndpoints waits until the service leads to so many pods.
func (r *release) awaitEndpoints(count int) {
	r.t.Helper()
	await(r.t, func() error {
		if ips := r.behind("shop"); len(ips) != count {
			return fmt.Errorf("the service leads to %s, want %d pods", ips, count)
		}
		return nil
	})
}

// drain returns the commands that drain the machine of a pod, and then open it again.
func (r *release) drain(name, timeout string) string {
	return fmt.Sprintf("trap 'kubectl uncordon %s' EXIT; kubectl drain %[1]s --timeout=%s", r.pod(name).Spec.NodeName, timeout)
}

// refusesDrain checks that the disruption budget keeps a pod.
func (r *release) refusesDrain(name string) {
	r.t.Helper()
	p := r.pod(name)
	if r.refuses(r.drain(name, "15s"), "disruption budget"); p.deleted.Err() != nil {
		r.t.Fatalf("%s was evicted", name)
	}
}
