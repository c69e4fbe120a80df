package transfer

import (
	"fmt"
	"sync"
	"time"

	"kvstore/cluster/internal/work"
	"kvstore/cluster/ring"
)

// foreignInterval is how often this node looks for foreign data while the ring does not change.
const foreignInterval = 30 * time.Second

// dropForeign repeatedly drops data that the ring does not give to this node: partitions that have
// moved away, copies that were taken back, and data that this node kept for others.
func (d *Driver) dropForeign() {
	var clean *ring.Ring // by which nothing was left
	var at time.Time
	for fails := 0; ; {
		// Such data appears after a change of the ring, or through a late message.
		r := d.o.Ring()
		isClean := r == clean && time.Since(at) <= foreignInterval
		if r != nil && (!isClean || leaves(r, d.o.Self)) {
			found, kept := d.o.Copies.Left(r)
			if clean, at = nil, time.Now(); d.dropAll(r, found) != nil {
				fails++
			} else if fails = 0; !kept {
				clean = r
			}
		}
		wait := d.o.Jitter(checkInterval)
		if fails > 0 {
			wait = max(wait, d.pause(fails))
		}
		if !work.Sleep(d.ctx.Done(), wait) {
			return
		}
	}
}

// leaves reports whether a node is Leaving. It can retire only when it has no data left, so late
// messages must be cleaned up soon.
func leaves(r *ring.Ring, id ring.NodeID) bool {
	m := r.Member(id)
	return m != nil && m.State == ring.Leaving
}

// dropAll drops all foreign partitions that it can, Options.Moves at a time: each needs several round trips to every
// replica. It records the others, with the last error.
func (d *Driver) dropAll(r *ring.Ring, found []ring.Partition) (failure error) {
	d.noteForeign(found, nil)
	if len(found) == 0 {
		return nil
	}
	errs, slots := make([]error, len(found)), make(chan struct{}, d.o.Moves)
	var drops sync.WaitGroup
	for i := 0; i < len(found) && d.ctx.Err() == nil; i++ {
		slots <- struct{}{}
		drops.Go(func() {
			if errs[i] = d.drop(r, found[i]); errs[i] == nil {
				d.Metrics.Dropped.Add(1)
			}
			<-slots
		})
	}
	if drops.Wait(); d.ctx.Err() != nil {
		return d.ctx.Err()
	}
	var left []ring.Partition
	for i, err := range errs {
		if err != nil {
			left = append(left, found[i])
			failure = fmt.Errorf("partition %d cannot be dropped yet: %w", found[i], err)
		}
	}
	d.noteForeign(left, failure)
	d.Wake() // this node may be able to retire now
	return failure
}

// drop sends all replicas of a partition the data that they may lack, and then deletes it. It does
// nothing if there were writes meanwhile: a node with a newer ring, in which this node may be a
// replica again, may have sent them.
func (d *Driver) drop(r *ring.Ring, p ring.Partition) error {
	if _, err := d.o.Peers.Barrier(d.ctx, d.o.Self, r, p); err != nil {
		return err
	}
	mark, err := d.o.Copies.Mark(d.ctx, p)
	if err != nil {
		return err
	}
	moved := func(_ int, bytes int64) { d.Metrics.Bytes.Add(uint64(bytes)) }
	if err := d.give(d.ctx, r, p, moved); err != nil {
		return err
	}
	return d.o.Copies.Drop(d.ctx, r, p, mark)
}

func (d *Driver) noteForeign(left []ring.Partition, failure error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.foreign, d.foreignReason = left, ""
	if failure != nil {
		d.foreignReason = failure.Error()
	}
}
