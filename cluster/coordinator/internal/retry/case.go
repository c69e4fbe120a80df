package retry

import (
	"cmp"
	"slices"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/logged"
	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/coordinator/lineage"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
)

const (
	// pause comes before each inquiry. Meanwhile all nodes notice a lost connection, the last messages of the
	// failed node arrive, and the rest of a pipeline joins the case.
	pause = 2 * inflight.Tick
	// maxDoubts is how many inquiries may leave a write unknown. Its links may have been on their way.
	maxDoubts = 3
	// followWithin is how much later than a write the next one of its pipeline is given up.
	followWithin = liveness.LongLostAfter + liveness.PingEvery
)

// state says what a write waits for.
type state uint8

const (
	inDoubt state = iota // an inquiry
	notRun               // the writes around it, and then its second attempt
	done                 // nothing; its client has the outcome
)

// write is a lost write in its case.
type write struct {
	lost     writes.Lost
	since    time.Time
	followed bool // a later write of its client has taken the same path
	state    state
	doubts   int
	overdue  bool      // it has had its time, and gets one more round
	rerun    *op.Rerun // in the state notRun
}

// keyCase is the lost writes of one key. One goroutine has it.
type keyCase struct {
	c      *Coordinator
	name   message.KeyName
	key    replica.Key
	writes []*write // in the order of their names
}

// run completes the writes of the case until none is left.
func (k *keyCase) run() {
	for hurries := false; ; {
		if k.c.node.Options.EndTurn(); !hurries {
			time.Sleep(pause)
		}
		k.writes = slices.DeleteFunc(k.writes, func(w *write) bool { return w.state == done })
		if k.writes = k.c.collect(k.name, k.writes); len(k.writes) == 0 {
			return
		}
		slices.SortFunc(k.writes, func(a, b *write) int { return cmp.Compare(a.lost.Name.Time, b.lost.Name.Time) })
		if !hurries {
			k.inquire()
		}
		if hurries = k.runAgain(k.ready()); !hurries {
			k.expire()
		}
	}
}

// inquire finds out what has become of the writes that are in doubt.
func (k *keyCase) inquire() {
	var asked []*write
	for _, w := range k.writes {
		switch {
		case w.state != inDoubt:
		case w.lost.Refusal != nil, k.onlyReads(w), w.hasContext() && !writes.IsProvable(k.c.node.View(), w.lost.Levels.W):
			w.state, w.rerun = notRun, new(op.Rerun)
		default:
			asked = append(asked, w)
		}
	}
	if len(asked) == 0 {
		return
	}
	names, levels := namesOf(asked), asked[0].lost.Levels
	for _, w := range asked {
		if w.lost.Levels.Mode == op.Strict {
			levels = w.lost.Levels
		}
	}
	v := k.c.node.View()
	if levels.W = writes.InquiryLevel(v, levels.W); k.c.logs.CoversWrite(v, k.key.DB, levels) {
		if k.c.node.MixesKeys(v) { // the others have their turn after these
			asked = slices.DeleteFunc(asked, func(w *write) bool { return w.lost.Levels.Mode != op.Strict })
		}
		k.inquireLog(asked, levels)
		return
	}
	rerun := new(op.Rerun)
	if levels.Mode != op.Strict {
		rerun.After = k.timeAfter(asked)
	}
	inquiries := []*op.Request{newInquiry(k.key.DB, k.key.Name, levels, names[len(names)-1])}
	if slices.ContainsFunc(asked, (*write).maySignMarker) {
		inquiries = append(inquiries, newInquiry(k.key.DB, lineage.Marker(k.key.Token), levels, names[len(names)-1]))
	}
	if k.c.do(inquiries...); inquiries[0].Err == message.ErrStrict { // the writes may have turned to the log
		k.inquireLog(asked, quorum.RaiseToStrict(levels, v.Ring.EffectiveN()))
		return
	}
	found := make([]lineage.State, len(inquiries))
	for i, inquiry := range inquiries {
		var ok bool
		if found[i], ok = stateOf(inquiry); !ok {
			return
		}
	}
	verdicts := make([][]lineage.Verdict, len(inquiries))
	for i, inquiry := range inquiries {
		verdicts[i] = k.c.judge(inquiry, &found[i], names)
	}
	rerun.Seen = found[0].Context
	for i, v := range verdicts[0] {
		if asked[i].maySignMarker() {
			v = v.Or(verdicts[1][i])
		}
		k.decide(asked[i], v, rerun)
	}
}

