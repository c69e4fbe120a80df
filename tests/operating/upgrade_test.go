package operating

import (
	"errors"
	"strings"
	"testing"
	"time"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// levelWithin limits the time until all nodes are level, on a busy machine.
const levelWithin = 2 * time.Minute

// awaitLevel waits until each of the nodes reports that all nodes are level.
func awaitLevel(t *testing.T, nodes []*process.Node) {
	t.Helper()
	began, last := time.Now(), ""
	for _, n := range nodes {
		for err := errors.New(""); err != nil; {
			last, err = kvstore(t, "status", "--in-sync", "--admin.listen="+n.Admin)
			if err != nil && time.Since(began) > levelWithin {
				t.Fatalf("%s is not level: %s", n.Name, last)
			}
			time.Sleep(50 * time.Millisecond) // no event signals this
		}
	}
}

// TestUpgradeNodeByNode restarts each of three nodes in turn, as an upgrade does. The client
// changes to another node when its connection is closed. It may see no other error, and no write
// may be lost.
func TestUpgradeNodeByNode(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 3, smallDynamo...)
	w, hot := startWriter(t, nodes), startHotKeys(t, nodes)
	w.awaitWrites(100)
	for i, n := range nodes {
		n.Stop()
		w.awaitWrites(100)
		if out, err := kvstore(t, "status", "--in-sync", "--admin.listen="+nodes[(i+1)%3].Admin); err == nil || !strings.Contains(out, "not in sync") {
			t.Errorf("with %s stopped the cluster is level: %v\n%s", n.Name, err, out)
		}
		began := time.Now()
		n.Start()
		awaitLevel(t, nodes)
		t.Logf("%s was level %v after its start", n.Name, time.Since(began).Round(10*time.Millisecond))
		w.awaitWrites(100)
	}
	hot.stopOnceSynced()
	w.stopWithoutErrors()
	for _, n := range nodes {
		checkKeys(t, n, "ALL", w.count())
	}
}
