package registry

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

const (
	// MaxBytes limits all names and values together, because each change rewrites one file with them.
	MaxBytes = 4 << 20
	// stragglerWait is how long a change waits for the other members once a majority has answered. A member
	// whose process stands still for so long notices that, and asks; see Recovery.
	stragglerWait = liveness.PauseAfter
	// changeWithin limits the wait for other changes, and the repetitions after conflicts.
	changeWithin = 2 * askWithin
)

// Edit computes new values by name from the current ones; "" means none. It may run several times.
type Edit = func(current func(name string) string) (map[string]string, error)

// Change changes values on all members. After op.ErrTimeout the change may still take effect.
// After any other error nothing has changed.
func (r *Registry) Change(ctx context.Context, edit Edit) error {
	ctx, cancel := context.WithTimeout(ctx, changeWithin)
	defer cancel()
	select {
	case r.changing <- struct{}{}:
		defer func() { <-r.changing }()
	case <-ctx.Done():
	}
	for ctx.Err() == nil {
		if again, err := r.attempt(edit); !again {
			return err
		}
	}
	return fmt.Errorf("%w: too many changes of %s at a time", op.ErrOverloaded, r.o.What)
}

// Assert gives a value to a name whose changes do not build on each other. It needs no other node; Run tells them.
func (r *Registry) Assert(name, value string) { r.AssertAll(map[string]string{name: value}) }

// AssertAll is Assert for several names.
func (r *Registry) AssertAll(values map[string]string) {
	own, changed := r.state.Load().entries, entries{}
	for name, value := range values {
		if own[name].value != value {
			changed[name] = r.successor(own[name], value)
		}
	}
	if len(changed) > 0 {
		r.merge(message{entries: changed})
	}
}

func (r *Registry) successor(old entry, value string) entry {
	return entry{version{max(time.Now().UnixNano(), old.time+1), r.o.Self}, old.version, value}
}

// attempt tries a change once. again reports a conflict with another change.
func (r *Registry) attempt(edit Edit) (again bool, err error) {
	known := r.o.Ring()
	if known == nil {
		return false, op.ErrNotReady
	}
	answered, err := r.gather(known)
	if err != nil {
		return false, err
	}
	changed, err := r.propose(edit)
	if err != nil || len(changed) == 0 {
		return false, err
	}
	answer, err := r.send(slices.Min(answered), conditional, changed)
	if err != nil {
		return false, fmt.Errorf("%w: %v", op.ErrTimeout, err)
	}
	if answer.flags&conflict != 0 {
		return true, nil
	}
	if stored := r.sendAll(known, changed); !stored.isMajority() {
		return false, fmt.Errorf("%w: only %d of %d nodes have the change on disk", op.ErrTimeout, len(stored.ids), stored.voters)
	}
	return false, nil
}

// Refresh gives this node every change that has succeeded. It needs a majority.
func (r *Registry) Refresh() error {
	known := r.o.Ring()
	if known == nil {
		return op.ErrNotReady
	}
	_, err := r.gather(known)
	return err
}

// gather is Refresh that returns the voters that have answered.
func (r *Registry) gather(known *ring.Ring) ([]ring.NodeID, error) {
	answered := r.sendAll(known, nil)
	if !answered.isMajority() {
		return nil, fmt.Errorf("%w: a change of %s needs a majority, and %d of %d nodes can store it",
			op.ErrNoQuorum, r.o.What, len(answered.ids), answered.voters)
	}
	return answered.ids, nil
}

// Spread gives every change that has succeeded to all members that answer. It comes before a member gets its vote,
// because a majority with the new voter may lack all nodes that have stored a change.
func (r *Registry) Spread(known *ring.Ring) error {
	_, err := r.gather(known)
	if all := r.state.Load().entries; err == nil && len(all) > 0 {
		r.sendAll(known, all)
	}
	return err
}

// propose returns the entries that edit makes of this node's. An unchanged value gets a new version
// too, so that the repetition of a change that timed out reaches a majority.
func (r *Registry) propose(edit Edit) (entries, error) {
	own := r.state.Load().entries
	values, err := edit(func(name string) string { return own[name].value })
	if err != nil {
		return nil, err
	}
	changed, replaced := entries{}, entries{}
	for name, value := range values {
		if old, known := own[name]; known || value != "" {
			changed[name], replaced[name] = r.successor(old, value), old
		}
	}
	if growth := changed.size() - replaced.size(); growth > 0 && own.size()+growth > MaxBytes {
		return nil, fmt.Errorf("all %s together would exceed %d bytes", r.o.What, MaxBytes)
	}
	return changed, nil
}

// votes has the voters whose copy is on disk, and the number of all voters.
type votes struct {
	ids    []ring.NodeID
	voters int
}

func (v votes) isMajority() bool { return 2*len(v.ids) > v.voters }

// sendAll sends entries to all members, also to those without a vote.
func (r *Registry) sendAll(known *ring.Ring, list entries) (saved votes) {
	_ = call.UntilEnough(r.o.Work.Context(), func(ctx context.Context) error { // the votes tell the outcome
		var hasLost atomic.Bool
		saved = r.collect(known, func(id ring.NodeID) (message, error) {
			answer, err := r.sendIn(ctx, id, 0, list)
			if errors.Is(err, call.ErrLost) {
				hasLost.Store(true)
			}
			return answer, err
		})
		if !saved.isMajority() && hasLost.Load() {
			return call.ErrLost
		}
		return nil
	})
	return saved
}

// collect asks all members, and waits for a majority and a little longer.
func (r *Registry) collect(known *ring.Ring, ask func(ring.NodeID) (message, error)) votes {
	members := slices.DeleteFunc(slices.Clone(known.Members), func(m ring.Member) bool { return m.State == ring.Removed })
	results := make(chan ring.NodeID, len(members)) // 0 for no vote
	for _, m := range members {
		started := r.o.Work.TryGo(func() {
			if answer, err := ask(m.ID); err != nil || answer.flags&unsaved != 0 || !m.IsVoter() {
				m.ID = 0
			}
			results <- m.ID
		})
		if !started {
			results <- 0
		}
	}
	saved := votes{voters: len(known.Voters())}
	var enough <-chan time.Time
	for range members {
		select {
		case id := <-results:
			if id != 0 {
				saved.ids = append(saved.ids, id)
			}
		case <-enough:
			return saved
		}
		if enough == nil && saved.isMajority() {
			enough = time.After(stragglerWait)
		}
	}
	return saved
}
