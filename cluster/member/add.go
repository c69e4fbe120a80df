package member

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"time"

	"kvstore/cluster/gossip"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/ring/consensus"
	"kvstore/cluster/rpc/call"
)

// adder adds nodes to the ring that ask this member to join. While no member holds data the table
// of the new ring holds at once (freeze). Otherwise partitions move to the new node one by one
// (package transfer).
//
// Each change of the ring costs all members a vote and a flush, and each plan moves partitions. So
// one change adds all nodes that wait.
type adder struct {
	*shared
	freeze    *freeze
	reclaimer *reclaimer
	change    func(context.Context, func(*ring.Ring) (*ring.Ring, error)) (*ring.Ring, error)
	adding    chan struct{} // holds a token while a node is added

	mu       sync.Mutex
	waiting  []*ring.Member // guarded by mu: the nodes in add that want their share at once
	lastCame time.Time      // guarded by mu: when the last of them asked
}

// handle registers the handlers.
func (a *adder) handle() {
	a.adding = make(chan struct{}, 1)
	for method, auto := range map[call.Method]bool{call.Join: true, call.JoinLater: false} {
		a.calls.Handle(method, func(ctx context.Context, from ring.NodeID, body []byte) ([]byte, error) {
			return a.serve(ctx, from, method, auto, body)
		})
	}
}

// serve adds a node. A member passes the request on to the first voter that it reaches, so that
// nodes are added one after the other. A member that gets the request from another member adds the
// node itself, and so does one whose first voter cannot store a ring.
func (a *adder) serve(ctx context.Context, from ring.NodeID, method call.Method, auto bool, body []byte) ([]byte, error) {
	var meta gossip.Meta
	if err := meta.Decode(body); err != nil {
		return nil, err
	}
	m := memberOf(meta)
	r := a.ring.Load()
	if r == nil {
		return nil, errNotMember
	}
	if isIn(r, m.ID) {
		return r.Encode(), nil
	}
	if err := a.refuseNewcomer(r, m.ID); err != nil {
		return nil, err
	}
	if old := oldPlace(r, m); old != nil {
		if err := a.reclaimer.allows(old); err != nil {
			return nil, err
		}
		return r.Encode(), nil
	}
	if first := a.firstVoter(r); first != a.self && r.Member(from) == nil {
		out, err := a.calls.Ask(ctx, first, method, body)
		if text, refused := call.Refusal(err); refused {
			return nil, refusal(text)
		}
		if !call.IsAnswer(err) || !strings.Contains(err.Error(), errCannotStore.Error()) {
			return out, err
		}
	}
	if _, err := a.calls.AskAt(ctx, m.Name, m.RPC, call.Ring, nil); err != nil && !call.IsAnswer(err) {
		return nil, fmt.Errorf("node %s cannot be reached at %s, which is its cluster.rpc: %w", m.Name, m.RPC, err)
	}
	out, err := a.add(ctx, m, auto)
	if _, isOfDisk := errors.AsType[*fs.PathError](err); isOfDisk {
		err = fmt.Errorf("%w: %w", errCannotStore, err)
	}
	return out, err
}

// errCannotStore is the answer of a member whose disk fails a join. Other nodes match its text.
var errCannotStore = errors.New("the node cannot store the ring")

// errNotMember is the answer to a node that wants to join a node without a ring.
var errNotMember = errors.New("the node is in no ring itself")

// firstVoter returns the voter with the lowest id that this node reaches, or is.
func (a *adder) firstVoter(r *ring.Ring) ring.NodeID {
	for _, id := range r.Voters() {
		if id == a.self || a.calls.Connected(id) {
			return id
		}
	}
	return a.self
}

// add changes the ring to one that has m too. With auto the node gets its share of the partitions.
func (a *adder) add(ctx context.Context, m ring.Member, auto bool) ([]byte, error) {
	if auto {
		defer a.enqueue(&m)()
	}
	select {
	case a.adding <- struct{}{}:
		defer func() { <-a.adding }()
	case <-ctx.Done():
		return nil, fmt.Errorf("wait for another node's join: %w", ctx.Err())
	}
	if r := a.ring.Load(); isIn(r, m.ID) {
		return r.Encode(), nil
	}
	enter := a.addJoining
	if auto {
		a.gather(ctx)
		enter = a.addActive
	}
	r, err := enter(ctx, m)
	if e, ok := errors.AsType[*consensus.NoMajority](err); ok && e.Chosen && r != nil {
		err = nil // the node is added, and asks another member for the ring
	}
	if err != nil {
		return nil, err
	}
	return r.Encode(), nil
}

