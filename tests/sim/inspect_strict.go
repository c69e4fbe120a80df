package sim

import (
	"bytes"
	"slices"
	"time"

	"kvstore/cluster/owner/term"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// strictLedger is what inspections have seen of strict keys.
type strictLedger struct {
	heads    map[strictVersion][]byte
	promises map[voter]promise
}

type strictVersion struct {
	key  string
	term vclock.Term
	time hlc.Timestamp
}

type voter struct {
	node      ring.NodeID
	partition ring.Partition
}

type promise struct {
	earlier vclock.Term // at the look before
	term    vclock.Term
	at      time.Time
}

// checkStrict checks a strict record on a disk. Its version must stand for one value everywhere, and a
// replica that votes must have promised its term.
func (w *World) checkStrict(m *machine, name string, o *vclock.Object, encoded []byte) {
	if o.Term == 0 {
		return
	}
	if w.strict.heads == nil {
		w.strict.heads = make(map[strictVersion][]byte)
	}
	v := strictVersion{name, o.Term, o.Time()}
	if other := w.strict.heads[v]; other != nil && !bytes.Equal(vclock.Head(other), vclock.Head(encoded)) {
		w.fail("terms", "version %v is %s on %s, and was %s", v, describe(encoded), m.name(), describe(other))
	}
	w.strict.heads[v] = encoded
	if node := m.up(); node != nil {
		if s := node.Terms().Of(tokenOf(name)); s.Role() == term.Votes && s.Promised() < o.Term {
			w.fail("terms", "%s holds version %v, and has promised only term %d", m.name(), v, s.Promised())
		}
	}
}

// checkPromises checks that no promise of a voting replica has fallen, unless its disk has lost data.
func (w *World) checkPromises() {
	if w.strict.promises == nil {
		w.strict.promises = make(map[voter]promise)
	}
	for _, m := range w.machines {
		node := m.up()
		for p := ring.Partition(0); node != nil && int(p) < node.Ring().Q; p++ {
			s, who := node.Terms().At(p), voter{m.id(), p}
			if s.Role() != term.Votes {
				delete(w.strict.promises, who)
				continue
			}
			before := w.strict.promises[who]
			if before.at.Equal(m.killedAt) { // its turn may not have ended, so neither the log nor a peer has got it
				before.term = before.earlier
			}
			if s.Promised() < before.term && !w.lostSince(m.index, before.at) {
				w.fail("terms", "partition %d: the promise of %s has fallen from %d to %d", p, m.name(), before.term, s.Promised())
			}
			w.strict.promises[who] = promise{term: s.Promised(), earlier: min(before.term, s.Promised()), at: time.Now()}
		}
	}
}

// noteLogs tells the story how far each replicated log is.
func (w *World) noteLogs() {
	for _, m := range w.machines {
		if node := m.up(); node != nil {
			if status := node.Transition.Status(); status != "" {
				w.note("%s says: %s", m.name(), status)
			}
			for _, l := range node.Logs.All() {
				w.note("log %d of %s has %+v and %+v", l.Partition(), m.name(), l.Status(), l.Progress())
				entries, _ := node.Coordination.StoredEntries(node.Coordination.View(), l.Partition()) // a damaged journal tells nothing
				for _, e := range entries {
					w.note("its journal has %+v, with %d bytes of effects", e.Run, len(e.Effects))
				}
			}
		}
	}
}

// awaitLogs waits until the log of each replica votes, has no hole, and has the members of the ring. Any other one must have
// left. That must need no request.
func (w *World) awaitLogs() bool {
	isBehind := func(l *replog.Log) bool {
		s, at := l.Status(), l.Progress()
		isWhole := !s.HasHole && !s.AwaitsOrigin
		return l.MustLeave() || s.IsReplica && (!isWhole || !at.Votes || !at.IsOnTarget)
	}
	lacksLogs := func(v *quorum.View) bool { return v != nil && !v.Ring.Agreement.HasLogs() }
	hasLogBehind := func(m *machine) bool {
		node := m.up()
		return node != nil && (w.switching.isAllowed.Load() && lacksLogs(node.Coordination.View()) || slices.ContainsFunc(node.Logs.All(), isBehind))
	}
	if !w.c.getsLogs() || w.await(time.Minute, "the logs to recover", func() bool { return !slices.ContainsFunc(w.machines, hasLogBehind) }) {
		return true
	}
	w.noteLogs()
	return false
}
