package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"kvstore/cluster/vclock"
)

// droppedHints counts the hints that the last process of a machine has dropped, even if it has ended.
func (m *machine) droppedHints() (n uint64) {
	if node := cmp.Or(m.up(), m.ended); node != nil {
		for _, s := range node.Handoff.Hints().Stats() {
			n += s.Dropped
		}
	}
	return n
}

// pendingHints counts the hints that all nodes hold.
func (w *World) pendingHints() (n int64) {
	for _, m := range w.machines {
		if node := m.up(); node != nil {
			for _, s := range node.Handoff.Hints().Stats() {
				n += s.Count
			}
		}
	}
	return n
}

// awaitHandoff waits until every hint is delivered.
func (w *World) awaitHandoff() bool {
	end := time.Now().Add(handoffWithin)
	for w.pendingHints() > 0 && !w.failed() {
		if !time.Now().Before(end) {
			w.fail("hints", "%v after all machines are up: %s", handoffWithin, w.describeHints())
			return false
		}
		w.runFor(time.Second)
	}
	return !w.failed()
}

// describeHints describes which hints each node holds, and for which node.
func (w *World) describeHints() (text string) {
	w.inspect()
	for i, m := range w.machines {
		if m.up() == nil {
			continue
		}
		for _, s := range m.up().Handoff.Hints().Stats() {
			target := slices.IndexFunc(w.machines, func(m *machine) bool { return m.nodeID == s.Target })
			if s.Count > 0 {
				text += fmt.Sprintf("%s keeps %d hints for n%d, which it sees as %s (sent %d, dropped %d); ", m.name(), s.Count, target, m.up().State(s.Target), s.Sent, s.Dropped)
			}
		}
		for _, h := range w.inspected.hints[i] {
			text += fmt.Sprintf("its disk has one of %s; ", h.name)
		}
	}
	return text
}

// handoffWithin is how long hints may remain after all machines are up.
const handoffWithin = 2 * time.Minute

// checkDelivered checks the hints that disappeared between two inspections. Their targets must hold
// the data, or the node must have counted the hints as dropped.
func (w *World) checkDelivered(before, now *inspection) {
	for m, hints := range before.hints {
		if now.encoded[m] == nil || w.lostSince(m, before.at) {
			continue
		}
		if w.wasAbandoned(m) {
			continue // its fill drops the writes that no other node has taken
		}
		lived := before.starts[m] == now.starts[m]
		if !lived || now.dropped[m] > before.dropped[m] {
			continue // the process may have dropped hints, and has counted them
		}
		for _, h := range hints {
			target := slices.IndexFunc(w.machines, func(m *machine) bool { return m.nodeID == h.target })
			owes := before.objects[m][h.name]
			if target < 0 || owes == nil || !before.holds(h.name, target) || !now.holds(h.name, target) || slices.Contains(now.hints[m], h) || w.lostSince(target, before.at) || now.encoded[target] == nil {
				continue
			}
			if w.wasAbandoned(target) {
				continue // a process that has ended since may have dropped the hint
			}
			has := now.objects[target][h.name]
			if has == nil {
				has = new(vclock.Object)
			}
			if !w.containsAll(h.name, has, owes, now.at) && !now.collectedEverywhere(h.name, owes) && !w.isTakenOver(now, m, h, owes) {
				w.fail("hints", "key %s: %s no longer keeps a hint for %s, which holds %s of %s", h.name,
					w.machines[m].name(), w.machines[target].name(), describe(now.encoded[target][h.name]), describe(before.encoded[m][h.name]))
			}
		}
	}
}

// isTakenOver reports whether the hint of a machine has gone to another replica in the distant data centre of its
// target. That one has the object, and owes it to the target from then on.
func (w *World) isTakenOver(now *inspection, m int, h hintKey, owes *vclock.Object) bool {
	there := w.machineOf(h.target).centre()
	return there != w.machines[m].centre() && slices.ContainsFunc(w.machines, func(o *machine) bool {
		has := now.objects[o.index][h.name]
		isUnknown := now.encoded[o.index] == nil || w.lostSince(o.index, w.inspected.at)
		if o.centre() != there {
			return false
		}
		return isUnknown || has != nil && w.containsAll(h.name, has, owes, now.at)
	})
}

// collectedEverywhere reports whether no machine knows the last edit of a collection any more.
// Concurrent removals can empty a collection although no single one does, and then it is collected.
// The checks of elements tell that from a loss. A strict record, too, can yield to a tombstone that
// has never seen it.
func (s *inspection) collectedEverywhere(name string, o *vclock.Object) bool {
	if len(o.Siblings) == 0 || o.Newest().Kind != vclock.Edit && o.Term == 0 {
		return false
	}
	return !slices.ContainsFunc(s.objects, func(objects map[string]*vclock.Object) bool {
		return objects[name] != nil && objects[name].Context.Covers(o.Newest().Dot)
	})
}

// containsAll reports whether an object contains the versions of another object, or their
// replacements.
func (w *World) containsAll(name string, o, other *vclock.Object, now time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if other.Term != 0 && w.dots.mayBeDeleted(other, now) && o.Term == 0 {
		return true // collected
	}
	if o.Term != 0 {
		return o.Covers(other)
	}
	by := w.dots.successors(name)
	return !slices.ContainsFunc(other.Siblings, func(s vclock.Sibling) bool {
		return !w.dots.kept(s.Dot, o, by, now.UnixMilli())
	})
}

// lostSince reports whether a machine has lost writes since a time.
func (w *World) lostSince(m int, at time.Time) bool {
	return w.machines[m].lostData || !w.machines[m].lostAt.Before(at)
}

// isDeleted reports whether an object contains only tombstones and expired values. Such an object
// may be collected.
func isDeleted(o *vclock.Object, now time.Time) bool {
	if t, deadline := o.Shown(); o.Collection.Used {
		return t == vclock.TypeNone || vclock.Expired(deadline, now.UnixMilli())
	}
	return !slices.ContainsFunc(o.Siblings, func(s vclock.Sibling) bool {
		return s.Kind != vclock.Tombstone && !vclock.Expired(s.Deadline, now.UnixMilli())
	})
}
