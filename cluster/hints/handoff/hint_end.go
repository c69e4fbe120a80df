package handoff

import (
	"bytes"
	"errors"
	"sync"

	"kvstore/cluster/hints"
	"kvstore/cluster/replica"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/ring/transfer"
)

// endAttempts bounds how often a hint's end is tried that needs the disk.
const endAttempts = 3

// End implements hints.Host.
func (h host) End(done []hints.Done) (ended int, err error) {
	if len(done) > 0 {
		h.noteMoved(done[0].Target)
	}
	var running sync.WaitGroup
	var tasks []endTask
	for i := range done {
		if h.endUnread(&done[i]) {
			ended++
		} else {
			tasks = append(tasks, endTask{h: h.Handoff, done: &done[i], running: &running})
		}
	}
	for range endAttempts {
		again := false
		for i := range tasks {
			if t := &tasks[i]; !t.ended && !t.stays {
				running.Add(1)
				h.o.Replica.Do(t)
			}
		}
		running.Wait()
		for i := range tasks {
			t := &tasks[i]
			if errors.Is(t.err, errCold) {
				again = true
				t.warm()
			}
		}
		if !again {
			break
		}
	}
	h.o.EndTurn()
	for i := range tasks {
		if tasks[i].ended {
			ended++
		}
		err = errors.Join(err, tasks[i].err)
	}
	return ended, err
}

// endUnread ends a hint without reading the stored object. Most hints end so: the object stays, and
// the target has missed nothing since the object was read. It returns false when that is not so, or
// on an error, which the task meets again.
func (h host) endUnread(d *hints.Done) bool {
	counted := false
	if d.Lost {
		return false
	}
	_, err := h.o.Replica.TryBeside(d.Key, func(beside []replica.Record) []replica.Record {
		r := h.o.Ring()
		if !transfer.Concerns(r, r.PartitionOf(d.Key.Token), h.o.Self) || h.hints.Adds(d.Target) != d.Adds {
			return beside
		}
		counted = true
		return h.hints.End(beside, &d.Hint, !d.Gone)
	})
	if err != nil && counted {
		h.hints.Undo(d.Target)
	}
	return counted && err == nil
}

// errCold says that the end of a hint needs the disk.
var errCold = errors.New("a hint is not in memory")

// endTask ends a hint if its target got the object that is stored.
type endTask struct {
	h       *Handoff
	done    *hints.Done
	running *sync.WaitGroup
	counts  bool // the hint store counts the end
	ended   bool
	stays   bool // the object was written since
	err     error
}

// Key implements replica.Task.
func (t *endTask) Key() replica.Key { return t.done.Key }

// Keep implements replica.Task: the task has borrowed nothing.
func (t *endTask) Keep() {}

// Repairs implements replica.Repairer: the hint of a damaged copy ends without the copy.
func (t *endTask) Repairs(err error) bool { return t.done.Lost && engine.IsDamage(err) }

// Apply implements replica.Task. The last hint of a key takes a foreign record with it.
func (t *endTask) Apply(s *replica.Scratch) ([]byte, error) {
	r := t.h.o.Ring() // as it is now: the node may be about to become a replica
	foreign := !transfer.Concerns(r, r.PartitionOf(t.done.Key.Token), t.h.o.Self)
	// A key that is written all the time never equals the object that was sent. If the target has
	// missed nothing since, the newer writes do not concern this hint. A damaged copy cannot equal
	// what was sent either. One that can be read is damaged no more.
	if !bytes.Equal(s.Record(), t.done.Object) && (t.done.Lost || foreign || t.h.hints.Adds(t.done.Target) != t.done.Adds) {
		t.stays = true
		return nil, nil
	}
	if foreign {
		for _, id := range t.h.hints.Targets() {
			if id == t.done.Target {
				continue
			}
			found, ready, err := t.h.hints.Has(id, t.done.Key)
			switch {
			case err != nil:
				return nil, err
			case !ready:
				return nil, errCold
			case found:
				foreign = false // the record stays for the other hint
			}
		}
	}
	if s.Remove = foreign && (s.Found || t.done.Lost); s.Remove {
		t.h.requests.NoteLostRecord(t.done.Key.Token)
	}
	s.Beside = t.h.hints.End(s.Beside, &t.done.Hint, !t.done.Gone)
	t.counts = true
	return nil, nil
}

// Done implements replica.Task.
func (t *endTask) Done(err error) {
	if err != nil && t.counts {
		t.h.hints.Undo(t.done.Target)
	}
	t.err, t.ended = err, err == nil && t.counts
	t.running.Done()
}

// warm reads what Apply did not find in memory. The next attempt meets the errors.
func (t *endTask) warm() {
	for _, id := range t.h.hints.Targets() {
		_, _, _ = t.h.o.Store.DB.Get(nil, hints.AppendKey(nil, id, t.done.Key))
	}
}
