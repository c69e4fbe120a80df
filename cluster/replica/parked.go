package replica

import (
	"errors"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/storage/budget"
)

// queue contains the tasks parked on one token, in order of arrival. It has one job, which ends with its last
// task. A later task begins another queue, and would run twice if the old job went on beside the new one.
type queue struct {
	tasks []Task
	next  int // index of the first task that was not taken yet
}

// park appends a task to the queue of its token. The caller holds mu.
func (s *stripe) park(t ring.Token, task Task) {
	q := s.parked[t]
	if q == nil {
		if s.parked == nil {
			s.parked = make(map[ring.Token]*queue)
		}
		q = new(queue)
		s.parked[t] = q
	}
	if len(q.tasks) == cap(q.tasks) && 2*q.next >= len(q.tasks) { // a queue that never empties reuses its array
		left := copy(q.tasks, q.tasks[q.next:])
		clear(q.tasks[left:])
		q.tasks, q.next = q.tasks[:left], 0
	}
	q.tasks = append(q.tasks, task)
}

// isBusy reports whether tasks are parked on a token, or long work has it. The caller holds mu.
func (s *stripe) isBusy(t ring.Token) bool {
	return len(s.parked) > 0 && s.parked[t] != nil || s.mu.isLentBy(t)
}

// first returns the first task parked on a token. The caller is the job of the queue, and holds mu.
func (s *stripe) first(t ring.Token) Task {
	q := s.parked[t]
	return q.tasks[q.next]
}

// take is first that removes the task. After the last one, the job has to end.
func (s *stripe) take(t ring.Token) (task Task, isLast bool) {
	q := s.parked[t]
	task, q.tasks[q.next] = q.tasks[q.next], nil
	q.next++
	if isLast = q.next == len(q.tasks); isLast {
		delete(s.parked, t)
	}
	return task, isLast
}

// enqueue passes a job to the workers. It returns false when too many wait.
func (r *Replica) enqueue(j *job) bool {
	r.closeMu.RLock()
	defer r.closeMu.RUnlock()
	if r.closed {
		return false
	}
	jobs := r.jobs
	if j.isDelayed {
		jobs = r.throttle.jobs
		r.throttle.count.Add(1)
	}
	select {
	case jobs <- j:
		return true
	default:
		if j.isDelayed {
			r.throttle.count.Add(-1)
		}
		return false
	}
}

// refuse ends the tasks parked on a token when their job gets no worker, or no memory.
func (r *Replica) refuse(st *stripe, t ring.Token) {
	for isLast := false; !isLast; {
		var task Task
		st.mu.lockKey(t)
		task, isLast = st.take(t)
		st.mu.Unlock()
		r.leave(sizeOf(task))
		task.Done(ErrBusy)
	}
}

// work is the loop of a worker: it runs reads and parked tasks.
func (r *Replica) work() {
	for j := range r.jobs {
		if j.reader != nil {
			r.runReader(j)
		} else {
			r.runParked(j)
		}
		r.endTurn()
	}
}

func (r *Replica) runReader(j *job) {
	s := r.borrow()
	defer r.giveBack(s)
	err := ErrLate
	if !j.reader.Late() {
		if _, err = r.loadNewest(s, j.reader.Key(), j.log, true, true); err == nil {
			r.noteProgress(j.since)
		}
	}
	if !r.awaitsMemory(j, err) {
		r.leave(0)
		j.reader.Loaded(s, err)
	}
}

// awaitsMemory reports whether a job runs again after a pause, because its record does not fit into memory
// yet. Meanwhile its worker serves others.
func (r *Replica) awaitsMemory(j *job, err error) bool {
	if !errors.Is(err, budget.ErrShort) {
		return false
	}
	if j.short.IsZero() {
		j.short = time.Now()
	}
	if time.Since(j.short) > budget.Patience {
		return false
	}
	r.wg.Go(func() {
		time.Sleep(budget.RetryAfter)
		if j.isDelayed, j.isLong = false, false; r.enqueue(j) {
			return
		}
		if j.short = time.Unix(0, 0); j.reader != nil { // this is its last attempt
			r.runReader(j)
		} else {
			r.refuse(j.stripe, j.token)
		}
	})
	return true
}

