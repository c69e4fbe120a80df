package replica

import (
	"context"

	"kvstore/cluster/ring"
)

// drainTask queues behind the tasks that are parked on a token.
type drainTask struct {
	key  Key
	done chan<- error
}

// Key implements Task.
func (t *drainTask) Key() Key { return t.key }

// Keep implements Task. It copies nothing, because the task owns its key.
func (t *drainTask) Keep() {}

// Apply implements Task.
func (t *drainTask) Apply(*Scratch) ([]byte, error) { return nil, nil }

// Done implements Task.
func (t *drainTask) Done(err error) { t.done <- err }

// Drain waits for all earlier tasks on keys with tokens from lo up to, but not including, hi. That
// includes tasks that wait for the disk, and tasks between reading and storing. It does not wait
// for later tasks.
func (r *Replica) Drain(ctx context.Context, lo, hi ring.Token) error {
	var behind []Key
	for i := range r.stripes {
		st := &r.stripes[i]
		st.mu.Lock() // a task that stores holds the lock
		for t, q := range st.parked {
			if t >= lo && t < hi {
				k := q.tasks[q.next].Key()
				behind = append(behind, Key{t, k.DB, append([]byte(nil), k.Name...)})
			}
		}
		st.mu.Unlock()
	}
	done := make(chan error, len(behind))
	for _, k := range behind {
		r.Do(&drainTask{k, done})
	}
	var failure error
	for range behind {
		select {
		case err := <-done:
			if err != nil {
				failure = err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return failure
}

// Abandon calls drop, which must remove all records of the slots from first to last, while no task
// is between reading and storing. Unless drop fails, it then resets the counts of these slots. Drop
// must be short, and must not use the replica. The keys from before the start must be counted
// already (Count). It returns ErrPending while the overlay has keys of these slots.
func (r *Replica) Abandon(first, last ring.Slot, drop func() error) error {
	r.lockAll()
	defer r.unlockAll()
	if r.stripes.hasPendingIn(first, last) {
		return ErrPending
	}
	defer r.changeAll()
	if err := drop(); err != nil {
		return err
	}
	for s := int(first); s <= int(last); s++ {
		r.dying.clear(ring.Slot(s))
		r.space.bytes.set(ring.Slot(s), 0)
		r.space.deleted.set(ring.Slot(s), 0)
		r.space.expired.forget(ring.Slot(s))
		r.expiring.clear(ring.Slot(s))
		r.counts.clearSlot(ring.Slot(s))
	}
	return nil
}
