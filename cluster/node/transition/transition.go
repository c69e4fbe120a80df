// Package transition changes the profile that the ring stores, while the cluster serves. It also switches a cluster with a
// strict profile to replicated logs (switch.go).
//
// # After an upgrade
//
// A ring of 0.9.0 stores no profile, and each node goes by its own configuration. Once all members are up, the ring
// gets the profile by which all members go already. So nothing changes for clients. If the members differ, it gets none.
//
// # From dynamo to redis
//
// The first strict write of a key reads a majority of its replicas, and overrules every version that these lack. So no
// key may become strict while an acknowledged write is only at a fallback, or at a minority. The move takes two rings:
//
//	MovingToRedis   by this ring a write outside the sloppy database needs a majority of the replicas themselves
//	drain           each member has adopted it, has ended its earlier writes, and holds nothing as a fallback
//	compare         all replicas of each partition exchange what they lack
//	MovedToRedis    is chosen only as the next ring
//
// All state is in the ring, and each step may be repeated. The first voter repeats them until they succeed (Run).
//
// All methods may be called concurrently.
package transition

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"kvstore/cluster/internal/work"
	"kvstore/cluster/ring"
	"kvstore/config/profile"
)

// A step that has failed is repeated after retrySoon. The pause grows to retrySeldom, because the cause may be a dead
// member, or a setting that nobody corrects.
const retrySoon, retrySeldom = 250 * time.Millisecond, 5 * time.Second

var errMoving = errors.New("partitions are moving")

// Options is what a Keeper needs of its node. All fields but Logs are required.
type Options struct {
	Self ring.NodeID
	Ring func() *ring.Ring // nil until the node has one
	// Change replaces the ring by what f makes of it.
	Change func(ctx context.Context, f func(*ring.Ring) (*ring.Ring, error)) (*ring.Ring, error)
	// Await waits until this node goes by a ring that another node has; see quorum.EpochOf.
	Await func(ctx context.Context, from ring.NodeID, epoch ring.Epoch) (*ring.Ring, error)
	// Ask calls Keeper.Serve of a member, which may be this node.
	Ask       func(ctx context.Context, id ring.NodeID, body []byte) ([]byte, error)
	Connected func(ring.NodeID) bool

	// Named is the profile that the configuration names, or None.
	Named profile.Profile
	// CheckStrict returns the settings of this node that contradict the profile redis.
	CheckStrict func() error
	// Drain returns nil once the writes of earlier rings have ended here, and this node holds nothing as a fallback.
	Drain func(context.Context, *ring.Ring) error
	// Compare has this node and another replica of a partition exchange what they lack.
	Compare func(ctx context.Context, p ring.Partition, with ring.NodeID) error
	// Logs is nil unless the node can have replicated logs.
	Logs *Logs

	Work *work.Group
}

// Keeper is a node's part in changes of the profile.
type Keeper struct {
	o        Options
	adopted  chan struct{}          // holds a token when the node has a new ring
	obstacle atomic.Pointer[string] // why the last step of this node has failed; nil if it has not
	switcher switcher
}

// New returns the Keeper of a node.
func New(o Options) *Keeper {
	return &Keeper{o: o, adopted: make(chan struct{}, 1), switcher: switcher{adopted: make(chan struct{}, 1)}}
}

// Adopted says that the node has a new ring.
func (k *Keeper) Adopted() {
	for _, adopted := range []chan struct{}{k.adopted, k.switcher.adopted} {
		select {
		case adopted <- struct{}{}:
		default:
		}
	}
}

// Run takes the steps that are due while this node is the first voter. It returns when the node ends.
func (k *Keeper) Run() {
	pause := work.Backoff{Least: retrySoon, Most: retrySeldom}
	for {
		var due <-chan time.Time
		if k.isDriver(k.o.Ring()) {
			due = time.After(pause.Next())
		}
		select {
		case <-k.o.Work.Done():
			return
		case <-k.adopted:
			pause.Reset()
		case <-due:
			_ = k.Advance(k.o.Work.Context()) // Status has the error
		}
	}
}

// isDriver reports whether a ring, which may be nil, lacks a step that this node has to take.
func (k *Keeper) isDriver(r *ring.Ring) bool {
	if r == nil || r.Profile != profile.None && r.Profile != profile.MovingToRedis {
		return false
	}
	return k.isFirstVoter(r)
}

func (k *Keeper) isFirstVoter(r *ring.Ring) bool {
	voters := r.Voters()
	return len(voters) > 0 && voters[0] == k.o.Self
}

// Advance stores the profile in a ring without one, or completes a move. It returns nil if neither is due.
func (k *Keeper) Advance(ctx context.Context) (err error) {
	switch r := k.o.Ring(); {
	case r == nil:
	case r.Profile == profile.None:
		err = k.store(ctx, r)
	case r.Profile == profile.MovingToRedis:
		err = k.complete(ctx, r)
	}
	k.note(ctx, err)
	return err
}

// note keeps the outcome of a step for Status.
func (k *Keeper) note(ctx context.Context, err error) {
	if err == nil {
		k.obstacle.Store(nil)
	} else if ctx.Err() == nil {
		k.obstacle.Store(new(err.Error()))
	}
}

