package txn

import (
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"kvstore/cluster/op"
)

// Each write of a journal repeats all its entries, so the work for large ones grows with the square of their number.
// Large transactions therefore take turns, by the partition of their first key. They wait before they claim any key.

// roomSize bounds the arguments of the large transactions that run together. A larger one runs alone.
const roomSize = 4 * op.Large

// journalRoom has the large transactions of a partition.
type journalRoom struct {
	once      sync.Once
	space     *semaphore.Weighted
	succeeded atomic.Int64 // the uptime at which the last of them has committed
}

// needsRoom reports whether the transaction is likely to have a large entry.
func (d *detached) needsRoom(open, readOnly bool) bool {
	j := d.job
	mayBeLarge := j.Size() > op.Large && j.Size() <= maxEntries && !readOnly
	usesJournal := d.mayUseJournal() && d.c.node.MakesStrict(j.To.View, j.To.Partition, j.To.Levels) && !j.To.IsAlone()
	return mayBeLarge && usesJournal && (open || len(d.tokens) > 1)
}

// runInRoom is runUntilDecided in the transaction's turn. The wait does not count while those before it succeed.
func (d *detached) runInRoom() error {
	j, node := d.job, d.c.node
	room, size, began := d.c.rooms.At(j.To.View, j.To.Partition), int64(min(j.Size(), roomSize)), node.Uptime()
	room.once.Do(func() { room.space = semaphore.NewWeighted(roomSize) })
	waits := !room.space.TryAcquire(size)
	if waits {
		node.Options.EndTurn()
		if room.space.Acquire(d.Context(), size) != nil {
			return op.ErrContended
		}
	}
	defer room.space.Release(size)
	if d.excuse(max(0, time.Duration(room.succeeded.Load())-began)); waits && j.To.Deadline.Left(time.Now()) < 0 {
		return op.ErrContended
	}
	d.hasRoom = true
	err := d.runUntilDecided()
	if err == nil {
		room.succeeded.Store(int64(node.Uptime()))
	}
	return err
}
