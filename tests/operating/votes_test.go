package operating

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// The test follows "A machine loses power" of the manual.
func TestAMissingVoteIsNamed(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 3, "cluster.partitions=8", "storage.fsync=everysec") // with always, a node keeps its vote
	c := process.Dial(t, nodes[1].Client)
	awaitReply(t, c, "SET k kept", "OK")
	nodes[2].Stop()
	nodes[0].Kill()
	// A new mount has none of the file's pages in memory.
	if err := os.Truncate(filepath.Join(nodes[0].Data(), "cached"), 0); err != nil {
		t.Fatal(err)
	}
	nodes[0].Launch()

	const reason = "n1 may have lost writes, and cannot compare with n3; start n3"
	for _, n := range nodes[:2] {
		awaitStatus(t, n, reason)
		awaitStatus(t, n, "n1 has no vote in 8 partitions")
		ready, err := http.Get("http://" + n.Admin + "/readyz")
		if err != nil || ready.StatusCode != http.StatusServiceUnavailable {
			t.Fatalf("/readyz of %s: %v, %v", n.Name, ready, err)
		}
		ready.Body.Close()
	}
	awaitReply(t, c, "GET k", reason)

	nodes[2].Start()
	awaitLevel(t, nodes)
	nodes[2].Stop()
	awaitReply(t, c, "GET k", "kept")
}
