package election

import (
	"cmp"
	"time"

	"kvstore/cluster/liveness"
	"kvstore/cluster/ring"
)

const (
	// bridgeAfter is how long followers have to redirect a node that the leader has lost. A node that starts connects
	// to all others sooner.
	bridgeAfter = 200 * time.Millisecond
	// illAfter is how long a leader has to be ill. Package health has waited for its evidence before.
	illAfter = 250 * time.Millisecond
	// wellAfter is how long the first replica has to be well before it asks for the leadership.
	wellAfter = 30 * time.Second
	// calmFor is the least time between two transfers of a node that no request needs.
	calmFor = time.Minute
	// claimEvery is the time between the questions of the first replica.
	claimEvery = time.Second
)

// transfers is what a State remembers for transfers of the leadership.
type transfers struct {
	successor ring.NodeID // while Transferring; may be 0
	calmUntil time.Time   // see calmFor
	health    Health
	since     time.Time // of health

	missed      ring.NodeID // a follower has redirected it, and this node has not heard it since; or 0
	missedSince time.Time

	first       ring.NodeID // the first replica; 0 before the first step
	isAppointed bool        // a ring has made this node the first, and it has not led since
	claimAt     time.Time   // see claimEvery
	vacancyAt   time.Time   // the next Vacancy leaves no earlier
}

// noteChanges compares the facts with those of the last step.
func (t *step) noteChanges() {
	if t.health != t.Health {
		t.health, t.since = t.Health, t.Now
	}
	if len(t.Replicas) > 0 && t.first != t.Replicas[0] {
		isRestart := t.first == 0 && t.Promised != 0
		t.first, t.isAppointed = t.Replicas[0], t.isFirst(t.Self) && !isRestart
	}
	if t.Role == Leader {
		t.isAppointed = false
	}
	if t.missed != 0 && (t.Role != Leader || t.Contact(t.missed) >= liveness.Heard) {
		t.missed = 0
	}
}

func (t *step) hasBeen(h Health, least time.Duration) bool {
	return t.Health == h && t.Now.Sub(t.since) >= least
}

// kindOfRedirect offers this follower as the leader if it would serve the sender of a request.
func (t *step) kindOfRedirect(sender ring.NodeID) Kind {
	isReached := sender == t.Self || t.Contact(sender) >= liveness.Heard
	if isReached && t.Health > Lacking && t.hasQuorum() {
		return Redirects
	}
	return Inquiry
}

// claimFirstPlace lets the first replica ask for the leadership. Reads are cheapest while it leads.
func (t *step) claimFirstPlace() {
	kind, least := Preferred, wellAfter
	if t.isAppointed {
		kind, least = Appointed, 0
	}
	if t.isFirst(t.Self) && t.hasBeen(Well, least) && !t.Now.Before(t.claimAt) {
		t.claimAt = t.Now.Add(claimEvery)
		t.send(t.Leader, kind, t.Missing())
	}
}

// answerFollower decides whether a follower is to lead.
func (t *step) answerFollower(from ring.NodeID, m Message) {
	t.send(from, Status, 0)
	if t.Role != Leader || !t.isReplica(from) {
		return
	}
	switch {
	case m.Kind == Redirects && (t.Health == Refusing || t.Health == Lacking || t.keepsMissing(m.Subject)):
		t.transferTo(from)
	case m.Kind == Appointed && t.servesAsWell(from, m.Subject):
		t.transferTo(from)
	case m.Kind == Preferred && t.servesAsWell(from, m.Subject) && !t.ClientsWait:
		t.transferIfCalm(from)
	}
}

// keepsMissing notes that a follower has redirected a node. It reports whether the link to that node is cut.
func (t *step) keepsMissing(id ring.NodeID) bool {
	if id == t.Self {
		return false
	}
	if t.Ping = id; t.Contact(id) >= liveness.Heard {
		return false
	}
	if t.missed == 0 {
		t.missed, t.missedSince = id, t.Now
	}
	return t.Now.Sub(t.missedSince) >= bridgeAfter
}

// servesAsWell reports whether a node is the first replica and fit, and has lost no node that this one hears.
func (t *step) servesAsWell(id, lost ring.NodeID) bool {
	hasCutLink := lost != 0 && t.Contact(lost) != liveness.Lost
	return t.isFirst(id) && t.Contact(id) == liveness.Fit && !hasCutLink
}

// transfersUnasked begins a transfer for which the leader needs no word of a follower.
func (t *step) transfersUnasked() bool {
	switch {
	case !t.mayLead():
		t.transferTo(cmp.Or(t.firstOther(liveness.Fit), t.firstOther(liveness.Heard)))
	case t.Health == Lacking && !t.Now.Before(t.vacancyAt):
		t.vacancyAt = t.Now.Add(again + t.RoundTrip)
		t.broadcast(Vacancy)
	case t.hasBeen(Ill, illAfter):
		t.transferIfCalm(cmp.Or(t.firstOther(liveness.Fit), t.firstOther(liveness.Heard)))
	}
	return t.Role == Transferring
}

func (t *step) transferIfCalm(to ring.NodeID) {
	if to != 0 && !t.Now.Before(t.calmUntil) {
		t.calmUntil = t.Now.Add(calmFor)
		t.transferTo(to)
	}
}

func (t *step) transferTo(successor ring.NodeID) { t.Role, t.successor = Transferring, successor }

func (t *step) endTransfer() {
	if t.Role != Transferring {
		return
	}
	t.becomeFollower(t.successor)
	for _, id := range t.Replicas {
		if id == t.successor {
			t.send(id, TimeoutNow, 0)
		} else {
			t.send(id, Status, 0)
		}
	}
}