// addJoining adds m without a share.
func (a *adder) addJoining(ctx context.Context, m ring.Member) (*ring.Ring, error) {
	return a.change(ctx, func(r *ring.Ring) (*ring.Ring, error) { return refuse(ring.Join(r, m, false)) })
}

// enter makes the change that gives m and the waiting nodes their shares.
func (a *adder) enter(ctx context.Context, m ring.Member) (*ring.Ring, error) {
	if !a.o.Replica.HoldsData() {
		if r, err := a.addFrozen(ctx, m); !errors.Is(err, errHoldsData) {
			return r, err
		}
	}
	return a.change(ctx, func(r *ring.Ring) (*ring.Ring, error) {
		next, err := ring.Join(r, m, false)
		if err == nil {
			next, err = ring.JoinAll(r, a.withWaiting(r, m))
		}
		return refuse(next, err)
	})
}

// Nodes that start together ask within a short time. A change waits until no further one has come
// for gatherQuiet, and at most for gatherLongest.
const gatherQuiet, gatherLongest = 100 * time.Millisecond, time.Second

// gather waits for further nodes that the next change can add.
func (a *adder) gather(ctx context.Context) {
	for end := time.Now().Add(gatherLongest); time.Now().Before(end) && ctx.Err() == nil; {
		a.mu.Lock()
		left := gatherQuiet - time.Since(a.lastCame)
		a.mu.Unlock()
		if left <= 0 {
			return
		}
		time.Sleep(left)
	}
}

// isIn reports whether a node is a member that has not been removed.
func isIn(r *ring.Ring, id ring.NodeID) bool {
	m := r.Member(id)
	return m != nil && m.State != ring.Removed
}

// enqueue lets the change for another node add m too, until the returned function is called.
func (a *adder) enqueue(m *ring.Member) (dequeue func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.waiting, a.lastCame = append(a.waiting, m), time.Now()
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.waiting = slices.DeleteFunc(a.waiting, func(w *ring.Member) bool { return w == m })
	}
}

// withWaiting returns m and the waiting nodes, as far as r admits and lacks them. A node that is
// left out gets its refusal from its own call of add. One with the name of a former member is left out
// if the partitions follow the nodes, because it must not ride on the doubling for m.
func (a *adder) withWaiting(r *ring.Ring, m ring.Member) (members []ring.Member) {
	a.mu.Lock()
	nodes := append([]*ring.Member{&m}, a.waiting...)
	a.mu.Unlock()
	for _, n := range nodes {
		if n.ID != m.ID && r.Follows && r.HadMember(n.Name) {
			continue
		}
		if next, err := ring.Join(r, *n, false); err == nil && r.Member(n.ID) == nil {
			r, members = next, append(members, *n)
		}
	}
	return members
}

// addFrozen changes the ring while its members promise that they hold no data.
func (a *adder) addFrozen(ctx context.Context, m ring.Member) (*ring.Ring, error) {
	var proposed ring.Epoch // the ring whose successor may still be this change
	for {
		base := a.ring.Load()
		if base.Member(m.ID) != nil {
			return base, nil
		}
		if _, err := refuse(ring.Join(base, m, false)); err != nil {
			return nil, err // without a promise, which would stop writes for nothing
		}
		if err := a.freeze.awaitMembers(ctx, base); err != nil {
			return nil, err
		}
		useBy := time.Now().Add(freezeLongest / 2)
		err := a.freeze.ask(ctx, base, call.Freeze)
		var r *ring.Ring
		if err == nil {
			r, err = a.change(ctx, func(r *ring.Ring) (*ring.Ring, error) {
				if r.Member(m.ID) != nil {
					return r, nil
				}
				if quorum.EpochOf(r) != quorum.EpochOf(base) {
					return nil, errThawed
				}
				if time.Now().After(useBy) {
					return nil, errTooSlow
				}
				next, _, err := ring.Build(r, slices.Concat(r.Members, a.withWaiting(r, m)), ring.Options{})
				if err == nil {
					proposed = quorum.EpochOf(r)
				}
				return refuse(next, err)
			})
		}
		if err != nil && proposed != quorum.EpochOf(base) {
			// A change that was proposed and not decided may still be completed by any voter.
			// Members must not take writes before that is settled, so the promise is given back
			// only if nothing was proposed. A member that does not hear this ends its promise by
			// itself.
			_ = a.freeze.ask(context.WithoutCancel(ctx), base, call.Thaw)
		}
		if !errors.Is(err, errThawed) || errors.Is(err, errHoldsData) || ctx.Err() != nil {
			return r, err
		}
	}
}

// refuse marks what the ring says against a member as final.
func refuse(r *ring.Ring, err error) (*ring.Ring, error) {
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrRefused, err)
	}
	return r, nil
}
