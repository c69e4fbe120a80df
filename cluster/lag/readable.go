package lag

import (
	"context"
	"maps"
	"sync"
	"time"

	"kvstore/cluster/ring"
)

// askNearbyWithin bounds a question to a member of the same data centre.
const askNearbyWithin = time.Second

const (
	// stalledAfter bounds the wait for a member whose writes do not get on, although this node reaches their data
	// centre. It allows for the end of a dead connection, and the first hints on a detour.
	stalledAfter = 10 * time.Second
	// withMovement is the body of a question whose answer has ReadableOptions.Moved too, as the mark of the member
	// movement.
	withMovement             = 1
	movement     ring.NodeID = 0
)

// ReadableOptions configure a Readable. All fields are required.
type ReadableOptions struct {
	Self ring.NodeID
	// Ring returns nil while there is none.
	Ring func() *ring.Ring
	// Oldest returns when the oldest write was sent that a replica in a data centre is about to store, or the present time.
	Oldest func(dc string) time.Time
	// Delivered is that of Options.
	Delivered func(dc string) time.Time
	// Moved returns when the hints that Delivered waits for have last got on.
	Moved func(dc string) time.Time
	// CanAsk reports whether a member is up, and has Readable.Serve.
	CanAsk func(ring.NodeID) bool
	Ask    func(ctx context.Context, id ring.NodeID, body []byte) ([]byte, error)
}

// Readable finds out up to when other data centres can read what this one has written. Its marks differ from those of
// a Meter, because messages wait for them. They stand for all replicas of a data centre, and are fetched on demand.
// Neither a member that is down nor a doubt holds them up: those last until all replicas are back. A stalled member
// counts as down until its writes get on again.
type Readable struct {
	o ReadableOptions

	mu      sync.Mutex
	centres map[string]*centre // guarded by mu; each has only the mark of this node
	stalls  map[way]stall      // guarded by mu
}

// way is that of the writes of a member to another data centre.
type way struct {
	from ring.NodeID
	dc   string
}

// stall says how long messages have waited for a way since it last moved.
type stall struct {
	latest, askedAt time.Time
	waited          time.Duration
}

// NewReadable returns a Readable that knows nothing.
func NewReadable(o ReadableOptions) *Readable {
	return &Readable{o: o, centres: make(map[string]*centre), stalls: make(map[way]stall)}
}

// UpTo asks the members of this data centre, and returns a time for each other one. What they have acknowledged before
// that time can be read there. The time is zero if a member has not answered. Stalled members do not count.
func (r *Readable) UpTo(ctx context.Context) map[string]time.Time {
	upTo, now, began := make(map[string]time.Time), r.o.Ring(), time.Now()
	if now == nil {
		return upTo
	}
	ctx, cancel := context.WithTimeout(ctx, askNearbyWithin)
	defer cancel()
	answers, isReached := make([]map[string]marks, len(now.Members)), make(map[string]bool)
	var asking sync.WaitGroup
	for i := range now.Members {
		switch m := &now.Members[i]; {
		case m.ID == r.o.Self:
			answers[i] = r.advance(true)
		case now.AreDistant(r.o.Self, m.ID):
			upTo[m.DC], isReached[m.DC] = began, isReached[m.DC] || r.o.CanAsk(m.ID)
		case r.o.CanAsk(m.ID):
			asking.Go(func() { answers[i] = r.ask(ctx, m.ID) })
		}
	}
	asking.Wait()
	for i, answer := range answers {
		if answer == nil {
			continue
		}
		id := now.Members[i].ID
		for dc := range upTo {
			if mark := answer[dc][id]; !r.isStalled(way{id, dc}, answer[dc], isReached[dc]) && mark.Before(upTo[dc]) {
				upTo[dc] = mark
			}
		}
	}
	return upTo
}

// isStalled notes an answer, and reports whether messages have waited for a standing way for stalledAfter.
func (r *Readable) isStalled(w way, answer marks, isReached bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	s, now, latest := r.stalls[w], time.Now(), answer[w.from]
	if answer[movement].After(latest) {
		latest = answer[movement]
	}
	// The same mark may seem later by the time that its answer has taken.
	if hasMoved := latest.Sub(s.latest) > askNearbyWithin; hasMoved || !isReached {
		s = stall{latest: latest}
	} else {
		s.waited += min(now.Sub(s.askedAt), 2*askNearbyWithin) // in a longer pause no message has waited
	}
	s.askedAt = now
	r.stalls[w] = s
	return s.waited >= stalledAfter
}

// ask returns the marks of a member. They are missing if it does not answer.
func (r *Readable) ask(ctx context.Context, id ring.NodeID) map[string]marks {
	asked, theirs := time.Now(), make(map[string]marks)
	answer, err := r.o.Ask(ctx, id, []byte{withMovement})
	if err != nil {
		return theirs
	}
	reports, _ := decode(answer) // a missing mark is zero
	for _, report := range reports {
		if theirs[report.dc] == nil {
			theirs[report.dc] = make(marks)
		}
		theirs[report.dc][report.member] = asked.Add(-report.age)
	}
	return theirs
}

// Serve answers with the marks of this node.
func (r *Readable) Serve(_ context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
	own := r.advance(len(body) > 0 && body[0] == withMovement)
	return encode(own, func(ring.NodeID) bool { return false }, time.Now()), nil
}

// advance raises the marks of this node, and returns a copy.
func (r *Readable) advance(addsMovement bool) map[string]marks {
	own, now := make(map[string]marks), r.o.Ring()
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := 0; now != nil && i < len(now.Members); i++ {
		dc := now.Members[i].DC
		if own[dc] != nil || !now.AreDistant(r.o.Self, now.Members[i].ID) {
			continue
		}
		if r.centres[dc] == nil {
			r.centres[dc] = &centre{marks: make(marks)}
		}
		c := r.centres[dc]
		next, delivered := propose(dc, r.o.Oldest, r.o.Delivered)
		c.next.add(next)
		c.marks.raise(r.o.Self, c.next.take(delivered))
		if own[dc] = maps.Clone(c.marks); addsMovement {
			own[dc].raise(movement, r.o.Moved(dc))
		}
	}
	return own
}
