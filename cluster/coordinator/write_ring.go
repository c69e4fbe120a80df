package coordinator

import (
	"errors"
	"math/bits"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/term"
)

// errMoved says that a partition has other replicas, or another move under way, than when a request
// for it was accepted. Nothing was done.
var errMoved = errors.New("the partition has changed")

// ringWait is how long a request waits for a node with an older ring before it asks that node again: a
// few round trips, in which the node fetches the ring. A ring that this node does not have yet wakes
// the request when it comes.
const ringWait = 2 * tick

// moved decides what follows when the partition has changed before a run, of which nothing was stored.
// A write that has not run goes to another node. The outcome of a first run is not known if this node
// does not store the partition any more.
func (w *writeOp) moved() writeState {
	if !w.wrote {
		return w.end(errMoved)
	}
	w.v = w.c.view.Load()
	if !w.v.stores(w.part) {
		return w.end(op.ErrTimeout)
	}
	w.tally, _ = w.tallyBy(w.v)
	w.reassign()
	return writeApplying
}

// tallyBy returns the tally of the write's level by a view.
func (w *writeOp) tallyBy(v *view) (t tally, possible bool) {
	place := v.placements[w.part]
	if w.req == nil && (w.levels.W == op.LocalOne || w.levels.W == op.LocalQuorum) {
		place = v.placementFor(w.part, w.origin)
	}
	return newWriteTally(w.levels.W, &place)
}

// otherRing is called when a node has refused the object because one of the two rings is older: that
// node's or this node's. A replica that refuses is up and answers reads, so no fallback may count in
// its place: the write waits for the ring. The caller holds mu.
func (w *writeOp) otherRing(pos int, from ring.NodeID, epoch ring.Epoch) writeState {
	if pos == w.originPos {
		w.originPos = -1 // it has not answered its client
	}
	bit := uint64(1) << uint(pos)
	if w.assigned.fallback[pos] != 0 && from == w.v.idAt(w.part, pos) {
		w.assigned.fallback[pos] = 0
		w.tally.ok &^= bit
	}
	w.behind, w.refusing = w.behind|bit, w.refusing|bit
	w.outdated = w.outdated || epoch > w.v.epoch
	if v := w.c.view.Load(); v != w.v {
		return w.recount(v)
	}
	w.c.timers.set(w.id, timerRing, ringWait)
	return writeReplicating
}

// ringChanged is called when this node has a new ring, and when a node may have fetched the ring that
// this one has. The caller holds mu.
func (w *writeOp) ringChanged() writeState {
	if v := w.c.view.Load(); v.changed(w.part, w.v) || w.behind != 0 && v != w.v {
		return w.recount(v)
	}
	again := w.behind &^ w.tally.ok &^ w.tally.bad
	w.behind = 0
	if again == 0 {
		return writeReplicating
	}
	for ; again != 0; again &= again - 1 {
		if pos := bits.TrailingZeros64(again); !w.resend(pos) {
			w.replace(pos)
		}
	}
	return w.decide()
}

// recount counts a stored write by a ring in which its partition has changed. The acknowledgements of
// nodes that are still replicas count; the other replicas get the object. Its messages have a new id,
// because positions mean other nodes now. The caller holds mu.
func (w *writeOp) recount(v *view) writeState {
	if w.strict && !w.c.keeps(term.Resume) {
		w.originPos = -1
		return w.end(nil)
	}
	var holds nodeList
	for set := w.tally.ok; set != 0; set &= set - 1 {
		if pos := bits.TrailingZeros64(set); w.assigned.fallback[pos] == 0 {
			holds.add(w.v.idAt(w.part, pos))
		}
	}
	if w.originPos >= 0 {
		// Its own acknowledgement may have answered its client by the old ring. It gets an answer in
		// any case, but the operation does not run again.
		w.originPos, w.final = -1, true
	}
	defer w.c.pending.remove(w.id) // a node that asks for the lead meanwhile must find the write
	w.id = 0
	w.v, w.recounts, w.relays, w.patience = v, true, 0, untilFallbacks
	w.behind, w.refusing, w.outdated = 0, 0, false
	w.tally, _ = w.tallyBy(v)
	w.reassign()
	for _, id := range holds.all() {
		// A partner has acknowledged a strict write without knowing the promises of its position.
		if pos := v.replicaPosition(w.part, id); pos >= 0 && (!w.strict || id == v.self) {
			w.tally.ok |= 1 << uint(pos)
		}
	}
	w.c.Metrics.Recounted.Add(1)
	return w.distribute()
}
