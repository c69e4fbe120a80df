package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"kvstore/cluster/node/transition"
	"kvstore/cluster/op"
	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/config/profile"
	"kvstore/storage/vfs"
)

// Profile connects the configuration of a node to the profile that the ring stores. The functions may be nil.
type Profile struct {
	// Own is the profile for which the other options were chosen. A founder stores it. The default is Dynamo.
	Own profile.Profile
	// Named is the profile that the configuration names, or None.
	Named profile.Profile
	// Admit comes before the node founds, joins or resumes a ring. Its error is that of Open or of Node.Refused.
	Admit func(profile.Profile) error
	// Adopt is called for each ring with another profile, before requests go by that ring.
	Adopt func(profile.Profile)
	// CheckStrict returns the present settings that contradict the profile redis.
	CheckStrict func() error
}

func (p *Profile) ensureDefaults() {
	if p.Own == profile.None {
		p.Own = profile.Dynamo
	}
	if p.Admit == nil {
		p.Admit = func(profile.Profile) error { return nil }
	}
	if p.Adopt == nil {
		p.Adopt = func(profile.Profile) {}
	}
	if p.CheckStrict == nil {
		p.CheckStrict = func() error { return nil }
	}
}

// StoredRing returns the ring in a directory, or nil if it has no readable one. Open deals with damage.
func StoredRing(dir string) *ring.Ring {
	r, _ := datadir.Dir{FS: vfs.OS{}, Path: dir}.Ring()
	return r
}

// admitStoredProfile comes before the start changes the directory. openDirectory deals with a damaged ring.
func (n *Node) admitStoredProfile() error {
	if r, _ := n.dir.Ring(); r != nil {
		return n.o.Profile.Admit(r.Profile)
	}
	return nil
}

// openTransition connects package transition to the node.
func (n *Node) openTransition(store engine.Store) {
	firstDrain := sync.OnceValue(time.Now) // the node has the first ring of the move by then
	n.Transition = transition.New(transition.Options{
		Self: n.id.Node, Ring: n.ring.Load, Change: n.Members.Change, Await: n.Members.Await, Connected: n.calls.Connected,
		Ask: func(ctx context.Context, id ring.NodeID, body []byte) ([]byte, error) {
			return n.calls.Ask(ctx, id, call.Profile, body)
		},
		Named: n.o.Profile.Named, CheckStrict: n.o.Profile.CheckStrict, Compare: n.Repair.Compare, Logs: n.switchToLogs(), Work: n.work,
		Drain: func(ctx context.Context, r *ring.Ring) error { return n.drainSloppyWrites(ctx, store, r, firstDrain()) },
	})
	n.calls.Handle(call.Profile, n.Transition.Serve)
}

// drainSloppyWrites implements transition.Options.Drain. Hints at replicas may stay: they hold no value, so a comparison
// brings what they stand for. Between data centres under load they never end.
func (n *Node) drainSloppyWrites(ctx context.Context, store engine.Store, r *ring.Ring, raisedSince time.Time) error {
	if err := n.Replica.Drain(ctx, 0, ring.TokenEnd); err != nil {
		return fmt.Errorf("wait for earlier writes: %w", err)
	}
	if n.Coordination.Unstored.HasRunUpTo(raisedSince) {
		return errors.New("a transaction or script from before the move has not ended yet")
	}
	for p := range ring.Partition(r.Q) {
		if holdsForeign(store, r, p, n.id.Node) {
			return errors.New("it is a fallback, and has not handed all its hints over yet")
		}
	}
	return nil
}

// adoptProfile comes before requests go by a ring. before may be nil.
func (n *Node) adoptProfile(before, r *ring.Ring) {
	if before != nil && before.Profile == r.Profile {
		return
	}
	if before != nil {
		n.log.Info().Stringer("profile", r.Profile).Bool("moving", r.Profile == profile.MovingToRedis).Msg("the ring stores a new profile")
	}
	if r.Profile.IsStrict() {
		n.Requests.SetReplication(op.Levels{Mode: op.Strict})
	}
	n.o.Profile.Adopt(r.Profile)
}
