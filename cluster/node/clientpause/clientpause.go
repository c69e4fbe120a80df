// Package clientpause keeps the CLIENT PAUSE of the whole cluster, so that a node which has missed the command pauses too.
//
// # The life of a pause
//
// The node of the client stamps the pause (Begin), and sends its state to the connected members. A node that was away
// asks for the state: in the greeting of each connection, before it joins, and after a stall of its process. CLIENT
// UNPAUSE stores a later stamp (End). Nothing is on a disk, so a restart of all nodes ends a pause, as in Redis.
//
// States merge in any order, and a state that arrives late revives no pause (state.go). The end of a pause travels as
// the time that is left, so it does not depend on equal clocks.
//
// All methods may be called concurrently.
package clientpause

import (
	"context"
	"sync"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// Options configure a Keeper. A node that is alone needs only Now.
type Options struct {
	Self ring.NodeID
	// Now is the physical clock, which orders commands that know nothing of each other.
	Now func() time.Time
	// Connected reports whether a member can be asked.
	Connected func(ring.NodeID) bool
	// Ask calls Serve at a member, with an empty body.
	Ask func(context.Context, ring.NodeID) ([]byte, error)
	// Tell brings a state to Serve at the connected members. It does not block.
	Tell func(state []byte)
	// Missed is called when a member has answered, and a pause is in force. Writes that wait for that member have
	// perhaps begun without the pause.
	Missed func()
}

// Keeper is this node's copy of the pause.
type Keeper struct {
	o Options

	mu     sync.Mutex
	state  state                           // guarded by mu
	exempt stamp                           // guarded by mu; see EndHere
	follow func(until time.Time, all bool) // guarded by mu
}

// New returns a Keeper without a pause.
func New(o Options) *Keeper {
	return &Keeper{o: o, state: state{pauses: map[ring.NodeID]pause{}}, follow: func(time.Time, bool) {}}
}

// Follow sets the function that holds the clients. It is called at once, and after each change. until is not in the
// future if there is no pause. all is false if only writes wait. The function must not call the Keeper.
func (k *Keeper) Follow(follow func(until time.Time, all bool)) {
	k.change(func(time.Time) { k.follow = follow })
}

// change runs fn under mu, and tells the follower.
func (k *Keeper) change(fn func(now time.Time)) (isPaused bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := time.Now()
	fn(now)
	inForce := k.state.inForce(k.exempt, now)
	k.follow(inForce.until, inForce.all)
	return inForce.until.After(now)
}

// Begin pauses the clients of all nodes. If a pause is in force, the later end and the stricter mode apply. It returns
// the state for Merge at the other members.
func (k *Keeper) Begin(d time.Duration, all bool) []byte {
	return k.issue(func(at stamp, now time.Time) {
		p := pause{at, now.Add(d), all}
		if earlier := k.state.pauses[k.o.Self]; earlier.until.After(now) {
			p = p.with(earlier)
		}
		k.state.pauses[k.o.Self] = p
	})
}

// End ends the pause at all nodes. It returns the state for Merge at the other members.
func (k *Keeper) End() []byte {
	return k.issue(func(at stamp, _ time.Time) { k.state.merge(state{ended: at}) })
}

// issue applies a command with a stamp after all known ones. Tell also reaches the members that serve no clients yet.
func (k *Keeper) issue(apply func(at stamp, now time.Time)) (encoded []byte) {
	k.change(func(now time.Time) {
		apply(max(stamp(k.o.Now().UnixMicro()), k.state.latest()+1), now)
		encoded = k.state.encode(now)
	})
	if k.o.Tell != nil {
		k.o.Tell(encoded)
	}
	return encoded
}

// EndHere ends the pause only for the clients of this node.
func (k *Keeper) EndHere() {
	k.change(func(time.Time) { k.exempt = k.state.latest() })
}

// Merge takes the state of another node.
func (k *Keeper) Merge(encoded []byte) error {
	_, err := k.merge(encoded)
	return err
}

func (k *Keeper) merge(encoded []byte) (isPaused bool, _ error) {
	other, err := decode(encoded, time.Now())
	if err != nil {
		return false, err
	}
	return k.change(func(time.Time) { k.state.merge(other) }), nil
}

// Serve is the handler of call.ClientPause. The body and the answer are states.
func (k *Keeper) Serve(_ context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
	if err := k.Merge(body); err != nil {
		return nil, err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.state.encode(time.Now()), nil
}

// Greet asks a node that has just connected for its state; see package greeting.
func (k *Keeper) Greet(ring.NodeID) (request []byte, finish func(context.Context, []byte) error) {
	return nil, k.takeAnswer
}

// Fetch asks a member for its state.
func (k *Keeper) Fetch(ctx context.Context, id ring.NodeID) error {
	if !k.o.Connected(id) {
		return call.ErrLost
	}
	answer, err := k.o.Ask(ctx, id)
	if err != nil {
		return err
	}
	return k.takeAnswer(ctx, answer)
}

func (k *Keeper) takeAnswer(_ context.Context, answer []byte) error {
	isPaused, err := k.merge(answer)
	if isPaused {
		k.o.Missed()
	}
	return err
}
