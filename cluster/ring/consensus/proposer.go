package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/ring"
)

// Options configure a Proposer. All fields except Logger are required.
type Options struct {
	Self ring.NodeID
	// Ring returns the ring that the node has adopted, nil when it has none.
	Ring func() *ring.Ring
	// Adopt stores a chosen ring as the node's own, as AcceptorOptions.Adopt does.
	Adopt func(*ring.Ring) error
	// Ask passes a Request to a member's Acceptor.Handle, and returns its Answer. The member may be
	// this node, and may be in a ring that no node has adopted yet. Calls are concurrent. Ask
	// gives up by itself on a member that does not answer.
	Ask func(ctx context.Context, m *ring.Member, body []byte) ([]byte, error)
	// Recent has the last rings that the node has adopted.
	Recent *ring.Recent
	// Random returns a random number for the pause after a lost attempt.
	Random func() uint64
	Logger zerolog.Logger
}

// Proposer changes the register. Its methods may be called concurrently.
type Proposer struct {
	o        Options
	changing chan struct{} // holds a token while this node makes a change
	last     uint64        // the highest ballot counter seen; guarded by changing
	ctx      context.Context
	cancel   context.CancelFunc
	wg       sync.WaitGroup
}

const (
	// waitLeast and waitMost bound the pause after an attempt was outbid. An attempt takes some
	// milliseconds on a disk that syncs fast. On a slow one, the pause grows with the lost attempt.
	waitLeast = 10 * time.Millisecond
	waitMost  = 640 * time.Millisecond
)

// ErrNoMajority is wrapped by NoMajority.
var ErrNoMajority = errors.New("no majority of the ring's voters answers")

// ErrNoRing means that the node has no ring to change.
var ErrNoRing = errors.New("the node is in no ring yet")

// NoMajority reports the missing voters. It wraps ErrNoMajority.
type NoMajority struct {
	Missing []string // names of voters
	Voters  int
	// Left means that a majority answers now, but not without the voters that the change removes.
	Left bool
	// Undecided means that the change was proposed, and may be found and completed later. Otherwise
	// nothing has changed.
	Undecided bool
	// Chosen means that the ring was chosen, but too few of its voters have confirmed that they
	// stored it.
	Chosen bool
	reason error // why one of them is missing
}

// Error implements error.
func (e *NoMajority) Error() string {
	effect := "nothing has changed"
	switch {
	case e.Chosen:
		effect = "the change holds, but too few have stored it yet to do without those that had the ring before"
	case e.Undecided:
		effect = "the change may still take effect"
	}
	text := fmt.Sprintf("%v: of %d voters %s missing; %s", ErrNoMajority, e.Voters, nameAll(e.Missing), effect)
	if e.Left {
		text = fmt.Sprintf("no majority of the ring's voters would answer any more: of the %d that are left %s missing; %s", e.Voters, nameAll(e.Missing), effect)
	}
	if e.reason != nil {
		text += fmt.Sprintf(" (%v)", e.reason)
	}
	return text
}

func nameAll(names []string) string {
	if len(names) == 1 {
		return names[0] + " is"
	}
	return strings.Join(names, ", ") + " are"
}

// Unwrap makes errors.Is match ErrNoMajority.
func (e *NoMajority) Unwrap() error { return ErrNoMajority }

// NewProposer returns a Proposer. Close stops it.
func NewProposer(o Options) *Proposer {
	p := &Proposer{o: o, changing: make(chan struct{}, 1)}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p
}

// Close aborts running changes and waits for them. Later calls of Change are refused.
func (p *Proposer) Close() {
	p.cancel()
	p.changing <- struct{}{}
	p.wg.Wait()
	<-p.changing
}

// Change replaces the ring with the result of f, and returns the chosen ring. It passes the newest
// ring to f, and calls f again if another change came first. F may then find its own effect in the
// ring, because another node may have completed an earlier attempt. Nodes that derive the same ring
// from the same base share its choice.
//
// If f returns its argument, Change returns that ring, which a majority has confirmed to be the
// newest. An error of f ends Change. A ring together with an error means that the ring was chosen;
// the error is about the steps after that.
func (p *Proposer) Change(ctx context.Context, f func(*ring.Ring) (*ring.Ring, error)) (*ring.Ring, error) {
	return p.change(ctx, nil, f)
}

// Force is Change without a majority, for a majority that is lost for good. All given members have
// to agree, and f must return a ring of a higher generation. Other members may still change the old
// generation among themselves; f's ring must fence them off.
func (p *Proposer) Force(ctx context.Context, members []ring.NodeID, f func(*ring.Ring) (*ring.Ring, error)) (*ring.Ring, error) {
	return p.change(ctx, members, f)
}

// attempt is a running Change.
type attempt struct {
	*Proposer
	f        func(*ring.Ring) (*ring.Ring, error)
	members  []ring.NodeID // the members for Force; nil: a majority of the voters
	proposed map[Base]bool // the rings that this change has proposed
}

