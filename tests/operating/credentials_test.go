package operating

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// reload sends SIGHUP to nodes, and waits until the output of each contains another occurrence of
// want.
func reload(t *testing.T, want string, nodes ...*process.Node) {
	t.Helper()
	for _, n := range nodes {
		before := strings.Count(n.Output(), want)
		n.Signal(syscall.SIGHUP)
		process.Await(t, func() bool { return strings.Count(n.Output(), want) > before }, func() string { return n.Name + " does not say " + want })
	}
}

func write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// TestChangePasswords checks that clients can change to a new password one by one, and that an
// invalid password file locks no client out.
func TestChangePasswords(t *testing.T) {
	need.Long(t)
	t.Parallel()
	const wrong = "WRONGPASS invalid username-password pair or user is disabled."
	file := filepath.Join(t.TempDir(), "password")
	write(t, file, "old\n")
	n := process.Single(t, "server.requirepass_file="+file)
	auth := func(password, want string) *process.Conn {
		t.Helper()
		c := process.Dial(t, n.Client)
		c.ExpectPrefix("AUTH "+password, want)
		return c
	}
	standing := auth("old", "OK")

	write(t, file, "new\nold\n")
	reload(t, "reloaded passwords", n)
	auth("old", "OK")
	auth("new", "OK")
	write(t, file, "new")
	reload(t, "reloaded passwords", n)
	auth("old", "-"+wrong)
	standing.Expect("SET k v", "OK")

	write(t, file, "\n")
	reload(t, "it holds no password", n)
	auth("new", "OK")
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	reload(t, "no such file", n)
	c := auth("new", "OK")
	c.Expect("CONFIG GET requirepass", "[requirepass ********]")
	c.ExpectPrefix("CONFIG SET server.requirepass_file "+file, "-ERR CONFIG SET failed (possibly related to argument 'server.requirepass_file') - server.requirepass_file: open "+file)

	// CONFIG SET changes passwords without a file.
	c.Expect("CONFIG SET requirepass newer server.requirepass_second new", "OK")
	auth("new", "OK")
	auth("newer", "OK")
	c.Expect("CONFIG SET server.requirepass_second x timeout -1", "-ERR CONFIG SET failed (possibly related to argument 'timeout') - argument must be between 0 and 2147483647 inclusive")
	auth("new", "OK")
	c.Expect("CONFIG GET *requirepass*", "[requirepass newer sentinel.requirepass  server.requirepass newer server.requirepass_file  server.requirepass_second ********]")
	reload(t, "reloaded passwords", n)
	auth("newer", "OK")
	c.Expect("CONFIG SET requirepass newest", "OK")
	auth("newer", "-"+wrong)
}

// move renames files; each pair is an old and a new name.
func move(t *testing.T, pairs ...string) {
	t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		if err := os.Rename(pairs[i], pairs[i+1]); err != nil {
			t.Fatal(err)
		}
	}
}

