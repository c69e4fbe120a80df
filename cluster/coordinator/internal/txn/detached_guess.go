package txn

import (
	"cmp"
	"time"

	"kvstore/cluster/coordinator/internal/guess"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/storage/vary"
)

// A script or a group would wait a round trip for each step at another node. Instead it goes on with a guess of the reply, and
// the steps travel later, together. Their soft primaries run them like any others. The run is void unless every reply
// is as guessed. So no result depends on the quality of a guess; only the speed does.

// boldness says how much a run takes for granted. Each wrong guess lowers it by one.
type boldness uint8

const (
	askEach    boldness = iota // every step waits for its reply
	guessAgain                 // it has claimed the undeclared keys of the last run, too
	guessHeld                  // it claims the declared keys, behind whose last writes the local replicas are current
	guessFree                  // it takes the keys of other nodes only when their steps arrive
)

const (
	// maxUnchecked bounds the bytes of the guessed steps at one node, so that their messages are not large.
	maxUnchecked = op.Large / 4
	// checkWithin bounds how long a script computes on a guess, which may have led it into an endless loop.
	checkWithin = 10 * time.Millisecond
)

// guessing is what a run knows about its guesses.
type guessing struct {
	guesser   *guess.Guesser          // nil if the run guesses nothing
	away      map[ring.Token]struct{} // the keys of its steps at other nodes
	awaySteps int
	lacked    int       // calls of Do whose guesses have lacked a record; see fetchIfLacking
	unchecked int       // guesses
	since     time.Time // of the oldest guess that is not checked; zero if there is none
	postponed []byte    // encoded steps of this node; see postpone
	skipped   bool      // a step has got no reply
	wrong     bool
	defers    bool // no program waits for the present steps; see groupedTxn.DoLast
}

func (d *detached) newGuessing(tagsSteps bool) (g guessing) {
	keepsOrder := tagsSteps || !d.ordersEvents()
	mayGuess := d.mayGuess && !vary.Guess.IsSkipped()
	if mayGuess && d.boldness > askEach && keepsOrder {
		g.guesser = d.c.guessers.Get().(*guess.Guesser)
		g.guesser.Begin(d.local.v)
	}
	return g
}

func (d *detached) endGuesses() {
	if d.guesser != nil && d.guesser.End() {
		d.c.guessers.Put(d.guesser)
	}
	d.guesser = nil
}

// sendLater adds a step to the next request to a branch, and guesses its reply if it can.
func (d *detached) sendLater(r *remote, s *op.Step, token ring.Token) {
	if d.away == nil {
		d.away = make(map[ring.Token]struct{})
	}
	d.away[token], d.awaySteps = struct{}{}, d.awaySteps+1
	if s.Op.Write { // it counts as an effect until the branch has answered
		d.local.writingSteps++
		r.effect = max(r.effect, plainEffect)
	}
	if d.tagsSteps {
		tag := stepTag{wave: d.order.wave}
		if d.local.hasSeveralClients() {
			tag.by = d.job.Writer()
		}
		r.unsent = tag.append(r.unsent)
	}
	sent, from := sentStep{waits: s}, len(r.unsent)
	r.unsent = d.appendStep(r.unsent, s)
	switch {
	case d.guesser == nil:
	case d.defers:
		d.guesser.Pass(s, token, r.unsent[from:])
	case s.Later != nil:
		sent = sentStep{later: s.Later}
	default:
		if g, ok := d.guesser.Guess(s, token, r.unsent[from:]); ok {
			sent, d.skipped = sentStep{guess: g}, d.skipped || s.Needs == op.OnlySuccess
			d.unchecked++
			if r.guessed += g.Size(); d.since.IsZero() {
				d.since = time.Now()
			}
		}
	}
	isAwaited := sent.waits != nil && !d.defers
	r.steps, r.isDue = append(r.steps, sent), r.isDue || isAwaited || len(r.unsent)+r.guessed > vary.Unchecked.Or(maxUnchecked)
}

// checkGuesses sends all steps that wait.
func (d *detached) checkGuesses() error {
	for _, r := range d.remotes {
		r.isDue = len(r.steps) > 0
	}
	d.since = time.Time{}
	return d.exchange(nil, true)
}

// settleGuesses follows the program. No outcome may rest on a guess, so also a failure counts only without one. The
// transactions of a failed group run by themselves anyway.
func (d *detached) settleGuesses() {
	if d.err == nil && !d.aborted {
		d.err = d.checkGuesses()
	}
	isFinal := d.err != nil && !isVoid(d.err) && !d.local.hasSeveralClients()
	if isFinal && d.unchecked > 0 {
		d.err = d.refute(askEach)
	}
}

// checkOldGuesses is checkGuesses for a program that goes on.
func (d *detached) checkOldGuesses() error {
	if d.since.IsZero() || time.Since(d.since) < checkWithin+d.local.roundTrip {
		return nil
	}
	return d.checkGuesses()
}

// exchange runs steps at this node if any are due, and at the same time those of all branches that are due.
func (d *detached) exchange(here []*op.Step, isDue bool) (err error) {
	sent := false
	for _, r := range d.remotes {
		sent = r.sendSteps() || sent
	}
	if sent {
		d.c.node.Options.EndTurn()
	}
	if isDue {
		err = d.runHere(here)
	}
	for _, r := range d.remotes {
		err = cmp.Or(err, r.awaitSteps())
	}
	return err
}

// refute voids the run because of a guess. The next one is at most so bold.
func (d *detached) refute(most boldness) error {
	if !d.wrong {
		d.wrong, d.boldness = true, min(d.boldness-1, most)
		d.c.node.Metrics.WrongGuesses.Add(1)
	}
	return message.ErrConflict
}
