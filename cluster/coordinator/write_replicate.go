package coordinator

import (
	"math/bits"
	"time"

	"kvstore/cluster/hlc"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/term"
	"kvstore/cluster/version"
	"kvstore/cluster/wire"
)

// fallbackAfter is how long a write that misses acknowledgements waits for a replica before a fallback
// is asked in its place, and before the acknowledgements of fallbacks count: well beyond what a busy
// node takes, and little for a client.
const fallbackAfter = 100 * time.Millisecond

// writeAcks counts which nodes have the object of a write. Nodes are named by their position in the
// preference list; a fallback has that of the replica in whose place it takes the write. While the
// write replicates, mu guards all of it.
type writeAcks struct {
	tally    tally
	local    int             // the position that this node's copy counts for, its own or a replica's; -1 for none
	assigned assignment      // which fallback serves which position
	hinted   uint64          // positions for which this node keeps hints
	relays   uint64          // positions whose nodes pass the object on within their data centre
	others   []byte          // the nodes that a relay passes the object on to; reused
	behind   uint64          // positions whose nodes work by another ring, and have not been asked again
	refusing uint64          // positions whose nodes have lately refused the object for a ring; they are not late
	outdated bool            // a node has a newer ring, in which the partition has changed
	patience patience        // how long acknowledgements have been missing
	stale    *version.Object // what stale replicas hold, merged; nil if there were none
	recounts bool            // the write is counted by a later ring than it began with
	final    bool            // a client may have seen the outcome already, so the operation does not run again
	handedAt hlc.Timestamp   // of the request for the lead that got the object; 0 if none did
}

func (a *writeAcks) reset() {
	a.hinted, a.relays, a.behind, a.refusing, a.patience = 0, 0, 0, 0, 0
	a.stale, a.outdated, a.recounts, a.final, a.handedAt = nil, false, false, false, 0
}

// patience says how long a write has missed acknowledgements, and what it does about that.
type patience uint8

const (
	untilFallbacks patience = iota // acknowledgements of fallbacks count only if replicas cannot suffice
	untilReported                  // after fallbackAfter: fallbacks are asked, and count
	untilOverdue                   // after silentAfter: silent nodes are reported to the tracker
	overdue                        // after PauseAfter: replicas that were passed over are not waited for
)

// step runs one step of a write that replicates, and enters the state that follows it. Nothing happens
// if the write does not wait under this id any more.
func (w *writeOp) step(id uint64, decide func() writeState) {
	w.mu.Lock()
	if w.id != id {
		w.mu.Unlock()
		return
	}
	w.leave(decide())
}

// leave unlocks the write after a step. If the step has left the state, nothing finds the write under
// its id any more. The caller holds mu, and must not touch the write afterwards.
func (w *writeOp) leave(next writeState) {
	if next == writeReplicating {
		w.mu.Unlock()
		return
	}
	if w.id != 0 {
		w.c.pending.remove(w.id)
		w.id = 0
	}
	w.mu.Unlock()
	w.enter(next)
}

// countAnew forgets the acknowledgements of an earlier run. A large object has more time, unless the
// client has set a timeout.
func (w *writeOp) countAnew() {
	if more := transferTime(len(w.enc)); more > 0 && (w.req == nil || w.req.Levels.Timeout == 0) {
		if least := time.Now().Add(more); w.deadline.Before(least) {
			w.deadline = least
		}
	}
	w.patience, w.stale = untilFallbacks, nil
	w.tally.ok = 0
	if w.local >= 0 {
		w.tally.ok = 1 << uint(w.local)
	}
}

// replicate enters the state replicating. Writes that wait for this one run once its object has been
// sent, so that replicas get them in order.
func (w *writeOp) replicate() {
	if w.holds {
		w.holds = false
		defer w.c.release(w.key.Token)
	}
	w.mu.Lock()
	w.leave(w.distribute())
}

