package cluster

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/coordinator"
	"kvstore/cluster/hlc"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/storage"
)

const (
	// expiredFor is how long a value must have expired before a full disk drops it. It is longer than
	// the clock skew that nodes accept, and than the delay of the keyspace event.
	expiredFor = 5 * time.Second
	// dropEvery is the least pause between passes over a full disk. dropRest is the ratio of pause to work.
	dropEvery = time.Second
	dropRest  = 4
	// concurrentDrops bounds the writes that wait for other nodes.
	concurrentDrops = 32
)

// dropExpired replaces an expired value by a tombstone. It is an ordinary write that depends on the value,
// so it spares a key that another node has written since.
var dropExpired = &op.Op{Name: "drop-expired", Write: true, Protocol: 9, Run: func(c *op.Call) {
	if replica.Expired(c.Object, hlc.FromMillis(c.Now-expiredFor.Milliseconds())) {
		c.Remove()
	}
}}

// withOwnOps returns the operations of clients and those of the node itself.
func withOwnOps(ofClients map[string]*op.Op) map[string]*op.Op {
	ops := map[string]*op.Op{dropExpired.Name: dropExpired}
	maps.Copy(ops, ofClients)
	return ops
}

// relieveFullDisk drops expired values while the disk is full. Otherwise they would stay until the
// horizon has passed them. It returns when the node ends.
func (n *Node) relieveFullDisk() {
	for rest := dropEvery; n.collections.pause(rest); {
		began := time.Now()
		if r := n.ring.Load(); r != nil && errors.Is(n.db.WriteError(), storage.ErrFull) {
			for p := ring.Partition(0); int(p) < r.Q && n.work.Err() == nil; p++ {
				if r.Holds(p, n.id.Node) {
					n.dropExpiredOf(r, p)
				}
			}
		}
		rest = max(dropEvery, min(dropRest*time.Since(began), time.Minute))
	}
}

// dropExpiredOf stops at the first error; the next pass tries again. A tombstone would hide an earlier
// write that only a fallback has. So the pass leaves out partitions that may have such writes.
func (n *Node) dropExpiredOf(r *ring.Ring, p ring.Partition) {
	first, last := r.SlotRange(p)
	before := hlc.FromTime(n.clock.Physical(time.Now()).Add(-expiredFor))
	err := n.replica.EachExpired(first, last, before, func(keys []replica.Key) error {
		if !n.keeper.OnlyAtReplicas(n.work.Context(), r, p) {
			return op.ErrNoQuorum
		}
		for some := range slices.Chunk(keys, concurrentDrops) {
			var wg sync.WaitGroup
			errs := make([]error, len(some))
			for i, k := range some {
				wg.Go(func() {
					all := op.Levels{R: op.All, W: op.All}
					errs[i] = n.Do(n.work.Context(), &coordinator.Request{Op: dropExpired, DB: k.DB, Key: k.Name, Levels: all})
				})
			}
			if wg.Wait(); errors.Join(errs...) != nil {
				return errors.Join(errs...)
			}
		}
		return nil
	})
	if err != nil {
		n.log.Debug().Err(err).Uint16("partition", uint16(p)).Msg("expired values cannot be dropped yet")
	}
}
