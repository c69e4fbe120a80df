//go:build moving

package operating

import (
	"os"
	"path/filepath"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// Release 0.2.0 ignored tls-replication, so nothing has ever checked the certificates of its nodes.
func TestUpgradeAdoptsTLS(t *testing.T) {
	need.Machine(t, "the git history")
	old, ours := buildReleased(t, third), process.NewAuthority(t)
	var nodes []*process.Node
	for _, a := range []*process.Authority{ours, ours, process.NewAuthority(t)} {
		n := withRedisConf(t, tlsDirectives(a), nodes...)
		n.Program = old
		nodes = append(nodes, n.Start())
	}
	process.AwaitAll(t, nodes)
	restart := func(n *process.Node, program string) {
		t.Helper()
		n.Stop()
		n.Program = program
		awaitReply(t, process.Dial(t, n.Start().Client), "QUORUM CALL all all SET k v", "OK")
		process.AwaitAll(t, nodes)
	}
	for _, n := range nodes {
		n.Stop()
	}
	for _, n := range nodes {
		n.Program = ""
		n.Launch()
	}
	for _, n := range nodes {
		awaitWarning(t, n, "plain text", true)
	}
	restart(nodes[0], "")
	if out, err := kvstore(t, "cluster", "finalize", "--admin.listen="+nodes[0].Admin); err != nil {
		t.Fatal(err, out)
	}
	restart(nodes[0], "")
	restart(nodes[2], "")
	writeText(t, filepath.Join(nodes[2].Dir, "redis.conf"), tlsDirectives(ours))
	restart(nodes[2], "")
	for _, n := range nodes {
		awaitWarning(t, n, "plain text", false)
		process.Await(t, func() bool { _, err := os.Stat(filepath.Join(n.Data(), "plain-peers")); return err != nil }, n.Output)
	}
}
