package server

import (
	"slices"
	"sync"
	"sync/atomic"

	"kvstore/cluster/ring"
	"kvstore/server/command"
)

// A short series runs all its steps even if its client gives up. That client may connect again to look at the keys or to
// write them, and the last steps must come first. So the series becomes an orphan, and later commands of this node's clients
// wait for it if they use one of its slots. A command meets orphans only once, so younger ones cannot prolong its wait.

// orphan is a series that runs without its client.
type orphan struct {
	slots []ring.Slot   // that its remaining steps write
	over  chan struct{} // closed when it ends
}

// orphans has those of a server. Its zero value is ready for concurrent use.
type orphans struct {
	count  atomic.Int64
	mu     sync.Mutex
	bySlot map[ring.Slot][]*orphan // guarded by mu
}

func (all *orphans) add(slots []ring.Slot) *orphan {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.count.Add(1) == 1 {
		all.bySlot = map[ring.Slot][]*orphan{}
	}
	o := &orphan{slots: slots, over: make(chan struct{})}
	for _, slot := range slots {
		all.bySlot[slot] = append(all.bySlot[slot], o)
	}
	return o
}

func (all *orphans) remove(o *orphan) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, slot := range o.slots {
		all.bySlot[slot] = slices.DeleteFunc(all.bySlot[slot], func(other *orphan) bool { return other == o })
	}
	all.count.Add(-1)
	close(o.over)
}

// orphanWait has the orphans that are ahead of a session's current command, or of its series.
type orphanWait struct {
	ahead  []*orphan
	hasMet bool // the current command has added some
}

// meet adds the orphans that write a slot.
func (w *orphanWait) meet(all *orphans, slot ring.Slot) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, o := range all.bySlot[slot] {
		if w.hasMet = true; !slices.Contains(w.ahead, o) {
			w.ahead = append(w.ahead, o)
		}
	}
}

// next returns the end of an orphan that still runs, or nil.
func (w *orphanWait) next() <-chan struct{} {
	for ; len(w.ahead) > 0; w.ahead = w.ahead[1:] {
		select {
		case <-w.ahead[0].over:
		default:
			return w.ahead[0].over
		}
	}
	return nil
}

// pass follows a command that has begun.
func (w *orphanWait) pass() { w.hasMet = false }

// awaitsOrphan reports whether the current command has to wait for an orphan. A series waits as a whole instead.
func (s *session) awaitsOrphan(cmd *command.Command, args [][]byte) bool {
	if all := &s.server.orphans; all.count.Load() > 0 && !s.orphanWait.hasMet {
		var multi *command.Multi
		if s.client.InMulti && cmd.Has(command.Executes) {
			multi = s.client.Multi
		}
		eachKey(s.client.DB, cmd, multi, args, func(db uint8, key []byte) { s.orphanWait.meet(all, ring.TokenOf(db, key).Slot()) })
	}
	over := s.orphanWait.next()
	if over == nil || s.series != nil {
		return false
	}
	s.retry.when(over)
	return true
}

// leaveOrphan follows a client that gives up. If the rest of its series is dropped, the orphan soon ends.
func (s *session) leaveOrphan() {
	g := s.stepping
	if g == nil || s.orphan != nil {
		return
	}
	var slots []ring.Slot
	for _, m := range g.members[g.next:] {
		if m.writesKey {
			slots = append(slots, m.token.Slot())
		}
	}
	s.orphan = s.server.orphans.add(slots)
}

// endSteps follows the end of any series, and that of the session.
func (s *session) endSteps() {
	if s.orphan != nil {
		s.server.orphans.remove(s.orphan)
	}
	s.stepping, s.orphan = nil, nil
	s.endRival()
}
