package sim

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// inspectEvery is the longest time between inspections of all disks during the plan.
const inspectEvery = time.Minute

// inspection is the content of all disks at one time.
type inspection struct {
	at      time.Time
	objects []map[string]*vclock.Object // by machine; nil if the disk cannot be read
	encoded []map[string][]byte
	slots   []map[ring.Slot]slotKeys
	hints   [][]hintKey
	// dropped counts the hints that each machine's process has dropped. starts identifies that
	// process.
	dropped []uint64
	starts  []int
	holders map[string][]int // the replicas of all keys; set only if membership changes
}

// holds reports whether a machine was a replica of a key.
func (s *inspection) holds(name string, m int) bool {
	return s.holders == nil || slices.Contains(s.holders[name], m)
}

// inspectPeriodically inspects all disks periodically during the plan.
func (w *World) inspectPeriodically() {
	w.loop.after(min(inspectEvery, w.c.Plan.Length/3), func() {
		if w.ending || w.failed() {
			return
		}
		w.inspect()
		w.inspectPeriodically()
	})
}

// inspect inspects all disks and checks the invariants that must hold at any time. It reports
// whether it could read all disks.
func (w *World) inspect() bool {
	w.noteClocks()
	now := &inspection{at: time.Now()}
	if w.dynamicMembership() {
		now.holders = make(map[string][]int)
		for _, k := range w.c.Keys {
			now.holders[k.Name] = w.replicasOf(k.Name)
		}
	}
	whole := true
	for _, m := range w.machines {
		disk, err := &contents{objects: map[string][]byte{}}, error(nil)
		if !m.out {
			disk, err = m.contents()
		}
		if err != nil {
			disk, whole = &contents{}, false
			w.difference = err.Error()
			if !m.lostData && !m.mayFail() {
				w.fail("available", "%v", err)
			}
		}
		now.encoded, now.hints = append(now.encoded, disk.objects), append(now.hints, disk.hints)
		now.slots = append(now.slots, disk.slots)
		w.checkCalendar(m, disk)
		now.dropped, now.starts = append(now.dropped, m.droppedHints()), append(now.starts, m.starts)
		objects := make(map[string]*vclock.Object)
		for name, b := range disk.objects {
			o, err := decoded(b)
			if err != nil {
				w.fail("available", "key %s on %s: %v", name, m.name(), err)
				return false
			}
			objects[name] = o
			w.checkObject(m, name, o)
			w.checkStrict(m, name, o, b)
		}
		now.objects = append(now.objects, objects)
	}
	w.checkPromises()
	w.checkHorizons()
	if w.inspected != nil {
		w.checkCollected(w.inspected, now)
		w.checkDelivered(w.inspected, now)
	}
	w.inspected = now
	if whole && !slices.ContainsFunc(w.machines, (*machine).hasUnapplied) {
		w.recordForgotten(now)
	}
	return whole
}

// hasUnapplied reports whether a log may have a key that no store has yet.
func (m *machine) hasUnapplied() bool {
	node := m.up()
	return node != nil && slices.ContainsFunc(node.Logs.Replicas(), (*replog.Log).HasUnapplied)
}

// recordForgotten records the keys of which no disk holds a record or a hint.
func (w *World) recordForgotten(now *inspection) {
	held := make(map[string]bool)
	for m, objects := range now.encoded {
		for name := range objects {
			held[name] = true
		}
		for _, o := range now.hints[m] {
			held[o.name] = true
		}
	}
	for _, k := range w.c.Keys {
		if !held[k.Name] {
			w.forgotten[k.Name] = append(w.forgotten[k.Name], w.clock)
		}
	}
}

// checkObject checks an object on a disk. Some node must have made each sibling as it is, and no
// sibling may have replaced another.
func (w *World) checkObject(m *machine, name string, o *vclock.Object) {
	w.mu.Lock()
	err := w.dots.check(name, o, w.c.Unrecorded)
	for i := range o.Siblings {
		w.stored[o.Siblings[i].Dot] = true
	}
	w.mu.Unlock()
	if err != nil {
		w.fail(err.Invariant, "on %s: %s", m.name(), err.Text)
	}
}

