package registry

import (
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

// Recovery brings registries up to date after a pause of the process. A change succeeds without a member that is silent
// for as long as a pause takes, so that member must not use its copy until it has asked a majority.
type Recovery struct {
	Registries []*Registry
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
		for _, r := range c.Registries {
			all.Go(r.recover)
		}
		all.Wait()
		finish()
	})
	if !hasBegun { // the node ends
		finish()
	}
	return hasBegun
}

// recover exchanges entries with a majority of the voters. Unlike Refresh it waits for no further member.
func (r *Registry) recover() {
	known := r.o.Ring()
	if known == nil {
		return
	}
	voters := known.Voters()
	others := slices.DeleteFunc(slices.Clone(voters), func(id ring.NodeID) bool { return id == r.o.Self })
	answered, ended := make(chan struct{}, len(others)), make(chan struct{})
	defer close(ended)
	for _, id := range others {
		r.o.Work.TryGo(func() {
			for _, err := r.send(id, 0, nil); err != nil; _, err = r.send(id, 0, nil) {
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
		case <-r.o.Work.Done():
			return
		}
	}
}
