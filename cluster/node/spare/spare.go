// Package spare tells whether the cluster can spare a node: whether it may stop, and whether its clients
// should go elsewhere while it catches up.
//
// A copy is reliable if it is neither damaged nor being filled, and has its vote. A node may stop if a majority
// of each of its partitions' replicas has reliable copies without it. So routine stops take no quorum away. A partition
// that has lost or awaits its third replica can spare neither of the other two.
//
// # Two nodes that want to stop
//
// A node first says that it goes, and then asks the others. Of two nodes that do so together, at least one
// hears of the other. It goes back to waiting, and tries again after a random time.
//
// # A stop of the whole cluster
//
// No node waits if all members have said that they stop, or if a majority says so together and no answering
// member stays. Silence says nothing. An operator can also end all waits, with AllowStops.
//
// Nodes are asked only when a method needs their answer. No request on a key depends on this package. All
// methods but IsReviewDue may be called concurrently.
package spare

import (
	"context"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/ring"
)

const (
	// askWithin leaves a probe with a timeout of two seconds time for its answer.
	askWithin = time.Second
	// tryEvery is the least time between attempts to stop. The time is random up to three times as much.
	tryEvery = 500 * time.Millisecond
	// reviewEvery is how often load balancers usually check a node.
	reviewEvery = time.Second
)

var errNotAsked = errors.New("the node lacks data or votes, and has not asked the others yet")

// Options configure a Judge. All fields are required.
type Options struct {
	Self ring.NodeID
	// Ring returns nil while the node has no ring.
	Ring func() *ring.Ring
	// Reliable returns the partitions of which this node has a reliable copy, in ascending order.
	Reliable func(*ring.Ring) []ring.Partition
	// Refuses reports whether this node takes no writes.
	Refuses func() bool
	// Usable reports whether requests can use another member.
	Usable func(ring.NodeID) bool
	// Ask returns the answer of Judge.Serve at another member.
	Ask func(ctx context.Context, id ring.NodeID, request []byte) ([]byte, error)
}

// Judge is a node's part in these decisions.
type Judge struct {
	o      Options
	stage  atomic.Int32
	asking chan struct{} // probes need no login, so they get one survey at a time
	words  words

	stepsBack  atomic.Pointer[error] // the result of the last Review
	reviews    atomic.Int32          // under way
	reviewedAt time.Time             // see IsReviewDue
}

// New returns the Judge of a node that stays.
func New(o Options) *Judge {
	j := &Judge{o: o, asking: make(chan struct{}, 1)}
	j.stepsBack.Store(new(errNotAsked))
	return j
}

// Serve answers another member with this node's standing, in JSON.
func (j *Judge) Serve(_ context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	var q request
	if err := json.Unmarshal(body, &q); err != nil {
		return nil, err
	}
	j.words.hear(from, q)
	return json.Marshal(j.own(j.o.Ring()))
}

func (j *Judge) own(r *ring.Ring) *standing {
	s := &standing{Stage: stage(j.stage.Load()), Refuses: j.o.Refuses(), Allowed: j.words.isAllowed()}
	if r != nil {
		s.Reliable = j.o.Reliable(r)
	}
	return s
}

// survey asks the usable members. One that does not answer stays, and has no reliable copy.
func (j *Judge) survey(ctx context.Context, r *ring.Ring, allow bool) survey {
	j.asking <- struct{}{}
	defer func() { <-j.asking }()
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	s := survey{ring: r, self: j.o.Self, members: map[ring.NodeID]*standing{j.o.Self: j.own(r)}}
	body, _ := json.Marshal(request{Stops: s.members[s.self].Stage != stays, Allow: allow}) // two flags
	var asked sync.WaitGroup
	for _, m := range r.Members {
		if m.ID == j.o.Self || m.State == ring.Removed || !j.o.Usable(m.ID) {
			continue
		}
		answer := new(standing)
		s.members[m.ID] = answer
		asked.Go(func() {
			if b, err := j.o.Ask(ctx, m.ID, body); err != nil || json.Unmarshal(b, answer) != nil {
				*answer = standing{isSilent: true}
			}
			j.words.hear(m.ID, request{Stops: answer.Stage != stays})
		})
	}
	asked.Wait()
	s.stopping = j.words.stopping()
	return s
}

// MayStop returns nil if the cluster can spare this node now, or else the reason.
func (j *Judge) MayStop(ctx context.Context) error {
	r := j.o.Ring()
	if r == nil {
		return nil
	}
	return j.survey(ctx, r, false).mayStop()
}

// AnyMayStop returns nil if the cluster can spare any one of its members, or else the reason.
func (j *Judge) AnyMayStop(ctx context.Context) error {
	r := j.o.Ring()
	if r == nil {
		return nil
	}
	return j.survey(ctx, r, false).sparesAny()
}

// AllowStops lets all members stop without a wait for AllowedFor. It returns the names of those that have not
// confirmed that.
func (j *Judge) AllowStops(ctx context.Context) (unreached []string) {
	j.words.hear(j.o.Self, request{Allow: true})
	r := j.o.Ring()
	if r == nil {
		return nil
	}
	s := j.survey(ctx, r, true)
	for _, m := range r.Members {
		if said := s.members[m.ID]; m.State != ring.Removed && (said == nil || !said.Allowed) {
			unreached = append(unreached, m.Name)
		}
	}
	slices.Sort(unreached)
	return unreached
}

// PeerUp says that a member has connected. It may have restarted since it said that it stops.
func (j *Judge) PeerUp(id ring.NodeID) { j.words.forget(id) }

// AwaitTurn returns when this node may stop, or when ctx ends. It tells waiting of each new reason to wait.
// Afterwards the other members no longer count on this node, which must stop.
func (j *Judge) AwaitTurn(ctx context.Context, waiting func(error)) {
	defer j.stage.Store(int32(goes))
	j.words.beginWait()
	for said := ""; ctx.Err() == nil; {
		j.stage.Store(int32(goes))
		err := j.MayStop(ctx)
		if err == nil {
			return
		}
		j.stage.Store(int32(waits))
		if err.Error() != said && ctx.Err() == nil {
			said = err.Error()
			waiting(err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(tryEvery + rand.N(2*tryEvery)):
		}
	}
}

// Lacking returns the number of this node's copies that are not reliable.
func (j *Judge) Lacking() int {
	r := j.o.Ring()
	if r == nil {
		return 0
	}
	return len(j.own(r).lacking(r, j.o.Self))
}

// StepsBack returns why clients should go to other nodes while this one catches up, or nil. Whoever stops
// nodes by their readiness then waits too. It goes by what the last Review has heard of the others.
func (j *Judge) StepsBack() error {
	if why := *j.stepsBack.Load(); why != nil && j.Lacking() > 0 {
		return why
	}
	return nil
}

// Review asks the other members whether they can take this node's clients, if it lacks a reliable copy.
func (j *Judge) Review(ctx context.Context) {
	j.reviews.Add(1)
	defer j.reviews.Add(-1)
	var why error
	if j.Lacking() > 0 {
		why = j.survey(ctx, j.o.Ring(), false).stepsBack()
	}
	j.stepsBack.Store(&why)
}

// IsReviewDue reports whether the caller has to begin a Review. Only one goroutine may call it.
func (j *Judge) IsReviewDue(now time.Time) bool {
	isFresh := now.Sub(j.reviewedAt) < reviewEvery && *j.stepsBack.Load() != errNotAsked
	if isFresh || j.reviews.Load() > 0 {
		return false
	}
	j.reviewedAt = now
	return true
}