// check checks one object against the causal order.
func (p versions) check(name string, o *vclock.Object, unrecorded bool) *Violation {
	for i := range o.Siblings {
		s := &o.Siblings[i]
		made, known := p[s.Dot]
		byLeader := o.Term != 0 && s.Kind == vclock.Tombstone // which has expired the key, or was forced to write it
		if !known && (byLeader || unrecorded) || s.Node == vclock.Contested {
			continue
		}
		if s.Timer.Time > s.Time { // a renewal has given it its deadline
			made.Deadline = s.Deadline
		}
		if held := (Written{Key: name, Kind: s.Kind, Payload: payload(s), Deadline: s.Deadline}); !known || !held.same(made) {
			return &Violation{"dots", fmt.Sprintf("%+v is held under %v, which was made for %+v", held, s.Dot, made)}
		}
		for j := range o.Siblings {
			if t := &o.Siblings[j]; i != j && p.replaces(s.Dot, t.Dot) {
				return &Violation{"siblings", fmt.Sprintf("key %s: %v of operation %d had replaced %v of %d, and both are held",
					name, s.Dot, made.Op, t.Dot, p[t.Dot].Op)}
			}
		}
	}
	return nil
}

// checkCollected checks that no replica holds a version after another replica has collected the
// tombstone or the expired value that replaced it.
func (w *World) checkCollected(before, now *inspection) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for m, objects := range before.objects {
		// An abandoned machine also forgets its writes that no other node has taken.
		if w.lostSince(m, before.at) || slices.Contains(w.abandoned, w.machines[m].nodeID) || now.encoded[m] == nil {
			continue
		}
		for name, o := range objects {
			for i := range o.Siblings {
				s := &o.Siblings[i]
				holds := now.objects[m][name]
				// A strict record also replaces versions that it has never seen.
				if gone := holds == nil || !holds.Context.Covers(s.Dot) && holds.Term == 0; gone {
					w.checkNoneHeld(now, m, name, s)
				}
			}
		}
	}
}

// checkNoneHeld searches for a replica that still holds a version which the collected one had
// replaced. Nodes declared dead are no replicas. The caller holds mu.
func (w *World) checkNoneHeld(now *inspection, m int, name string, forgotten *vclock.Sibling) {
	for other, objects := range now.objects {
		holds, o := objects[name], w.machines[other]
		awaitsFill := o.lostData || slices.Contains(w.abandoned, o.nodeID)
		if holds == nil || awaitsFill || w.dynamicMembership() && w.isExcluded(o) || !slices.Contains(w.replicasOf(name), m) || w.dynamicMembership() && !w.isStableReplica(name, m) {
			continue
		}
		for i := range holds.Siblings {
			if d := holds.Siblings[i].Dot; w.dots.replaces(forgotten.Dot, d) {
				w.failures = append(w.failures, Violation{"collected", fmt.Sprintf("key %s: n%d has forgotten %v %v, and n%d holds %v, which it replaced",
					name, m, forgotten.Kind, forgotten.Dot, other, d)})
			}
		}
	}
}

// replicasOf returns the machines that should hold a key. There are none before the first ring.
func (w *World) replicasOf(name string) (machines []int) {
	if machines, known := w.holders[name]; known {
		return machines
	}
	if w.dynamicMembership() {
		return w.currentReplicas(name)
	}
	for _, m := range w.machines {
		if node := m.up(); node != nil {
			r := node.Ring()
			for _, id := range r.Replicas(r.PartitionOf(tokenOf(name))) {
				machines = append(machines, slices.IndexFunc(w.machines, func(m *machine) bool { return m.nodeID == id }))
			}
			if len(r.Members) == len(w.machines) && !slices.Contains(machines, -1) {
				w.holders[name] = machines // the ring no longer changes
			}
			return machines
		}
	}
	return nil
}

// replicasEqual reports whether at the latest inspection all replicas of every key were equal, and
// no other machine held a foreign record. Then all losses are repaired. Objects that contain only
// tombstones may be missing at some replicas.
func (w *World) replicasEqual() bool {
	s := w.inspected
	for m, objects := range s.objects {
		if s.encoded[m] == nil {
			w.difference = w.machines[m].name() + " cannot be read"
			return false
		}
		for name, o := range objects {
			if !isDeleted(o, s.at) && !w.equalAtReplicas(name, m) {
				return false
			}
		}
	}
	for _, m := range w.machines {
		m.lostData = false
	}
	return true
}

// equalAtReplicas reports whether a machine is a replica of a key and all replicas hold the same
// object.
func (w *World) equalAtReplicas(name string, m int) bool {
	replicas := w.replicasOf(name)
	if !slices.Contains(replicas, m) {
		w.difference = fmt.Sprintf("%s holds %s and is no replica of it", w.machines[m].name(), name)
		return false
	}
	for _, other := range replicas {
		if a, b := w.inspected.encoded[m][name], w.inspected.encoded[other][name]; !bytes.Equal(vclock.Head(a), vclock.Head(b)) {
			w.difference = fmt.Sprintf("of %s %s holds %s and %s %s", name, w.machines[m].name(), describe(a), w.machines[other].name(), describe(b))
			return false
		}
	}
	return true
}
