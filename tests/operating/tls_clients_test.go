package operating

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// pings reports whether a client is served that trusts an authority. It shows a certificate of own, unless that is nil.
func pings(t *testing.T, address string, trusted, own *process.Authority, highest uint16) bool {
	t.Helper()
	c := &tls.Config{RootCAs: x509.NewCertPool(), MaxVersion: highest}
	if c.RootCAs.AddCert(trusted.Cert); own != nil {
		pair, err := tls.LoadX509KeyPair(own.Issue())
		if err != nil {
			t.Fatal(err)
		}
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	}
	conn, err := tls.Dial("tcp", address, c)
	if err != nil {
		return false
	}
	defer conn.Close()
	_, _ = io.WriteString(conn, "PING\r\nQUIT\r\n") // the reply shows the outcome
	reply, _ := io.ReadAll(conn)
	return strings.HasPrefix(string(reply), "+PONG")
}

func awaitPage(t *testing.T, n *process.Node, path, want string) {
	t.Helper()
	process.Await(t, func() bool {
		response, err := http.Get("http://" + n.Admin + path)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		page, _ := io.ReadAll(response.Body)
		return strings.Contains(string(page), want)
	}, func() string { return path + " lacks " + want })
}

func TestCertificatesOfClients(t *testing.T) {
	need.Long(t)
	t.Parallel()
	ours, others, plain := process.NewAuthority(t), process.NewAuthority(t), process.FreeAddress(t)
	cert, key := ours.Issue()
	n := process.Single(t, "server.tls_cert="+cert, "server.tls_key="+key, "server.tls_ca="+ours.File, "server.listen_plain="+plain)
	c, refused := process.Dial(t, plain), 0
	for settings, want := range map[string]string{ // who is served: without a certificate, with ours, with another, and with ours by TLS 1.2
		"no server.tls_min_version 1.2":       "true true true true",
		"optional server.tls_min_version 1.2": "true true false true",
		"yes server.tls_min_version 1.3":      "false true false false",
	} {
		c.Expect("CONFIG SET tls-auth-clients "+settings, "OK")
		got := fmt.Sprint(pings(t, n.Client, ours, nil, 0), pings(t, n.Client, ours, ours, 0), pings(t, n.Client, ours, others, 0), pings(t, n.Client, ours, ours, tls.VersionTLS12))
		if refused += strings.Count(got, "false"); got != want {
			t.Errorf("%s: %s", settings, got)
		}
	}
	probe, err := net.Dial("tcp", n.Client) // a health check is no failure
	if err != nil {
		t.Fatal(err)
	}
	probe.Close()
	for range 20 {
		pings(t, n.Client, others, ours, 0)
	}
	awaitPage(t, n, "/metrics", fmt.Sprintf("kvstore_tls_handshakes_failed_total %d\n", refused+20))
	process.Await(t, func() bool { return strings.Count(n.Output(), "a TLS handshake has failed") >= 5 }, n.Output)
	if lines := strings.Count(n.Output(), "a TLS handshake has failed"); lines >= 20 {
		t.Errorf("the log has %d lines about handshakes", lines)
	}
	c.Expect("CONFIG SET tls-auth-clients yes", "OK")
	mustRun(t, "export", filepath.Join(t.TempDir(), "dump.rdb"), "--server.listen="+n.Client,
		"--server.tls_cert="+cert, "--server.tls_key="+key, "--server.tls_ca="+ours.File, "--server.tls_auth_clients=yes")
}

func TestRenewalNeedsNoSignal(t *testing.T) {
	need.Long(t)
	t.Parallel()
	before, after := process.NewAuthority(t), process.NewAuthority(t)
	cert, key := before.Issue()
	n := process.Single(t, "server.tls_cert="+cert, "server.tls_key="+key)
	awaitPage(t, n, "/v1/overview", "server.tls_cert is valid until") // it has an hour left
	pair, err := tls.LoadX509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	awaitPage(t, n, "/metrics", fmt.Sprintf(`kvstore_tls_expiry_seconds{section="server"} %g`, float64(pair.Leaf.NotAfter.Unix())))
	newCert, newKey := after.Issue()
	move(t, newCert, cert)
	process.Await(t, func() bool { return strings.Contains(n.Output(), "cannot be used; the old one remains") }, n.Output)
	if !pings(t, n.Client, before, nil, 0) {
		t.Error("a certificate without its key has ended the old one")
	}
	move(t, newKey, key)
	process.Await(t, func() bool { return pings(t, n.Client, after, nil, 0) }, n.Output)
}
