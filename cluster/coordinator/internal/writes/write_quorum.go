package writes

import (
	"math/bits"
	"time"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/quorum"
	"kvstore/cluster/vclock"
)

// readQuorum reads a quorum for a write that depends on the value: as many replicas as it takes to
// meet every write that reached W of them. Whatever W is, those replicas hold what was read when
// ReadDone is called. The object that the last run saw takes part, because the local copy may not be
// among those that are read: while it is being filled, or at a fallback.
func (w *writeOp) readQuorum() {
	c := w.c
	w.Keep()
	c.node.Metrics.QuorumFirst.Add(1)
	w.reconciled = false
	if w.holds {
		c.queues.noteRead(w.To.Key.Token)
	}
	l := w.To.Levels
	l.Timeout = w.To.Deadline.Left(time.Now())
	if w.isWide = !w.isWide && w.skipsDownReplicas() && w.wantsMoreThanQuorum(); w.isWide {
		l.Timeout, l.Limit = min(l.Timeout/2, liveness.QuietAfter+2*w.To.View.RoundTripAt(l.W)), 0
	}
	c.reads.ReadForWrite(w, w.To.View, w.To.Key, w.enc, l)
}

// ReadsFor implements reads.WriteReader.
func (w *writeOp) ReadsFor() (collects vclock.Term, isQuery bool) {
	if w.To.Strict {
		collects = w.To.Grant.Tenure.Term
	}
	return collects, w.onlyReads
}

// Need implements reads.Reader. A W beyond a quorum still reads a quorum: others may write at a lower level,
// and a reply must tell only of values that a quorum read meets. What was acknowledged to clients of a
// data centre by its own replicas is met at those, wherever the soft primary is.
func (w *writeOp) Need(v *quorum.View) (op.Level, quorum.Tally) {
	level, t := w.overlap(v)
	if w.skipsDownReplicas() {
		g := &t.Groups[0]
		usable, _, unknown := v.Survey(w.To.Partition)
		up, size := bits.OnesCount64((usable|unknown)&g.Members), bits.OnesCount64(g.Members)
		if g.Need = min(g.Need, max(up, min(w.To.Levels.R.Count(size, size), size/2+1))); !w.isWide {
			g.Need = min(g.Need, size/2+1)
		}
		if level > 0 {
			level = op.Level(g.Need)
		}
	}
	return level, t
}

// overlap is Need while all replicas answer.
func (w *writeOp) overlap(v *quorum.View) (op.Level, quorum.Tally) {
	place := v.Placements[w.To.Partition]
	if w.onlyReads {
		t, _ := quorum.NewReadTally(w.To.Levels.R, &place)
		return w.To.Levels.R, t
	}
	level := quorum.ReadLevel(place.N, place.N)
	switch l := w.To.Levels.W; {
	case l == op.LocalOne || l == op.LocalQuorum:
		if w.req == nil {
			place = v.PlacementFor(w.To.Partition, w.To.Origin)
		}
		t, _ := quorum.NewReadTally(op.LocalQuorum, &place)
		if l == op.LocalOne {
			t.Groups[0].Need = bits.OnesCount64(place.Local)
		}
		return op.LocalQuorum, t
	case l > 0:
		level = quorum.ReadLevel(place.N, int(l))
	}
	t, _ := quorum.NewReadTally(level, &place)
	return level, t
}

// skipsDownReplicas reports whether the write's read does without the replicas that cannot answer. A sloppy write below
// a majority would otherwise be less available than one at a quorum. It reads the replicas that are up, and at least
// R or a majority, whichever is less. If more than a majority do not answer soon, a majority suffices.
func (w *writeOp) skipsDownReplicas() bool {
	isMinority := w.To.Levels.W == op.LocalOne || w.To.Levels.W > 0 && !w.To.IsMajority()
	isSloppy := w.To.Levels.Mode == op.Sloppy && !w.To.Strict
	return isMinority && isSloppy && !w.onlyReads
}

// wantsMoreThanQuorum reports whether the write should read more than a majority, and so many replicas answer promptly.
func (w *writeOp) wantsMoreThanQuorum() bool {
	_, t := w.overlap(w.To.View)
	_, prompt, _ := w.To.View.Survey(w.To.Partition)
	g := t.Groups[0]
	return min(g.Need, bits.OnesCount64(prompt&g.Members)) > bits.OnesCount64(g.Members)/2+1
}

// leastRead returns R if the write skips replicas that are down, else All. Writes share a read only if
// they agree in it.
func (w *writeOp) leastRead() op.Level {
	if w.skipsDownReplicas() {
		return w.To.Levels.R
	}
	return op.All
}

// readsLikeWrite reports whether the write reads the same replicas as others with its W.
func (w *writeOp) readsLikeWrite() bool {
	n := w.To.View.Placements[w.To.Partition].N
	return !w.onlyReads || w.To.Levels.R == op.Quorum || w.To.Levels.R == quorum.ReadLevel(n, int(w.To.Levels.R))
}

// ReadDone implements reads.Reader: it is the step of the states reading and confirming.
func (w *writeOp) ReadDone(o *vclock.Object, err error) {
	if err != nil && w.isWide {
		w.readQuorum()
		return
	}
	w.isWide = false
	w.enter(w.quorumRead(o, err))
}

// quorumRead decides what follows the read of a quorum, which also brings its replicas up to date. The
// reply of a run that had read a quorum before, and changed nothing, stands if a quorum holds what that
// run saw, whatever was written meanwhile. Another write may have been missed otherwise, and the
// operation runs again.
func (w *writeOp) quorumRead(o *vclock.Object, err error) writeState {
	if err == term.ErrSuperseded {
		w.read = false
		return writeApplying
	}
	if w.hasMetLog = err == message.ErrStrict; w.hasMetLog {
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