// store gives a ring without a profile the one by which all members go.
func (k *Keeper) store(ctx context.Context, r *ring.Ring) error {
	members, err := k.survey(ctx, r)
	if err != nil {
		return err
	}
	p := profile.Dynamo
	switch named := members.naming(profile.Redis); {
	case len(named) == len(members):
		p, err = profile.UpgradedRedis, members.checkStrict()
	case len(named) > 0:
		err = fmt.Errorf("cluster.profile is redis only at %s: give all members the same one, and restart them one at a time", strings.Join(named, ", "))
	}
	if err != nil {
		return err
	}
	return k.follow(ctx, r, p)
}

// complete makes the writes strict that a ring has raised to a majority.
func (k *Keeper) complete(ctx context.Context, r *ring.Ring) error {
	if len(r.Transfers) > 0 {
		return errMoving
	}
	members, err := k.survey(ctx, r)
	if err != nil {
		return err
	}
	if err := members.checkStrict(); err != nil {
		return err
	}
	if err := k.askAll(ctx, r, stepDrain); err != nil {
		return err
	}
	if err := k.compare(ctx, r); err != nil {
		return err
	}
	return k.follow(ctx, r, profile.MovedToRedis)
}

// follow stores a profile in the ring after r. In a later ring, a member may not have been asked.
func (k *Keeper) follow(ctx context.Context, r *ring.Ring, p profile.Profile) error {
	_, err := k.o.Change(ctx, func(now *ring.Ring) (*ring.Ring, error) {
		switch {
		case now.Profile != r.Profile: // another node has taken the step
			return now, nil
		case now.NewerThan(r):
			return nil, ring.ErrStale
		}
		return ring.SetProfile(now, p)
	})
	return err
}

// Plan is what a move to the profile redis would find.
type Plan struct {
	From profile.Profile
	// NameDynamo lists the members whose configuration names dynamo. They cannot start with it after the move.
	NameDynamo []string
}

// Plan returns an error with the remedy unless the cluster can move to the profile redis, or has it. It changes nothing
// that clients see.
func (k *Keeper) Plan(ctx context.Context) (Plan, error) {
	if k.o.Ring().Profile == profile.None {
		if err := k.Advance(ctx); err != nil {
			return Plan{}, err
		}
	}
	r := k.o.Ring()
	if r.Profile.IsStrict() {
		return Plan{From: r.Profile}, nil
	}
	if _, err := ring.SetProfile(r, profile.MovingToRedis); err != nil {
		return Plan{}, err
	}
	members, err := k.survey(ctx, r)
	if err != nil {
		return Plan{}, err
	}
	return Plan{From: r.Profile, NameDynamo: members.naming(profile.Dynamo)}, members.checkStrict()
}

// Begin begins the move to the profile redis, if Plan allows it. The cluster completes the move by itself.
func (k *Keeper) Begin(ctx context.Context) error {
	if _, err := k.Plan(ctx); err != nil {
		return err
	}
	_, err := k.o.Change(ctx, func(r *ring.Ring) (*ring.Ring, error) {
		if r.Profile != profile.Dynamo {
			return r, nil
		}
		return ring.SetProfile(r, profile.MovingToRedis)
	})
	return err
}

// Finish repeats Advance until it succeeds, or ctx ends.
func (k *Keeper) Finish(ctx context.Context) {
	for pause := (work.Backoff{Least: retrySoon, Most: retrySeldom}); k.Advance(ctx) != nil; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause.Next()):
		}
	}
}

// Status tells an operator the next step for the profile, or returns "".
func (k *Keeper) Status() string {
	switch r := k.o.Ring(); {
	case r == nil:
	case r.Profile == profile.None:
		return "the ring stores no profile yet, so each node goes by its own: " + k.waitsFor(r, "kvstore cluster profile redis says why")
	case r.Profile == profile.Dynamo:
		return "the profile is dynamo; to make all but database 252 strict, as locks and job queues need: kvstore cluster profile redis"
	case r.Profile == profile.MovingToRedis:
		return "the move to the profile redis goes on by itself: " + k.waitsFor(r, "fallbacks deliver their hints, and the replicas are compared")
	case !r.Profile.Admits(k.o.Named):
		return fmt.Sprintf("the configuration of this node names the profile %v: remove cluster.profile there, or its next start is refused", k.o.Named)
	case k.isSwitchDue(r):
		return k.switchStatus(r)
	}
	return ""
}

// waitsFor returns what this node knows of why a step is not taken, or else a default.
func (k *Keeper) waitsFor(r *ring.Ring, otherwise string) string {
	if err := k.checkConnected(r); err != nil {
		return err.Error()
	}
	if why := k.obstacle.Load(); why != nil {
		return *why
	}
	return otherwise
}

// checkConnected returns an error that names the members which this node cannot reach.
func (k *Keeper) checkConnected(r *ring.Ring) error {
	var absent []string
	for _, m := range present(r) {
		if m.ID != k.o.Self && !k.o.Connected(m.ID) {
			absent = append(absent, m.Name)
		}
	}
	if absent == nil {
		return nil
	}
	slices.Sort(absent)
	return fmt.Errorf("all members have to be up: start or remove %s", strings.Join(absent, ", "))
}

// present returns the members that were not removed.
func present(r *ring.Ring) []ring.Member {
	return slices.DeleteFunc(slices.Clone(r.Members), func(m ring.Member) bool { return m.State == ring.Removed })
}