// inquireLog is the rest of inquire for a key with a replicated log.
func (k *keyCase) inquireLog(asked []*write, l op.Levels) {
	q := logged.NewInquiry(k.c.logs.LogOf(k.c.node.View(), k.key.DB, ring.TokenOf(k.key.DB, k.key.Name)), namesOf(asked))
	r := &op.Request{Op: lineage.Inquire, DB: k.key.DB, Key: k.key.Name, Args: q.Args, Levels: l, IsCounted: true}
	if q.Args != nil {
		k.c.do(r)
	}
	if verdicts, ok := q.Verdicts(r.Out); ok && r.Err == nil {
		for i, v := range verdicts {
			k.decide(asked[i], v, new(op.Rerun))
		}
	}
}

func namesOf(ws []*write) []lineage.Name {
	names := make([]lineage.Name, len(ws))
	for i, w := range ws {
		names[i] = w.lost.Name
	}
	return names
}

func (w *write) hasContext() bool { return w.lost.Request.Op.HasContext }

// maySignMarker reports whether the write is a transaction whose home may be the marker of its key.
func (w *write) maySignMarker() bool {
	return w.lost.Request.Op == op.Transaction && w.lost.Key != nil && w.lost.Levels.Mode == op.Strict
}

// judge returns what the key of an inquiry tells of some names, which are in their order.
func (c *Coordinator) judge(inquiry *op.Request, found *lineage.State, names []lineage.Name) []lineage.Verdict {
	var links []byte
	if !found.IsOlderThan(names[0].Time) {
		links = c.links(ring.TokenOf(inquiry.DB, inquiry.Key), inquiry.Levels.W, names[0].Time)
	}
	return lineage.Judge(found, links, names)
}

// newInquiry returns a request that is no use of its key by a client, so it does not count towards the hot keys.
func newInquiry(db uint8, key []byte, l op.Levels, bars lineage.Name) *op.Request {
	return &op.Request{Op: lineage.Inquire, DB: db, Key: key, Args: lineage.InquiryArgs(bars.Time), Levels: l, IsCounted: true}
}

func stateOf(inquiry *op.Request) (lineage.State, bool) {
	s, ok := lineage.ReadState(inquiry.Out)
	return s, ok && inquiry.Err == nil
}

func (k *keyCase) onlyReads(w *write) (readOnly bool) {
	if w.lost.Request.Op == op.Transaction {
		_, readOnly = k.c.writes.Programs().Keys(w.lost.Args, func(uint8, []byte) {})
	}
	return readOnly
}

// timeAfter returns a time that the first attempts of some writes do not exceed. A clock that was ahead when they
// were named has gone on since, although nothing was heard of it.
func (k *keyCase) timeAfter(ws []*write) hlc.Timestamp {
	clock := k.c.node.Options.Clock
	for _, w := range ws {
		passed := k.c.node.Uptime() - time.Duration(w.lost.Request.Submitted)
		_ = clock.Observe(hlc.FromMillis(w.lost.Name.Time.Millis() + passed.Milliseconds())) // no node takes a later time either
	}
	at, _ := clock.Now() // no other inquiry has it, unless the clock fails
	return max(at, clock.Last())
}

// decide acts on the verdict about a write.
func (k *keyCase) decide(w *write, v lineage.Verdict, rerun *op.Rerun) {
	if v.Reply == nil {
		v.Reply = w.lost.Reply
	}
	if v.Outcome == lineage.Unknown && !k.c.node.KeepsRule(term.Chain) {
		v.Outcome = lineage.NotRun
	}
	switch mayRunTwice := w.hasContext() && w.lost.Levels.Mode != op.Strict; {
	case mayRunTwice && (v.Outcome == lineage.NotRun || v.Outcome == lineage.Unknown):
		w.state, w.rerun = notRun, new(op.Rerun)
	case v.Outcome == lineage.Unknown, !k.standsForAll(w):
		if w.doubts++; w.doubts == maxDoubts {
			k.giveUp(w)
		}
	case v.Outcome == lineage.NotRun:
		w.state, w.rerun = notRun, rerun
	case v.Reply == nil:
		k.giveUp(w)
	default:
		k.c.node.Metrics.RetriesFound.Add(1)
		r := w.lost.Request
		r.Recovered = true
		k.finish(w, v.Reply, nil)
	}
}

