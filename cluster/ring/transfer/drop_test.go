package transfer

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
)

func TestForeignDataGoesSoonAfterItsHints(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 5)
		w.hinted.Store(true)
		w.mu.Lock()
		for _, n := range w.nodes {
			for p := range n.data {
				n.data[p][p], w.acked[p] = 1, 1
			}
		}
		w.mu.Unlock()
		time.Sleep(foreignInterval + 5*checkInterval)
		before := w.unfinished()
		w.hinted.Store(false)
		time.Sleep(10 * checkInterval)
		if after := w.unfinished(); before == "" || after != "" {
			t.Errorf("with hints %q is left, and without them %q", before, after)
		}
		for _, n := range w.nodes {
			n.crash()
		}
		w.wg.Wait()
	})
}

// A node that leaves has many partitions to drop, and each waits for all its replicas.
func TestPartitionsAreDroppedSideBySide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 5)
		for _, n := range w.nodes {
			n.crash()
		}
		w.wg.Wait()
		slow := &slowGiver{}
		d := New(Options{Self: w.nodes[0].id, Ring: w.current, Peers: slow, Copies: slow, Moves: 4})
		defer d.Close()
		began := time.Now()
		err := d.dropAll(w.newest, []ring.Partition{0, 1, 2, 3, 4, 5, 6, 7})
		if took := time.Since(began); err != nil || d.Metrics.Dropped.Load() != 8 || took > 2*worldReplicas*time.Second {
			t.Errorf("%d partitions are dropped after %v: %v", d.Metrics.Dropped.Load(), took, err)
		}
	})
}

// slowGiver takes a second to give a partition to a replica.
type slowGiver struct {
	Copies
	Peers
}

func (*slowGiver) Reachable(ring.NodeID) bool                                     { return true }
func (*slowGiver) Mark(context.Context, ring.Partition) (uint64, error)           { return 0, nil }
func (*slowGiver) Drop(context.Context, *ring.Ring, ring.Partition, uint64) error { return nil }

func (*slowGiver) Barrier(context.Context, ring.NodeID, *ring.Ring, ring.Partition) (Size, error) {
	return Size{}, nil
}

func (*slowGiver) Give(context.Context, ring.Partition, ring.NodeID, func(int, int64)) error {
	time.Sleep(time.Second)
	return nil
}
