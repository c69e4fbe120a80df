package lag

import (
	"context"
	"maps"
	"sync"
	"time"

	"kvstore/cluster/ring"
)

// ReadableProtocol is the first protocol version whose nodes have Readable.Serve.
const ReadableProtocol = 12

// askNearbyWithin bounds a question to a member of the same data centre.
const askNearbyWithin = time.Second

// ReadableOptions configure a Readable. All fields are required.
type ReadableOptions struct {
	Self ring.NodeID
	// Ring returns nil while there is none.
	Ring func() *ring.Ring
	// Oldest returns when the oldest write was sent that a replica in a data centre is about to store, or the present time.
	Oldest func(dc string) time.Time
	// Delivered is that of Options.
	Delivered func(dc string) time.Time
	// CanAsk reports whether a member is up, and has Readable.Serve.
	CanAsk func(ring.NodeID) bool
	Ask    func(ctx context.Context, id ring.NodeID) ([]byte, error)
}

// Readable finds out up to when other data centres can read what this one has written. Its marks differ from those of
// a Meter, because messages wait for them. They stand for all replicas of a data centre, and are fetched on demand.
// Neither a member that is down nor a doubt holds them up: those last until all replicas are back.
type Readable struct {
	o ReadableOptions

	mu      sync.Mutex
	centres map[string]*centre // guarded by mu; each has only the mark of this node
}

// NewReadable returns a Readable that knows nothing.
func NewReadable(o ReadableOptions) *Readable {
	return &Readable{o: o, centres: make(map[string]*centre)}
}

// UpTo asks the members of this data centre, and returns a time for each other one. What they have acknowledged before
// that time can be read there. The time is zero if a member has not answered.
func (r *Readable) UpTo(ctx context.Context) map[string]time.Time {
	upTo, now := make(map[string]time.Time), r.o.Ring()
	if now == nil {
		return upTo
	}
	ctx, cancel := context.WithTimeout(ctx, askNearbyWithin)
	defer cancel()
	var answers []chan map[string]time.Time
	for i := range now.Members {
		if id := now.Members[i].ID; id != r.o.Self && !now.AreDistant(r.o.Self, id) && r.o.CanAsk(id) {
			answer := make(chan map[string]time.Time, 1)
			answers = append(answers, answer)
			go func() { answer <- r.ask(ctx, id) }()
		}
	}
	for dc, own := range r.advance() {
		upTo[dc] = own[r.o.Self]
	}
	for _, answer := range answers {
		theirs := <-answer
		for dc, mark := range upTo {
			if theirs[dc].Before(mark) {
				upTo[dc] = theirs[dc]
			}
		}
	}
	return upTo
}

// ask returns the marks of a member, or nil.
func (r *Readable) ask(ctx context.Context, id ring.NodeID) map[string]time.Time {
	asked := time.Now()
	answer, err := r.o.Ask(ctx, id)
	if err != nil {
		return nil
	}
	reports, _ := decode(answer) // a missing mark is zero
	theirs := make(map[string]time.Time, len(reports))
	for _, report := range reports {
		theirs[report.dc] = asked.Add(-report.age)
	}
	return theirs
}

// Serve answers with the marks of this node.
func (r *Readable) Serve(context.Context, ring.NodeID, []byte) ([]byte, error) {
	own := r.advance()
	return encode(own, func(ring.NodeID) bool { return false }, time.Now()), nil
}

// advance raises the marks of this node, and returns a copy.
func (r *Readable) advance() map[string]marks {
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
		own[dc] = maps.Clone(c.marks)
	}
	return own
}