func (p *Proposer) change(ctx context.Context, among []ring.NodeID, f func(*ring.Ring) (*ring.Ring, error)) (*ring.Ring, error) {
	select {
	case p.changing <- struct{}{}:
		defer func() { <-p.changing }()
		if p.ctx.Err() != nil {
			return nil, p.ctx.Err()
		}
	case <-ctx.Done():
		return nil, fmt.Errorf("wait for another change: %w", ctx.Err())
	case <-p.ctx.Done():
		return nil, p.ctx.Err()
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)()
	a := attempt{Proposer: p, f: f, members: among, proposed: make(map[Base]bool)}
	for wait := waitLeast; ; wait = min(2*wait, waitMost) {
		began := time.Now()
		r, next, err := a.run(ctx)
		switch {
		case next == done:
			return r, err
		case next == atOnce:
			wait = waitLeast / 2
			continue
		}
		select {
		case <-time.After(wait + time.Duration(p.o.Random()%uint64(wait+4*time.Since(began)))):
		case <-ctx.Done():
			return nil, fmt.Errorf("others change the ring all the time: %w", ctx.Err())
		}
	}
}

// step is the next action after a phase.
type step uint8

const (
	done step = iota
	atOnce
	later
)

// run makes one attempt.
func (a *attempt) run(ctx context.Context) (*ring.Ring, step, error) {
	base := a.o.Ring()
	if base == nil {
		return nil, done, ErrNoRing
	}
	if a.proposed[BaseOf(base)] {
		return base, done, nil
	}
	a.last++
	ballot := Ballot{a.last, a.o.Self}
	rd := newRound(base, ballot)
	if a.members != nil {
		rd = newForced(base, ballot, a.members)
	}
	if next, err := a.runPhase(ctx, rd); next != done || err != nil {
		return nil, next, err
	}
	value, completes := rd.pending, rd.pending != nil && a.members == nil
	if !completes {
		from := base
		if value != nil {
			from = value // forced: a ring that may have been chosen is kept
		}
		next, err := a.f(from)
		if err != nil || next == nil || next == base {
			return base, done, err
		}
		if value = next; !follows(value, base) {
			return nil, done, fmt.Errorf("a ring of generation %d, epoch %d cannot follow one of %d, %d", value.Generation, value.Epoch, base.Generation, base.Epoch)
		}
		if a.members == nil && !rd.changeable(value) {
			a.last++
			rd = newRemoval(base, value, Ballot{a.last, a.o.Self})
			if next, err := a.runPhase(ctx, rd); next != done || err != nil {
				return nil, next, err
			}
			completes = rd.pending != nil // only now a vote for another ring was reported
		}
		if completes {
			value = rd.pending
		} else {
			a.proposed[BaseOf(value)] = true
		}
	}
	rd.propose(value)
	if next, err := a.runPhase(ctx, rd); next != done || err != nil {
		return nil, next, err
	}
	err := a.announce(ctx, rd)
	if !a.proposed[BaseOf(value)] {
		return nil, atOnce, nil
	}
	return value, done, err
}

// runPhase runs one phase. It returns done without an error when the voters agree.
func (a *attempt) runPhase(ctx context.Context, rd *round) (step, error) {
	out, reason := a.askAll(ctx, rd)
	a.last = max(a.last, rd.highest.Counter)
	switch out {
	case agreed:
		return done, nil
	case superseded:
		if err := a.o.Adopt(rd.newer); err != nil {
			return done, err
		}
		if own := a.o.Ring(); own == nil || !own.NewerThan(rd.base) {
			return done, fmt.Errorf("this node has no part in the ring of epoch %d", rd.newer.Epoch)
		}
		return atOnce, nil
	case outbid:
		return later, nil
	}
	if err := ctx.Err(); err != nil && errors.Is(reason, err) {
		reason = nil
	}
	return done, a.noMajority(rd, reason)
}

func (a *attempt) noMajority(rd *round, reason error) *NoMajority {
	e := &NoMajority{Voters: len(rd.voters), Undecided: rd.asking == Accept, Chosen: rd.asking == Learn, reason: reason}
	if rd.nextVoters != nil {
		e.Voters, e.Left = len(rd.nextVoters), true
	}
	for _, id := range rd.missing() {
		e.Missing = append(e.Missing, nameIn(rd, id))
	}
	return e
}

// announce adopts a chosen ring and sends it to the members of both rings. It returns when a
// majority of the new ring's voters has stored it. From then on the members that only the previous
// ring had are not needed.
func (a *attempt) announce(ctx context.Context, rd *round) error {
	rd.announce()
	out, adopted := waiting, a.o.Adopt(rd.value)
	if adopted == nil {
		out = rd.take(a.o.Self, &Answer{Verdict: Yes})
	} else {
		out = rd.lost(a.o.Self)
	}
	heard, reason := a.sendChosen(ctx, rd)
	if out == waiting {
		out = heard
	}
	switch {
	case adopted != nil:
		return fmt.Errorf("adopt the ring of epoch %d, which is chosen: %w", rd.value.Epoch, adopted)
	case out != agreed:
		return a.noMajority(rd, reason)
	}
	return nil
}