// standsForAll reports whether the home of a write tells about all its keys. In the default mode a quorum has to
// hold each, and none may be strict, because the home would not have waited for the journal.
func (k *keyCase) standsForAll(w *write) bool {
	if w.lost.Request.Op != op.Transaction || w.lost.Levels.Mode == op.Strict {
		return true
	}
	var inquiries []*op.Request
	k.c.writes.Programs().Keys(w.lost.Args, func(db uint8, key []byte) {
		inquiries = append(inquiries, newInquiry(db, key, w.lost.Levels, w.lost.Name))
	})
	for some := range slices.Chunk(inquiries, inflight.BusyAbove) {
		k.c.do(some...)
		if slices.ContainsFunc(some, func(r *op.Request) bool { s, ok := stateOf(r); return !ok || s.Strict }) {
			return false
		}
	}
	return true
}

// ready returns the writes that may have their second attempt now: all before them in their pipeline have ended,
// and none after them has run.
func (k *keyCase) ready() (ready []*write) {
	followers := make(map[*op.Request]*write)
	for _, w := range slices.Backward(k.writes) {
		if w.state == done {
			continue
		}
		r := w.lost.Request
		switch next := followers[r]; {
		case next != nil && next.isLast(), !k.c.node.KeepsRule(term.Behind):
			w.followed = false
		case next == nil && w.followed && w.state == notRun:
			if time.Since(w.since) > followWithin {
				k.giveUp(w)
				continue
			}
		}
		if r.Blocked() {
			followers[r.After] = w
		} else if w.isLast() {
			ready = append(ready, w)
		}
	}
	slices.Reverse(ready)
	return ready
}

// isLast reports whether neither the write nor any later one of its pipeline has run.
func (w *write) isLast() bool { return w.state == notRun && !w.followed }

// runAgain makes the second attempts of some writes. It reports whether there were any, and all have ended.
func (k *keyCase) runAgain(ws []*write) (ended bool) {
	var seconds []*op.Request
	ws = slices.DeleteFunc(ws, func(w *write) bool {
		r := w.lost.Request
		if k.c.node.IsGone(r) { // it may have written a newer value at another node
			k.giveUp(w)
			return true
		}
		second := r.NextAttempt(w.lost.Key, w.lost.Args)
		second.Rerun = w.rerun
		seconds = append(seconds, second)
		return false
	})
	k.c.do(seconds...)
	ended = len(ws) > 0
	for i, w := range ws {
		switch second := seconds[i]; {
		case second.Err == nil:
			k.c.node.Metrics.RetriesRun.Add(1)
			k.finish(w, second.Out, nil)
		case w.lost.Refusal != nil && second.Err == message.ErrLost:
			k.finish(w, nil, op.ErrTimeout)
		case w.lost.Refusal != nil:
			k.finish(w, second.Out, second.Err)
		case second.Err == message.ErrLost, message.TraitsOf(second.Err).MayRepeat(false):
			w.state, ended = inDoubt, false
		case w.lost.Levels.Mode == op.Strict:
			k.finish(w, second.Out, second.Err)
		default: // the first attempt may still come back
			k.giveUp(w)
		}
	}
	return ended
}

// expire gives up the writes that have had their timeout once more, and one further round. The first inquiry may
// have waited for the failed node itself.
func (k *keyCase) expire() {
	stops := k.c.node.Tasks.Context().Err() != nil
	for _, w := range k.writes {
		if w.state != done && (stops || w.overdue) {
			k.giveUp(w)
		}
		w.overdue = time.Since(w.since) > k.timeFor(w)
	}
}

// timeFor returns how long the case works on a write. That is up to its limit while slow work gets on.
func (k *keyCase) timeFor(w *write) time.Duration {
	usual := max(w.lost.Levels.Timeout, w.lost.Request.Patience)
	if k.c.node.GetsOn(time.Now()) {
		return max(usual, w.lost.Levels.Limit)
	}
	return usual
}

func (k *keyCase) giveUp(w *write) {
	err := cmp.Or(w.lost.Refusal, op.ErrTimeout)
	k.c.node.Metrics.Count(err)
	k.finish(w, w.lost.Reply, err)
}

func (k *keyCase) finish(w *write, reply []byte, err error) {
	r := w.lost.Request
	w.state, r.Out, r.Err = done, append(r.Out[:0], reply...), err
	r.Track.End()
	r.Done.Complete(r)
}
