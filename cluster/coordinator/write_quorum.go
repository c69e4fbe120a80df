package coordinator

import (
	"math/bits"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/vclock"
)

// readQuorum reads a quorum for a write that depends on the value: as many replicas as it takes to
// meet every write that reached W of them. Whatever W is, those replicas hold what was read when
// readDone is called. The object that the last run saw takes part, because the local copy may not be
// among those that are read: while it is being filled, or at a fallback.
func (w *writeOp) readQuorum() {
	c := w.c
	w.Keep()
	c.Metrics.QuorumFirst.Add(1)
	w.reconciled = false
	if w.holds {
		c.queues.noteRead(w.key.Token)
	}
	need, t := w.need(w.v)
	read := c.reads.Get().(*readOp)
	read.req, read.next = nil, w
	read.args = read.args[:0]
	read.saw = w.enc
	read.start(w.v, w.part, w.key, t, op.Levels{R: need, W: op.All, Mode: w.levels.Mode}, time.Until(w.deadline))
}

// need implements reader. A W beyond a quorum still reads a quorum: others may write at a lower level,
// and a reply must tell only of values that a quorum read meets. What was acknowledged to clients of a
// data centre by its own replicas is met at those, wherever the soft primary is.
func (w *writeOp) need(v *view) (op.Level, tally) {
	place := v.placements[w.part]
	if w.role == forQuery {
		t, _ := newTally(w.levels.R, &place)
		return w.levels.R, t
	}
	level := readLevel(place.n, place.n)
	switch l := w.levels.W; {
	case l == op.LocalOne || l == op.LocalQuorum:
		if w.req == nil {
			place = v.placementFor(w.part, w.origin)
		}
		t, _ := newTally(op.LocalQuorum, &place)
		if l == op.LocalOne {
			t.groups[0].need = bits.OnesCount64(place.local)
		}
		return op.LocalQuorum, t
	case l > 0:
		if level = readLevel(place.n, int(l)); w.skipsDownReplicas() {
			usable, _, unknown := v.survey(w.part)
			up := bits.OnesCount64((usable | unknown) & place.all())
			level = min(level, op.Level(max(up, w.levels.R.Count(place.n, place.n))))
		}
	}
	t, _ := newTally(level, &place)
	return level, t
}

// skipsDownReplicas reports whether R replicas suffice for the write's read while others are down. That
// holds for collections at a W below a majority, which would otherwise be less available than a quorum.
// Their elements merge, so a missed write is not lost.
func (w *writeOp) skipsDownReplicas() bool {
	isMinority := w.levels.W > 0 && !w.levels.W.IsMajority(w.v.placements[w.part].n)
	isSloppy := w.levels.Mode == op.Sloppy && !w.strict
	return isMinority && isSloppy && w.op.Elements
}

// leastRead returns R if the write skips replicas that are down, else All. Writes share a read only if
// they agree in it.
func (w *writeOp) leastRead() op.Level {
	if w.role != forQuery && w.skipsDownReplicas() {
		return w.levels.R
	}
	return op.All
}

// readsLikeWrite reports whether the write reads the same replicas as others with its W.
func (w *writeOp) readsLikeWrite() bool {
	n := w.v.placements[w.part].n
	return w.role != forQuery || w.levels.R == op.Quorum || w.levels.R == readLevel(n, int(w.levels.R))
}

// readLevel returns how many of n replicas a write reads to meet every write that has reached w of them.
// It is at least a majority, though half of an even number would do as long as the list stays as it is.
// The other write may have counted a list with one replica more or fewer, and only majorities meet then.
func readLevel(n, w int) op.Level { return op.Level(max(n/2+1, n-w+1)) }

// readDone implements reader: it is the step of the states reading and confirming.
func (w *writeOp) readDone(o *vclock.Object, err error) { w.enter(w.quorumRead(o, err)) }

// quorumRead decides what follows the read of a quorum, which also brings its replicas up to date. The
// reply of a run that had read a quorum before, and changed nothing, stands if a quorum holds what that
// run saw, whatever was written meanwhile. Another write may have been missed otherwise, and the
// operation runs again.
func (w *writeOp) quorumRead(o *vclock.Object, err error) writeState {
	if err == term.ErrSuperseded {
		w.read = false
		return writeApplying
	}
	confirms := w.state == writeConfirming && w.read
	if err != nil || confirms && w.covers(o) {
		return w.end(err)
	}
	w.seen, w.read, w.shares = o.Clone(), true, w.holds
	return writeApplying
}

// covers reports whether an object covers what the last run saw.
func (w *writeOp) covers(o *vclock.Object) bool {
	if len(w.enc) == 0 {
		return true
	}
	var saw vclock.Object
	return saw.Decode(w.enc) == nil && o.Covers(&saw)
}
