package registry

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/internal/work"
	"kvstore/cluster/ring"
)

const (
	// recoverWithin bounds a recovery. It covers new connections, if the other members have closed the old ones. A
	// node without a majority then goes by what it knows.
	recoverWithin = time.Second
	// recoverAgain is the time between the attempts of a recovery.
	recoverAgain = 10 * time.Millisecond
)

// Source is a registry, or other state that each member copies.
type Source interface {
	// Fetch takes what a member has beyond this node's copy.
	Fetch(ctx context.Context, id ring.NodeID) error
}

// Fetch implements Source.
func (r *Registry) Fetch(ctx context.Context, id ring.NodeID) error {
	_, err := r.sendIn(ctx, id, 0, nil)
	return err
}

// Recovery brings registries up to date after a pause of the process. A change succeeds without a member that is silent
// for as long as a pause takes, so that member must not use its copy until it has asked a majority.
type Recovery struct {
	Self    ring.NodeID
	Ring    func() *ring.Ring
	Sources []Source
	// Pauses returns how often the process has paused.
	Pauses func() uint64
	Work   *work.Group

	recovered atomic.Uint64 // the pauses after which the registries were brought up to date
	isRunning atomic.Bool
}

// IsDue reports whether the registries may lack a change that has succeeded during a pause. It then begins a
// recovery, and the caller asks again. It does not block.
func (c *Recovery) IsDue() bool {
	pauses := c.Pauses()
	if pauses == c.recovered.Load() {
		return false
	}
	if !c.isRunning.CompareAndSwap(false, true) {
		return true
	}
	finish := func() {
		c.recovered.Store(pauses)
		c.isRunning.Store(false)
	}
	hasBegun := c.Work.TryGo(func() {
		var all sync.WaitGroup
		for _, s := range c.Sources {
			all.Go(func() { c.recover(s) })
		}
		all.Wait()
		finish()
	})
	if !hasBegun { // the node ends
		finish()
	}
	return hasBegun
}

// recover fetches from a majority of the voters. Unlike Registry.Refresh it waits for no further member.
func (c *Recovery) recover(s Source) {
	known := c.Ring()
	if known == nil {
		return
	}
	voters := known.Voters()
	others := slices.DeleteFunc(slices.Clone(voters), func(id ring.NodeID) bool { return id == c.Self })
	answered, ended := make(chan struct{}, len(others)), make(chan struct{})
	defer close(ended)
	for _, id := range others {
		c.Work.TryGo(func() {
			for s.Fetch(c.Work.Context(), id) != nil {
				select {
				case <-time.After(recoverAgain):
				case <-ended:
					return
				}
			}
			answered <- struct{}{}
		})
	}
	late := time.After(recoverWithin)
	for heard := len(voters) - len(others); 2*heard <= len(voters); heard++ {
		select {
		case <-answered:
		case <-late:
			return
		case <-c.Work.Done():
			return
		}
	}
}
