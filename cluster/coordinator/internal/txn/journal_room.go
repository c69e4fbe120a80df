package txn

import (
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"kvstore/cluster/op"
	"kvstore/storage/vary"
)

// Each write of a journal repeats all its entries, so the work for large ones grows with the square of their number.
// Large transactions therefore take turns, by the partition of their first key. A run that finds no room ends before
// its vote, and the transaction waits without a claim on any key.

// roomSize bounds the large transactions that run together. A larger one runs alone.
const roomSize = 4 * op.Large

var errNoRoom = op.Internal("the transaction waits for room in a journal")

// journalRoom has the large transactions of a partition.
type journalRoom struct {
	once      sync.Once
	space     *semaphore.Weighted
	succeeded atomic.Int64 // the uptime at which the last of them has committed
}

// place is the part of a room that a transaction has, or waits for.
type place struct {
	room  *journalRoom
	size  int64
	isHad bool
}

// enterRoom precedes a vote. Arguments stand in for the effects at other nodes, whose size this one does not know.
func (d *detached) enterRoom() error {
	size := max(d.job.Size(), d.local.written)
	needsRoom := size > vary.SmallEffects.Or(op.Large)
	if !needsRoom || d.place.isHad || d.flushed {
		return nil
	}
	room := d.c.rooms.At(d.job.To.View, d.job.To.Partition)
	if size > entryLimit() {
		room = d.c.largeRooms.At(d.job.To.View, d.job.To.Partition)
	}
	room.once.Do(func() { room.space = semaphore.NewWeighted(roomSize) })
	d.place = place{room: room, size: int64(min(size, roomSize))}
	if d.place.isHad = room.space.TryAcquire(d.place.size); !d.place.isHad {
		return errNoRoom
	}
	return nil
}

// awaitRoom follows errNoRoom, and reports whether the transaction may run again. The wait does not count towards
// the timeout while those before it succeed.
func (d *detached) awaitRoom() bool {
	node, p := d.c.node, &d.place
	began := node.Uptime()
	node.Options.EndTurn()
	p.isHad = p.room.space.Acquire(d.Context(), p.size) == nil
	d.excuse(max(0, time.Duration(p.room.succeeded.Load())-began))
	return p.isHad && d.job.To.Deadline.Left(time.Now()) >= 0
}

// leaveRoom is called with the outcome of the transaction.
func (d *detached) leaveRoom(outcome error) {
	p := d.place
	if d.place = (place{}); !p.isHad {
		return
	}
	if outcome == nil {
		p.room.succeeded.Store(int64(d.c.node.Uptime()))
	}
	p.room.space.Release(p.size)
}