// issuedBy fails the test unless the server at an address has a certificate of the authority.
func issuedBy(t *testing.T, a *process.Authority, address string) *tls.Conn {
	t.Helper()
	pool := x509.NewCertPool()
	pool.AddCert(a.Cert)
	own, err := tls.LoadX509KeyPair(a.Issue())
	if err != nil {
		t.Fatal(err)
	}
	conn, err := tls.Dial("tcp", address, &tls.Config{RootCAs: pool, Certificates: []tls.Certificate{own}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

// TestChangeClientCertificate checks that the certificate for clients can change while clients
// are connected.
func TestChangeClientCertificate(t *testing.T) {
	need.Long(t)
	t.Parallel()
	before, after := process.NewAuthority(t), process.NewAuthority(t)
	cert, key := before.Issue()
	n := process.Single(t, "server.tls_cert="+cert, "server.tls_key="+key)
	ping := func(c net.Conn, command, want string) {
		t.Helper()
		reply := make([]byte, len(want))
		if _, err := io.WriteString(c, command+"\r\n"); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(c, reply); err != nil || string(reply) != want {
			t.Errorf("%s: %q, %v", command, reply, err)
		}
	}
	standing := issuedBy(t, before, n.Client)
	ping(standing, "PING", "+PONG\r\n")
	newCert, newKey := after.Issue()

	// The certificate does not match the old key.
	move(t, newCert, cert)
	reload(t, "private key does not match", n)
	issuedBy(t, before, n.Client)
	move(t, newKey, key)
	reload(t, "reloaded passwords, certificates", n)
	issuedBy(t, after, n.Client)
	ping(standing, "PING", "+PONG\r\n")

	// CONFIG SET changes both files or none.
	cert, key = before.Issue()
	ping(standing, "CONFIG SET server.tls_cert "+cert, "-ERR CONFIG SET failed (possibly related to argument 'server.tls_cert')")
	issuedBy(t, after, n.Client)
	c := issuedBy(t, after, n.Client)
	ping(c, "CONFIG SET server.tls_cert "+cert+" server.tls_key "+key, "+OK\r\n")
	issuedBy(t, before, n.Client)
	ping(c, `CONFIG SET server.tls_cert "" server.tls_key ""`, "-ERR CONFIG SET failed (possibly related to argument 'server.tls_cert') - server.tls_cert: TLS cannot be turned on or off")
}

// TestChangeNodeAuthority checks that nodes can change to another certificate authority one
// after another, and stay connected.
func TestChangeNodeAuthority(t *testing.T) {
	need.Long(t)
	t.Parallel()
	before, after := process.NewAuthority(t), process.NewAuthority(t)
	ca := filepath.Join(t.TempDir(), "ca.pem")
	trust := func(authorities ...*process.Authority) {
		var all []byte
		for _, a := range authorities {
			b, err := os.ReadFile(a.File)
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, b...)
		}
		write(t, ca, string(all))
	}
	trust(before)
	cert, key := before.Issue()
	nodes := process.Cluster(t, 2, "cluster.tls_cert="+cert, "cluster.tls_key="+key, "cluster.tls_ca="+ca)
	client := process.Dial(t, nodes[0].Client)
	client.Expect("QUORUM CALL all all SET k 1", "OK")

	trust(before, after)
	reload(t, "reloaded passwords, certificates", nodes...)
	newCert, newKey := after.Issue()
	move(t, newCert, cert, newKey, key)
	reload(t, "reloaded passwords, certificates", nodes...)
	trust(after)
	reload(t, "reloaded passwords, certificates", nodes...)
	client.Expect("QUORUM CALL all all SET k 2", "OK")
	if strings.Contains(nodes[0].Output(), "connection lost") {
		t.Error("a connection that stood was closed")
	}

	issuedBy(t, after, nodes[0].RPC)
	nodes[1].Kill()
	nodes[1].Start()
	process.AwaitAll(t, nodes)
	client.Expect("QUORUM CALL all all GET k", "2")
}

// TestChangeClusterSecret checks that nodes can change to another secret one by one, in three
// steps each, and remain a cluster.
func TestChangeClusterSecret(t *testing.T) {
	need.Long(t)
	t.Parallel()
	const before, after = "b2xkIHNlY3JldCBvZiAxNg==", "bmV3IHNlY3JldCBvZiAyNCBieXRlcyEh"
	nodes := process.Cluster(t, 2, "cluster.secret="+before)
	client := process.Dial(t, nodes[0].Client)
	for _, change := range [][]string{
		{"cluster.secret_second", after},
		{"cluster.secret", after, "cluster.secret_second", before},
		{"cluster.secret_second", ""},
	} {
		for _, n := range nodes {
			if reply := process.Dial(t, n.Client).Do(append([]string{"CONFIG", "SET"}, change...)...); reply != "OK" {
				t.Fatalf("%s: %s", change, reply)
			}
			client.Expect("QUORUM CALL all all SET k v", "OK")
		}
	}
	client.Expect("CONFIG GET cluster.secret*", "[cluster.secret ******** cluster.secret_second ]")
	client.ExpectPrefix("CONFIG SET cluster.secret_second "+before[:8], "-ERR")

	// The second node restarts with only the new secret.
	nodes[1].Kill()
	nodes[1].Settings = append([]string{"cluster.secret=" + after}, nodes[1].Settings[1:]...)
	nodes[1].Start()
	process.AwaitAll(t, nodes)
	client.Expect("QUORUM CALL all all GET k", "v")
	for _, n := range nodes {
		if strings.Contains(n.Output(), "another cluster.secret") || strings.Contains(n.Output(), "secret of the other side differs") {
			t.Errorf("%s met a secret that it does not know", n.Name)
		}
	}
}