// distribute sends the object that is stored here to the other nodes. Messages are sent by the steps
// themselves, under mu: sending only encodes them, and an answer must not end the write before the
// last one has left. The caller holds mu.
func (w *writeOp) distribute() writeState {
	done := w.met() || w.strict && !w.c.keeps(term.Majority)
	if done {
		w.originPos = -1 // nobody acknowledges, so the origin waits for this node's answer
	} else {
		w.Keep() // for a second run
		id, ok := w.c.pending.addBegun(w, w.Size()+len(w.enc))
		if !ok {
			w.c.bypassed(w.v, w.part)
			return w.end(op.ErrTimeout)
		}
		w.id = id
		if w.leadLost = w.overstays(); w.leadLost {
			w.originPos = -1 // the origin must not tell its client
		}
	}
	w.sendAll()
	switch {
	case done:
		return w.end(nil)
	case w.tally.hopeless():
		return w.end(op.ErrTimeout)
	}
	if left, wait := w.left(), fallbackAfter+transferTime(len(w.enc)); left > wait {
		w.c.timers.set(w.id, timerSilent, wait) // which sets the other one
	} else {
		w.c.timers.set(w.id, timerDeadline, left)
	}
	return writeReplicating
}

// left is the time left for the write. In the first run that is all of it, which spares a look at the
// clock.
func (w *writeOp) left() time.Duration {
	if w.seen == nil && !w.read && !w.recounts {
		return w.deadline.Sub(w.began)
	}
	return time.Until(w.deadline)
}

// receive implements waiter: a node acknowledges the object, or says why not.
func (w *writeOp) receive(id uint64, from ring.NodeID, m *wire.Message) {
	w.step(id, func() writeState { return w.acknowledged(from, m) })
}

// acknowledged notes the answer of a node. The caller holds mu.
func (w *writeOp) acknowledged(from ring.NodeID, m *wire.Message) writeState {
	pos := w.v.positionOf(w.part, from, &w.assigned)
	if pos < 0 || m.Kind != wire.ReplicateAck {
		return writeReplicating
	}
	bit := uint64(1) << uint(pos)
	status := m.Status
	if status == wire.Stale && w.handedAt != 0 && w.isContinuedBy(m.Object) {
		status = wire.Differs
	}
	switch status {
	case wire.OK:
		w.tally.ok |= bit
	case wire.Differs:
		if w.tally.ok |= bit; w.group != nil {
			w.group.differs |= bit
		}
		if pos == w.originPos {
			w.originPos = -1
		}
	case wire.WrongEpoch:
		w.unrelay(pos)
		return w.otherRing(pos, from, m.Epoch)
	case wire.Stale:
		w.tally.bad |= bit &^ w.tally.ok
		if pos == w.originPos {
			w.originPos = -1
		}
		if w.group != nil {
			w.group.noteStale(bit, m.Object)
		} else {
			w.noteStale(m.Object)
		}
	default:
		w.unrelay(pos)
		w.refusedBy(pos, from)
	}
	return w.decide()
}

// lost implements waiter.
func (w *writeOp) lost(id uint64, node ring.NodeID) {
	w.step(id, func() writeState {
		pos := w.v.positionOf(w.part, node, &w.assigned)
		if pos < 0 {
			return writeReplicating
		}
		w.unrelay(pos)
		w.refusedBy(pos, node)
		return w.decide()
	})
}

// refusedBy notes that a node will not acknowledge. The caller holds mu.
func (w *writeOp) refusedBy(pos int, node ring.NodeID) {
	if w.tally.ok>>uint(pos)&1 == 0 && w.v.nodeAt(w.part, pos, &w.assigned).id == node {
		w.replace(pos)
	}
}

// decide ends the write if its fate is known. The caller holds mu.
func (w *writeOp) decide() writeState {
	met := w.met()
	if met && w.originPos >= 0 {
		// The origin completes the client's request by itself, with its own acknowledgement. If that
		// is lost, no client waits for this node any more.
		met = (w.tally.ok|w.tally.bad)>>uint(w.originPos)&1 != 0
	}
	switch {
	case met:
		return w.end(nil)
	case !w.tally.hopeless(), w.group != nil && w.group.awaitsAnswers(w):
		return writeReplicating
	case w.stale != nil && w.originPos < 0 && !w.final && time.Until(w.deadline) > 0:
		return w.runAgain()
	}
	return w.end(op.ErrTimeout)
}

