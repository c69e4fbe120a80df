package txn

import (
	"fmt"
	"testing"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/logged"
	"kvstore/cluster/coordinator/internal/replicate"
	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/op"
	"kvstore/cluster/owner/term/termtest"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// newLoneCoordinator returns the coordinator of a cluster of one node, which has no store.
func newLoneCoordinator(t *testing.T) *Coordinator {
	self := ring.Member{ID: 1, Incarnation: 1, Name: "a", DC: "d", Rack: "r", Weight: 1, RPC: "x:1", Gossip: "x:2", Client: "x:3"}
	r, _, err := ring.Build(nil, []ring.Member{self}, ring.Options{ClusterID: 1, ClusterName: "test", Partitions: 16, N: 1})
	if err != nil {
		t.Fatal(err)
	}
	node := nodestate.New(nodestate.Options{Self: 1, Terms: termtest.NewTable(1), LeadsDue: func() {}, Replica: replica.New(nil, replica.Options{Workers: 1})})
	t.Cleanup(func() { node.Timers.Close(); node.Options.Replica.Close() })
	node.AdoptRing(r, true)
	replicas := replicate.New(node)
	logs := logged.New(node, replicas, nil)
	return New(node, replicas, nil, logs, writes.New(node, replicas, nil, logs, nil), nil)
}

func TestWorkingCopiesOfANodeAreBounded(t *testing.T) {
	c := newLoneCoordinator(t)
	c.copies.Store(maxCopies)
	b := newBranch(c)
	b.begin(c.node.View(), op.Levels{W: op.One}, 1, time.Now(), time.Hour)
	for i := range inflight.FewKeys + 1 {
		var want error // a small transaction runs in any case
		if i == inflight.FewKeys {
			want = op.ErrOverloaded
		}
		if _, err := b.copyOf(&op.Step{Op: opProbe, Key: fmt.Append(nil, i)}); err != want {
			t.Fatalf("key %d: %v, want %v", i, err, want)
		}
	}
	if b.end(); c.copies.Load() != maxCopies {
		t.Errorf("%d copies still count", c.copies.Load()-maxCopies)
	}
}
