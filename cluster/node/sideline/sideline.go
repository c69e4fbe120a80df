// Package sideline disconnects the one member that keeps a full cache from collecting its tombstones.
//
// A cache collects them without a member that has no connection at all; package merkle explains why that is safe. A member
// with a full disk or a cut link stays connected, so tombstones would grow until all writes fail. Before that happens:
//
//  1. A node that runs out of room appeals to the first member that is connected with all others.
//  2. That member asks all for their condition, and looks for the one that explains every trouble.
//  3. If that stays the same member, it is told to close its connections for a while. The others abandon it.
//
// To the rest of the cluster this is a network fault, so a wrong decision costs no more than one. A member that is
// only being filled stays connected, or its fill could never end.
//
// All methods may be called concurrently.
package sideline

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// The requests of call.Sideline. Only askCondition has an answer, a condition in JSON.
const askReview, askCondition, askDisconnect = "review", "condition", "disconnect"

const (
	// patience is how long a trouble has to last. A member that returns has all its connections sooner.
	patience = 3 * time.Second
	// reviewEvery is the least time between two reviews, however many nodes appeal.
	reviewEvery = 500 * time.Millisecond
	// appealWithin bounds an appeal, and a review.
	appealWithin = 2 * time.Second
)

// Options configure a Referee. All fields are required.
type Options struct {
	Self  ring.NodeID
	Ring  func() *ring.Ring
	Calls *call.Calls
	// Refuses reports whether the disk refuses writes, and Lacks whether a local copy does not count towards a quorum.
	Refuses, Lacks func() bool
	// Disconnect closes all connections of this node for a while. It does not block.
	Disconnect func()
}

// Referee is a node's part in all three steps.
type Referee struct {
	o Options

	mu       sync.Mutex
	reviewed time.Time   // guarded by mu: when the last review began
	suspect  ring.NodeID // guarded by mu: its result, or 0
	since    time.Time   // guarded by mu: of the first review in a row with that result
}

// New returns a Referee that serves call.Sideline.
func New(o Options) *Referee {
	f := &Referee{o: o}
	o.Calls.Handle(call.Sideline, f.serve)
	return f
}

// Appeal asks for a review. The caller repeats it about once a second while it lacks room, so errors do not matter.
func (f *Referee) Appeal(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, appealWithin)
	defer cancel()
	for _, m := range f.o.Ring().Members {
		if !f.reaches(m.ID) {
			continue
		}
		if _, err := f.o.Calls.Ask(ctx, m.ID, call.Sideline, []byte(askReview)); err == nil || ctx.Err() != nil {
			return
		}
	}
}

func (f *Referee) reaches(id ring.NodeID) bool { return id == f.o.Self || f.o.Calls.Connected(id) }

func (f *Referee) serve(ctx context.Context, _ ring.NodeID, request []byte) ([]byte, error) {
	r := f.o.Ring()
	if r == nil {
		return nil, call.ErrNoRing
	}
	switch string(request) {
	case askReview:
		return nil, f.review(ctx, r)
	case askCondition:
		return json.Marshal(f.condition(r))
	case askDisconnect:
		f.o.Disconnect()
		return nil, nil
	}
	return nil, call.ErrMalformed
}

// condition is what a member says of itself; see Options.
type condition struct {
	ID             ring.NodeID
	Refuses, Lacks bool
	Unreached      []ring.NodeID

	isNeeded bool // see isNeededNearby; the reviewer sets it
}

func (f *Referee) condition(r *ring.Ring) condition {
	c := condition{ID: f.o.Self, Refuses: f.o.Refuses(), Lacks: f.o.Lacks()}
	for _, m := range r.Members {
		if !f.reaches(m.ID) {
			c.Unreached = append(c.Unreached, m.ID)
		}
	}
	return c
}

var errUnreached = errors.New("the node does not reach all members")

// review takes steps 2 and 3.
func (f *Referee) review(ctx context.Context, r *ring.Ring) error {
	own := f.condition(r)
	if len(own.Unreached) > 0 {
		return errUnreached
	}
	if !f.beginReview() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, appealWithin)
	defer cancel()
	answers, all := f.o.Calls.AskOthers(ctx, r, call.Sideline, []byte(askCondition))(), make([]condition, len(r.Members))
	for i, m := range r.Members {
		if m.ID == own.ID {
			all[i] = own
		} else if json.Unmarshal(answers[m.ID], &all[i]) != nil {
			return errUnreached
		}
		all[i].isNeeded = isNeededNearby(r, m)
	}
	if id := culprit(all); f.confirm(id) {
		_, _ = f.o.Calls.Ask(ctx, id, call.Sideline, []byte(askDisconnect)) // the answer may go with the connection
	}
	return nil
}

// beginReview reports whether a review is due. The suspect of a review long ago is forgotten.
func (f *Referee) beginReview() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	rested := time.Since(f.reviewed)
	if rested < reviewEvery {
		return false
	}
	if rested > 2*patience {
		f.suspect = 0
	}
	f.reviewed = time.Now()
	return true
}

// confirm notes the result of a review, and reports whether that member has been the result for long enough.
func (f *Referee) confirm(id ring.NodeID) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if id != f.suspect {
		f.suspect, f.since = id, time.Now()
	}
	return id != 0 && time.Since(f.since) >= patience
}

// culprit returns a member in trouble without which all others are well, or 0. Of the two ends of a cut link it
// prefers one that its data centre can spare, and then the later one.
func culprit(all []condition) ring.NodeID {
	var needed ring.NodeID
	for _, c := range slices.Backward(all) {
		isInTrouble := c.Refuses || len(c.Unreached) > 0
		objects := func(other condition) bool { return other.ID != c.ID && !other.isWellWithout(c.ID) }
		if !isInTrouble || slices.ContainsFunc(all, objects) {
			continue
		}
		if !c.isNeeded {
			return c.ID
		}
		needed = cmp.Or(needed, c.ID)
	}
	return needed
}

// isNeededNearby reports whether some partition lacks a majority in a member's data centre without that member.
func isNeededNearby(r *ring.Ring, m ring.Member) bool {
	for p := range ring.Partition(r.Q) {
		if !r.Holds(p, m.ID) {
			continue
		}
		nearby := 0
		for _, id := range r.Replicas(p) {
			if r.Member(id).DC == m.DC {
				nearby++
			}
		}
		if nearby < 3 {
			return true
		}
	}
	return false
}

func (c condition) isWellWithout(id ring.NodeID) bool {
	reachesTheRest := len(c.Unreached) == 0 || slices.Equal(c.Unreached, []ring.NodeID{id})
	return reachesTheRest && !c.Refuses && !c.Lacks
}
