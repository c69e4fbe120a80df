package replica

import (
	"fmt"
	"slices"
	"time"

	"kvstore/storage/budget"
)

// Do runs a task: immediately if memory has the object, otherwise later.
func (r *Replica) Do(t Task) {
	size := sizeOf(t)
	if err := r.reserve(size); err != nil {
		t.Done(err)
		return
	}
	r.do(t, size, 0)
}

// Resume is Do for a task that has waited for something else. Its caller may be an event loop, so a large task
// waits for memory and runs on a worker.
func (r *Replica) Resume(t Task) {
	if size := sizeOf(t); size > large {
		r.do(t, size, writeCopies*size)
	} else {
		r.do(t, size, 0)
	}
}

// reserve reserves the memory for a new task. A task that has to wait for the store copies its value.
func (r *Replica) reserve(size int) error {
	if size < budget.Small || size > large || !r.mustWait() {
		return ReserveWrite(size)
	}
	if err := budget.TryReserve(size); err != nil {
		return fmt.Errorf("%w: %w", ErrBusy, err)
	}
	return nil
}

// ReserveWrite reserves the memory for storing so many bytes, if they are many. It may sleep for a moment.
func ReserveWrite(size int) error {
	if size <= large {
		return nil
	}
	if err := budget.Reserve(writeCopies * size); err != nil {
		return fmt.Errorf("%w: %w", ErrBusy, err)
	}
	return nil
}

// do runs or parks a task. A task that still needs memory is always parked.
func (r *Replica) do(t Task, size, need int) {
	k := t.Key()
	st := r.stripeOf(k.Token)
	st.mu.lockUnparked()
	queued := len(st.parked) > 0 && st.parked[k.Token] != nil
	prompt := !queued && !st.mu.isLentBy(k.Token) && size <= huge // a huge task waits for the store on a worker of its own
	delayed := prompt && r.mustWait()
	ready, err := false, error(nil)
	if prompt && !delayed && need == 0 {
		ready, err = r.attemptAtOnce(t, k)
	}
	if !ready && !r.enter(size) {
		ready, err = true, ErrBusy
	}
	if !ready {
		t.Keep()
		st.park(k.Token, t)
	}
	st.mu.Unlock()
	if ready {
		t.Done(err)
		return
	}
	if queued {
		return
	}
	k = t.Key() // the copy made by Keep
	j := &job{stripe: st, token: k.Token, db: k.DB, name: slices.Clone(k.Name), need: need, since: time.Now(), isDelayed: delayed}
	if !r.enqueue(j) {
		r.refuse(st, k.Token)
	}
}
