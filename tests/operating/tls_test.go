package operating

import (
	"crypto/tls"
	"crypto/x509"
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// TestTLSBetweenNodes checks that nodes with certificates of one authority form a cluster. A
// connection without such a certificate must be rejected during the handshake.
func TestTLSBetweenNodes(t *testing.T) {
	need.Long(t)
	t.Parallel()
	ours, others := process.NewAuthority(t), process.NewAuthority(t)
	cert, key := ours.Issue()
	nodes := process.Cluster(t, 2, "cluster.tls_cert="+cert, "cluster.tls_key="+key, "cluster.tls_ca="+ours.File)
	process.Dial(t, nodes[0].Client).Expect("QUORUM CALL all all SET k v", "OK")
	process.Dial(t, nodes[1].Client).Expect("QUORUM CALL all all GET k", "v")

	pool := x509.NewCertPool()
	pool.AddCert(ours.Cert)
	foreign, err := tls.LoadX509KeyPair(others.Issue())
	if err != nil {
		t.Fatal(err)
	}
	for name, certificates := range map[string][]tls.Certificate{"no certificate": nil, "another authority's": {foreign}} {
		conn, err := tls.Dial("tcp", nodes[0].RPC, &tls.Config{RootCAs: pool, Certificates: certificates})
		if err != nil {
			t.Errorf("%s: the node has no certificate of the cluster: %v", name, err)
			continue
		}
		// In TLS 1.3 the rejection arrives after the client has completed its handshake.
		if _, err := conn.Read(make([]byte, 1)); err == nil || !strings.Contains(err.Error(), "certificate") {
			t.Errorf("%s: %v", name, err)
		}
		conn.Close()
	}
	n := process.New(t, "n3")
	out, err := kvstore(t, "server", "--storage.dir="+n.Data(), "--cluster.tls_cert="+cert, "--cluster.tls_key="+key, "--cluster.tls_ca="+key,
		"--server.listen="+n.Client, "--admin.listen="+n.Admin, "--cluster.gossip="+n.Gossip, "--cluster.rpc="+n.RPC)
	if err == nil || !strings.Contains(out, "it holds no certificate") {
		t.Errorf("an invalid authority file: %v\n%s", err, out)
	}
}