// reply is a member's answer to a request.
type reply struct {
	from   ring.NodeID
	answer Answer
	err    error
}

// askAll sends the request of a round to its voters, and passes their answers to the round until it
// has an outcome.
func (a *attempt) askAll(ctx context.Context, rd *round) (outcome, error) {
	within, cancel := context.WithCancel(ctx)
	defer cancel()
	members := make([]*ring.Member, 0, len(rd.voters))
	for _, id := range rd.voters {
		if m := rd.base.Member(id); m != nil {
			members = append(members, m)
		} else {
			rd.lost(id)
		}
	}
	return a.listen(ctx, rd, a.send(within, rd, members), len(members))
}

// sendChosen sends a chosen ring to all members of the old and the new ring. Sending continues in
// the background after the outcome.
func (a *attempt) sendChosen(ctx context.Context, rd *round) (outcome, error) {
	var members []*ring.Member
	for _, r := range []*ring.Ring{rd.value, rd.base} {
		for i := range r.Members {
			m := &r.Members[i]
			if m.ID != a.o.Self && (r == rd.value || rd.value.Member(m.ID) == nil) {
				members = append(members, m)
			}
		}
	}
	return a.listen(ctx, rd, a.send(a.ctx, rd, members), len(members))
}

// send sends the request of a round to members, each on its own goroutine. The channel has room
// for all answers, and is never closed.
func (a *attempt) send(ctx context.Context, rd *round, members []*ring.Member) <-chan reply {
	request := a.outgoing(rd.request(), rd.base)
	learn := a.outgoing(Request{Kind: Learn, Ring: rd.base}, rd.base)
	heard := make(chan reply, len(members))
	for _, m := range members {
		a.wg.Go(func() {
			answer, err := a.ask(ctx, m, request, learn)
			heard <- reply{m.ID, answer, err}
		})
	}
	return heard
}

// listen passes answers to a round until it has an outcome. The error is the reason of a missing
// voter.
func (a *attempt) listen(ctx context.Context, rd *round, heard <-chan reply, members int) (outcome, error) {
	var reason error
	var retry <-chan time.Time // an attempt that is outbid does not wait long for the other voters
	for range members {
		if retry == nil && rd.asking != Learn && rd.ballot.Less(rd.highest) {
			retry = time.After(waitMost)
		}
		var s reply
		select {
		case s = <-heard:
		case <-retry:
			return outbid, reason
		case <-ctx.Done():
			return hopeless, ctx.Err()
		}
		out := waiting
		switch {
		case s.err != nil:
			reason = cmp.Or(reason, s.err)
			out = rd.lost(s.from)
		case s.answer.Verdict == NoVoter: // this reason is more useful than that of an unreachable voter
			reason = fmt.Errorf("%s votes again once the ring knows its new life", nameIn(rd, s.from))
			fallthrough
		default:
			out = rd.take(s.from, &s.answer)
		}
		if out != waiting {
			return out, reason
		}
	}
	if rd.ballot.Less(rd.highest) {
		return outbid, reason
	}
	return hopeless, reason
}

// outgoing is a request for many members.
type outgoing struct {
	Request
	base *ring.Ring    // of the round
	body func() []byte // encodes the request once
}

func (a *attempt) outgoing(r Request, base *ring.Ring) *outgoing {
	return &outgoing{r, base, sync.OnceValue(func() []byte {
		return r.encodeDelta(a.o.Recent.Before(cmp.Or(r.Ring, base)), a.o.Recent)
	})}
}

// ask asks one member. If that does not know the base yet, ask sends learn first.
func (a *attempt) ask(ctx context.Context, m *ring.Member, request, learn *outgoing) (Answer, error) {
	answer, err := a.askOnce(ctx, m, request)
	if err != nil || answer.Verdict != Behind {
		return answer, err
	}
	if _, err := a.askOnce(ctx, m, learn); err != nil {
		return answer, err
	}
	return a.askOnce(ctx, m, request)
}

func (a *attempt) askOnce(ctx context.Context, m *ring.Member, r *outgoing) (answer Answer, err error) {
	b, err := a.o.Ask(ctx, m, r.body())
	if has, lacks := decodeNoBase(b); lacks {
		b, err = a.o.Ask(ctx, m, r.encodeDelta(a.o.Recent.Find(has), a.o.Recent))
	}
	if err == nil {
		err = answer.decode(b, func(uint64) *ring.Ring { return cmp.Or(r.Ring, r.base) })
	}
	return answer, err
}

// nameIn returns the name of a member of a round's rings.
func nameIn(rd *round, id ring.NodeID) string {
	for _, r := range []*ring.Ring{rd.value, rd.base} {
		if r != nil && r.Member(id) != nil {
			return r.Member(id).Name
		}
	}
	return id.String()
}
