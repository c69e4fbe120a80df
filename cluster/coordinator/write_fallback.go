package coordinator

import (
	"math/bits"

	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// assign decides which fallbacks take the write in place of replicas that are down, and for which
// replicas this node keeps hints. It returns the positions that can acknowledge.
//
// In sloppy mode every replica that is down gets a fallback, while there are nodes. A soft primary that
// is no replica is itself the first of them. This node keeps hints for the replicas that get none, and
// in strict mode for all: these hints count for nothing. No fallback takes writes while the reach of a
// replica is unknown.
func (w *writeOp) assign(usable, unknown uint64) (can uint64) {
	v, away := w.v, w.v.placements[w.part].writers()&^usable
	w.local, w.hinted, w.assigned = int(v.local[w.part]), away, assignment{}
	if w.local >= 0 && (away == 0 || w.levels.Mode != op.Sloppy) {
		return usable
	}
	if w.local < 0 {
		w.assigned.tried = 1 << uint(v.fallbackAt(w.part, v.self))
		if away != 0 {
			w.local = bits.TrailingZeros64(away)
			away &= away - 1
			usable |= 1 << uint(w.local)
		} else {
			w.hinted |= 1 // a foreign record is dropped together with its last hint
		}
	}
	filled := v.assignFallbacks(w.part, away, unknown, &w.assigned, w.levels.W.IsLocal())
	w.c.Metrics.FallbackWrites.Add(uint64(bits.OnesCount64(filled)))
	w.hinted &^= filled
	return usable | filled
}

// reassign is assign for a write that is stored here already, by a ring that has come since.
func (w *writeOp) reassign() {
	usable, _, unknown := w.v.survey(w.part)
	w.local, w.hinted, w.assigned = w.v.replicaPosition(w.part, w.c.o.Self), 0, assignment{}
	w.tally.bad = 0
	if away := w.v.placements[w.part].writers() &^ usable; away != 0 && w.levels.Mode == op.Sloppy {
		w.v.assignFallbacks(w.part, away, unknown, &w.assigned, w.levels.W.IsLocal())
	}
}

// replace is called when the node that serves a position will not acknowledge: the next fallback is
// asked. Where there is none, or none may be asked, this node keeps the hint. The caller holds mu.
func (w *writeOp) replace(pos int) {
	if pos == w.originPos {
		w.originPos = -1 // it has not answered its client
	}
	bit := uint64(1) << uint(pos)
	without := w.tally
	without.bad |= bit
	// A replica that may be up gets a hint only, unless the write needs the fallback.
	if (w.v.reachOf(w.v.lists[w.part][pos]) != Unknown || without.hopeless()) && w.askFallback(pos) {
		return
	}
	w.tally.bad |= bit
	w.addHint(pos)
}

// askFallback sends the object to the next fallback that can be reached; false when there is none. The
// caller holds mu.
func (w *writeOp) askFallback(pos int) bool {
	for w.levels.Mode == op.Sloppy {
		w.assigned.undecided = false
		if !w.v.assignFallback(w.part, pos, &w.assigned, w.levels.W.IsLocal()) {
			if w.assigned.undecided {
				continue
			}
			return false
		}
		if w.resend(pos) {
			w.c.Metrics.FallbackWrites.Add(1)
			return true
		}
	}
	return false
}

// askFallbacks sends the object to fallbacks of the replicas that are late. Replicas that a relay was
// to serve get it directly. The caller holds mu.
func (w *writeOp) askFallbacks(late uint64) {
	var sent uint64
	for set := w.relays; set != 0; set &= set - 1 {
		sent |= w.unrelay(bits.TrailingZeros64(set))
	}
	for set := late &^ sent; set != 0; set &= set - 1 {
		w.askFallback(bits.TrailingZeros64(set))
	}
}

// addHints adds the hints that this node keeps to what is stored with the object. If there is no room
// for a hint, comparing replicas finds what is missing. But a foreign record is not stored without any.
func (w *writeOp) addHints(s *replica.Scratch) error {
	kept := false
	for set := w.hinted; set != 0; set &= set - 1 {
		target := w.v.idAt(w.part, bits.TrailingZeros64(set))
		var ok bool
		s.Beside, ok = w.c.o.Hints.Add(s.Beside, target, w.key, len(w.enc))
		kept = kept || ok
	}
	if !kept && w.v.local[w.part] < 0 {
		return op.ErrOverloaded
	}
	return nil
}

// undoHints takes back what addHints has added: the batch was not stored.
func (w *writeOp) undoHints() {
	for set := w.hinted; set != 0; set &= set - 1 {
		w.c.o.Hints.Undo(w.v.idAt(w.part, bits.TrailingZeros64(set)))
	}
}

// addHint keeps a hint for a replica that will not get the stored object from this write. The caller
// holds mu.
func (w *writeOp) addHint(pos int) {
	if bit := uint64(1) << uint(pos); w.hinted&bit == 0 {
		w.hinted |= bit
		w.c.hintObject(w.v.idAt(w.part, pos), w.key, w.enc, w.group != nil)
	}
}

// hintTask keeps a hint of an object that is stored already.
type hintTask struct {
	c      *Coordinator
	target ring.NodeID
	key    replica.Key
	size   int
	added  bool
}

// hintLater keeps a hint for a replica that has not taken an object stored here.
func (c *Coordinator) hintLater(target ring.NodeID, k replica.Key, size int) {
	k.Name = append([]byte(nil), k.Name...)
	c.o.Replica.Do(&hintTask{c: c, target: target, key: k, size: size})
}

// Key implements replica.Task.
func (t *hintTask) Key() replica.Key { return t.key }

// Keep implements replica.Task.
func (t *hintTask) Keep() {}

// Apply implements replica.Task.
func (t *hintTask) Apply(s *replica.Scratch) ([]byte, error) {
	if s.Found {
		s.Beside, t.added = t.c.o.Hints.Add(s.Beside, t.target, t.key, t.size)
	}
	return nil, nil
}

// Done implements replica.Task. If there is no hint, because it could not be stored or because the
// object is gone, comparing replicas has to find what the target misses.
func (t *hintTask) Done(err error) {
	if err != nil && t.added {
		t.c.o.Hints.Undo(t.target)
	}
	if err != nil || !t.added {
		t.c.o.Missed(t.c.view.Load().ring.PartitionOf(t.key.Token))
	}
}