// met reports whether enough nodes have acknowledged, and all replicas that the write has passed over
// have it. Fallbacks count only where the replicas would be too few without them, or are late: once
// the missing replicas are back, reads ask replicas, which must have the write by then. The caller
// holds mu.
func (w *writeOp) met() bool {
	if !w.tally.met() || w.passedOver() != 0 {
		return false
	}
	fallbacks := w.assigned.byFallbacks()
	if fallbacks == 0 || w.patience > untilFallbacks {
		return true
	}
	replicas := w.tally
	replicas.ok &^= fallbacks
	replicas.bad |= fallbacks
	return replicas.met() || replicas.hopeless()
}

// passedOver returns the positions of replicas before this one that have not got the write, and that
// may not know that another replica writes in their place: such a replica goes on to run operations
// that depend on the value on its own copy. One that has been silent for PauseAfter finds out by
// itself.
func (w *writeOp) passedOver() (positions uint64) {
	here := w.v.local[w.part]
	if here <= 0 || w.patience == overdue || w.strict && (w.group == nil || w.group.strict) { // a term refuses that replica
		return 0
	}
	for set := (1<<uint(here) - 1) &^ (w.tally.ok | w.tally.bad); set != 0; set &= set - 1 {
		pos := bits.TrailingZeros64(set)
		if p := w.v.peerAt(w.part, pos); p.reachNow() > Slow && w.c.o.Silent(p.id) < PauseAfter {
			positions |= 1 << uint(pos)
		}
	}
	return positions
}

// unanswered returns the positions from which no answer has come. The caller holds mu.
func (w *writeOp) unanswered() uint64 {
	return w.v.placements[w.part].writers() &^ w.tally.ok &^ w.tally.bad
}

// wake implements waiter.
func (w *writeOp) wake(id uint64, why timer) {
	c, silent := w.c, nodeList{}
	w.step(id, func() writeState {
		switch why {
		case timerSilent:
			return w.late(&silent)
		case timerRing:
			return w.ringChanged()
		}
		return w.expired()
	})
	for _, node := range silent.all() {
		c.timedOut(node)
	}
}

// expired ends the write because its time is over. The caller holds mu.
func (w *writeOp) expired() writeState {
	if w.tally.met() { // only the origin's own acknowledgement is missing: the origin gets an answer
		w.originPos = -1
		return w.end(nil)
	}
	for set := w.unanswered(); set != 0; set &= set - 1 {
		if pos := bits.TrailingZeros64(set); w.assigned.fallback[pos] == 0 {
			w.addHint(pos)
		}
	}
	return w.end(op.ErrTimeout)
}

// late is called each time that acknowledgements have been missing for longer; see patience. It adds
// the nodes to be reported to silent. The caller holds mu.
func (w *writeOp) late(silent *nodeList) writeState {
	w.patience = min(w.patience+1, overdue)
	left, late := time.Until(w.deadline), w.unanswered()&^w.refusing
	w.refusing = 0
	switch w.patience {
	case untilReported:
		if !w.tally.met() && !w.outdated {
			w.askFallbacks(late)
		}
		if left > silentAfter {
			w.c.timers.set(w.id, timerSilent, silentAfter-fallbackAfter)
		}
		w.c.timers.set(w.id, timerDeadline, left)
	case untilOverdue:
		passed := w.passedOver()
		if left > PauseAfter-silentAfter && passed != 0 {
			w.c.timers.set(w.id, timerSilent, PauseAfter-silentAfter)
		}
		if !w.tally.met() || passed != 0 {
			for set := late; set != 0; set &= set - 1 {
				silent.add(w.v.nodeAt(w.part, bits.TrailingZeros64(set), &w.assigned).id)
			}
		}
		return writeReplicating
	}
	return w.decide()
}

// nodeList is a short list of nodes that needs no memory of its own.
type nodeList struct {
	ids [maxPositions + 1]ring.NodeID
	n   int
}

func (l *nodeList) add(id ring.NodeID) { l.ids[l.n] = id; l.n++ }
func (l *nodeList) all() []ring.NodeID { return l.ids[:l.n] }
