package pipeline

import (
	"cmp"
	"slices"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/replica/hold"
	"kvstore/cluster/vclock"
	"kvstore/server/command"
)

// bursts is the bursts of a pipeline that have run, and have no reply yet. They have one term, and nothing else has run
// behind them. So if their leader is deposed, the next term keeps the effects of some first commands. All later ones run again.
type bursts struct {
	pending   []*burst // the oldest first
	behind    *series  // waits for all of them, or is nil
	isDeposed bool     // the oldest one has ended with op.ErrDeposed, so no further one may begin
	isSorted  bool     // each of them knows which of its commands run again
	again     *rerun   // of the oldest one, or nil
}

// term returns the term of the pending bursts, or 0.
func (s *bursts) term() vclock.Term {
	if len(s.pending) == 0 {
		return 0
	}
	return s.pending[0].request.Burst.Term
}

// endBursts ends the oldest bursts as far as they have their replies, and then starts what has waited for them.
func (p *Pipeline) endBursts() {
	s := &p.bursts
	for len(s.pending) > 0 && s.pending[0].hasOutcome && s.again == nil && !p.isClosed {
		b := s.pending[0]
		if b.request.Err == op.ErrDeposed {
			if s.isDeposed = true; !s.isSorted && !s.sort() {
				return
			}
		}
		if b.request.Err == op.ErrDeposed {
			s.again = newRerun(b)
			s.again.attempt()
			return
		}
		var behind *series
		if s.pending = slices.Delete(s.pending, 0, 1); len(s.pending) == 0 {
			behind, s.behind, s.isDeposed, s.isSorted = s.behind, nil, false, false
		}
		if b.end(); behind != nil {
			behind.attempt()
		}
	}
}

// sort decides which commands run again. It returns false while a burst has no outcome.
//
// A committed entry confirms all reads before it. The reads behind a command that runs again do so too. Nothing runs again before a
// write whose outcome is unknown.
func (s *bursts) sort() bool {
	if slices.ContainsFunc(s.pending, func(b *burst) bool { return !b.hasOutcome }) {
		return false
	}
	var isConfirmed bool
	var doubt error
	for _, b := range slices.Backward(s.pending) {
		r := &b.request
		switch isKnown := r.Err == nil || r.Err == op.ErrDeposed; {
		case !isKnown && b.mayWrite():
			doubt = r.Err
		case !isKnown:
		case isConfirmed, r.Err == nil && r.Burst.Committed > 0:
			r.Err = nil
		default:
			r.Err = cmp.Or(doubt, op.ErrDeposed)
		}
		isConfirmed = isConfirmed || r.Burst.Committed > 0
	}
	s.isSorted = true
	return true
}

// rerun runs the commands of a burst again that have had no effect. Like a series, it takes fewer commands after a program that has
// stored nothing.
type rerun struct {
	b       *burst
	next    int // the first member without a reply
	span    int // the members of the present attempt; 0 while it waits for a flush
	limit   int // of span
	request op.Request
}

func newRerun(b *burst) *rerun {
	a, r := &rerun{b: b, next: int(b.request.Burst.Committed), limit: len(b.members)}, &b.request
	if r.Out, r.Err = r.Out[:0], nil; a.next > 0 {
		r.Out = r.Out[:b.members[a.next-1].end]
	}
	if b.isShort && a.next > 0 { // a part of the packet has its effect
		b.pipeline.session.SeriesWrote(true)
	}
	return a
}

// attempt submits the next members, or ends the burst.
func (a *rerun) attempt() {
	b, p := a.b, a.b.pipeline
	if a.span = min(a.limit, len(b.members)-a.next); a.span == 0 {
		p.bursts.again = nil
		p.endBursts()
		return
	}
	if over := p.heldUntil(hold.Database(b.request.DB), true); over != nil {
		a.span = 0
		go func() {
			<-over
			p.conn.Post(a)
		}()
		return
	}
	first, of := b.members[a.next].cmd, &b.request
	args := b.kept.AppendCall(nil, a.next)
	r := &a.request
	*r = op.Request{Op: first.Op, DB: of.DB, Proto: of.Proto, Key: args[first.KeyIndex(args)], Args: args, Levels: of.Levels}
	r.Client, r.Sender, r.IsCounted, r.Done = of.Client, of.Sender, true, a
	if a.span > 1 {
		header := command.AppendHeader(nil, p.client)
		b.kept.Aim(header, a.next)
		r.Op, r.Args = op.Transaction, b.kept.AppendProgram(nil, header, a.next, a.next+a.span)
		r.OnlyReads = !slices.ContainsFunc(b.members[a.next:][:a.span], func(m burstMember) bool { return m.cmd.Op.Write })
	}
	p.submit(r)
}

// Complete implements op.Completer.
func (a *rerun) Complete(*op.Request) { a.b.pipeline.Post(a) }

// Run takes the outcome of an attempt on the session's loop.
func (a *rerun) Run() {
	p, r := a.b.pipeline, &a.request
	if p.session.CheckPatience(); p.isClosed {
		return
	}
	switch hasWaited := message.TraitsOf(r.Err).Has(message.Unanswered); {
	case a.span == 0:
	case hasWaited: // each later attempt would wait as long
		a.fail(len(a.b.members) - a.next)
	case a.span > 1 && (r.Err != nil || !command.HasRun(r.Out)):
		a.limit = a.span / 2
	case r.Err != nil:
		a.fail(1)
	default:
		a.takeReplies()
		a.limit = 2 * a.span
	}
	a.attempt()
}

// fail gives the error of the attempt to so many members.
func (a *rerun) fail(members int) {
	a.b.failed = a.request.Err
	reply := command.AppendError(nil, a.b.pipeline.shared.refusalOf(&a.request))
	for range members {
		a.answer(reply, false)
	}
}

func (a *rerun) takeReplies() {
	b, r := a.b, &a.request
	if b.request.Needs = b.request.Needs.Later(r.Needs); a.span == 1 {
		a.answer(r.Out, r.Found)
		return
	}
	for rest, end := r.Out, a.next+a.span; a.next < end; {
		var out []byte
		out, rest = command.CutOutput(rest)
		output := command.SplitOutput(out)
		b.members[a.next].isReported = !b.members[a.next].cmd.Op.Write
		a.answer(output.Reply, output.Hits > 0)
	}
}

// answer gives the next member its reply.
func (a *rerun) answer(reply []byte, found bool) {
	r, m := &a.b.request, &a.b.members[a.next]
	r.Out = append(r.Out, reply...)
	m.end, m.found = len(r.Out), found
	a.next++
}