// goOnLong moves a job to a goroutine of its own, which waits for a place among the long jobs. Its next task
// begins with block. The worker is free for the short jobs, which would otherwise wait for seconds.
func (r *Replica) goOnLong(j *job, block blocking) {
	j.isLong, j.block = true, block
	r.wg.Go(func() {
		r.long <- struct{}{}
		defer func() { <-r.long }()
		if r.mustWait() {
			r.awaitStore(false)
		}
		r.runParked(j)
		r.endTurn()
	})
}

// prepare is Wait.Prepare. A job gives up its place during a long wait, which may end only after other long work.
func (r *Replica) prepare(j *job, wait *Wait) bool {
	if wait.isLong && j.isLong {
		<-r.long
		defer func() { r.long <- struct{}{} }()
	}
	return wait.Prepare()
}

// runParked loads a key's block into the cache without the lock. Then it runs the tasks parked on
// the key in order, each under the lock.
func (r *Replica) runParked(j *job) {
	if j.need > 0 && !j.isLong {
		r.goOnLong(j, blockForObject)
		return
	}
	if j.need > 0 {
		if err := budget.TryReserve(j.need); err != nil {
			if !r.awaitsMemory(j, err) {
				r.refuse(j.stripe, j.token)
			}
			return
		}
	}
	j.stripe.mu.lockUnparked()
	first := j.stripe.first(j.token)
	whole := j.needsValue || !mayReplace(first)
	log := logOf(first)
	j.stripe.mu.Unlock()
	s := r.borrow()
	_, err := r.loadNewest(s, Key{j.token, j.db, j.name}, log, true, whole)
	stored := len(s.raw)
	if r.giveBack(s); r.awaitsMemory(j, err) {
		return
	} // after any other error the task gets it again, and reports it
	for block, prepared := max(j.block, blockForObject), 0; ; {
		if j.isLong {
			r.turnstile <- struct{}{}
			<-r.turnstile
			j.stripe.mu.lockKey(j.token)
		} else {
			j.stripe.mu.lockUnparked()
		}
		t := j.stripe.first(j.token)
		size := sizeOf(t)
		var lent *stripeLock
		if stored = max(stored, size); block == blockForPages || stored > huge || isCostly(t, stored) {
			lent = &j.stripe.mu
		}
		if waitsLong := lent != nil || j.stripe.mu.isLentBy(j.token); waitsLong && !j.isLong {
			j.stripe.mu.Unlock()
			r.goOnLong(j, block)
			return
		}
		ready, err := false, vclock.ErrOutline
		if whole || mayReplace(t) {
			ready, err = r.attempt(t, t.Key(), block, lent, whole)
		}
		if err == vclock.ErrOutline { // the value is loaded without the lock too
			j.stripe.mu.Unlock()
			j.needsValue = true
			r.runParked(j)
			return
		}
		if !ready {
			j.stripe.mu.Unlock()
			wait := err.(*Wait)
			if wait.isLong && !j.isLong {
				r.goOnLong(j, block)
				return
			}
			if prepared++; !r.prepare(j, wait) || prepared == maxPrepared {
				block = blockForPages
			}
			continue
		}
		_, isLast := j.stripe.take(j.token)
		j.stripe.mu.Unlock()
		if r.leave(size); err == nil {
			r.noteProgress(j.since)
		}
		block, prepared = blockForObject, 0
		if t.Done(err); isLast {
			return
		}
		if lent != nil {
			r.endTurn()
		}
		if j.isDelayed || j.isLong && r.mustWait() {
			r.awaitStore(true)
		}
	}
}
