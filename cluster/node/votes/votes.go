// Package votes tells operators which replicas have no vote, and what strict keys wait for then.
//
// A replica that may have lost writes has no vote until it has compared its copy; see package term. It cannot do
// that while another replica is down. Enough nodes are up then, and yet strict requests fail at all of them. So a
// node without votes tells the other members, and each of them can name the cause.
//
// No reply depends on what a Census knows. One goroutine calls Tick, and any may call the other methods.
package votes

import (
	"context"
	"fmt"
	"maps"
	"math/bits"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/storage/plural"
)

const (
	// tellEvery is how often a node without votes says so, and heardFor how long the others believe it.
	tellEvery, heardFor = time.Second, 3 * time.Second
	// warnAfter is longer than nodes take to connect when they start together.
	warnAfter = 2 * time.Second
)

// Options configure a Census.
type Options struct {
	// View returns nil while the node has no ring.
	View func() *quorum.View
	// Abstaining returns the partitions that this node replicates without a vote.
	Abstaining func() []ring.Partition
	// Tell brings a message to Census.Serve of another node, and does not wait.
	Tell func(to ring.NodeID, body []byte)
	// Warn is called once when an obstacle has lasted for warnAfter.
	Warn func()
}

// set has a bit for each partition, beginning with the lowest bit of the first byte. It is also the message.
type set []byte

func setOf(ps []ring.Partition) (s set) {
	for _, p := range ps {
		for len(s) <= int(p/8) {
			s = append(s, 0)
		}
		s[p/8] |= 1 << (p % 8)
	}
	return s
}

func (s set) has(p ring.Partition) bool { return int(p/8) < len(s) && s[p/8]>>(p%8)&1 != 0 }

// report is what a node has last said.
type report struct {
	abstains set
	at       time.Time
}

// obstacle is the partitions that lack a majority of votes, and the text of Census.Obstacle.
type obstacle struct {
	blocked set
	isTotal bool // no partition is left
	why     string
}

// Census knows the missing votes of all members.
type Census struct {
	o        Options
	obstacle atomic.Pointer[obstacle] // as of the last Tick
	warnAt   time.Time                // only Tick uses it; zero unless an obstacle is still to be warned of

	mu    sync.Mutex
	heard map[ring.NodeID]report // guarded by mu
	told  report                 // guarded by mu
}

// New returns a census that has heard nothing.
func New(o Options) *Census {
	c := &Census{o: o, heard: make(map[ring.NodeID]report)}
	c.obstacle.Store(new(obstacle))
	return c
}

// Tick tells the other members of missing votes, and of the moment at which this node has all again.
func (c *Census) Tick(now time.Time) {
	v, own := c.o.View(), setOf(c.o.Abstaining())
	if v == nil {
		return
	}
	c.mu.Lock()
	due := len(c.told.abstains) > 0
	if len(own) > 0 {
		due = now.Sub(c.told.at) >= tellEvery
	}
	if due {
		c.told = report{own, now}
	}
	c.mu.Unlock()
	for _, p := range v.Peers {
		if due && p.Reach() >= quorum.Slow && p.ID != v.Self {
			c.o.Tell(p.ID, own)
		}
	}
	is := c.findObstacle()
	switch was := c.obstacle.Swap(&is); {
	case is.why == "":
	case was.why == "":
		c.warnAt = now.Add(warnAfter)
	case !c.warnAt.IsZero() && !now.Before(c.warnAt):
		c.warnAt = time.Time{}
		c.o.Warn()
	}
}

// Serve takes the message of another node.
func (c *Census) Serve(_ context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.heard[from] = report{slices.Clone(body[:min(len(body), ring.Slots/8)]), time.Now()}
	return nil, nil
}

// missing returns the missing votes of each member that has any.
func (c *Census) missing(v *quorum.View) map[ring.NodeID]set {
	sets := make(map[ring.NodeID]set)
	if own := setOf(c.o.Abstaining()); len(own) > 0 {
		sets[v.Self] = own
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, r := range c.heard {
		if len(r.abstains) > 0 && time.Since(r.at) < heardFor {
			sets[id] = r.abstains
		} else {
			delete(c.heard, id)
		}
	}
	return sets
}

// Abstaining returns in how many partitions each member has no vote. It leaves out members with all their votes.
func (c *Census) Abstaining() map[ring.NodeID]int {
	counts := make(map[ring.NodeID]int)
	if v := c.o.View(); v != nil {
		for id, s := range c.missing(v) {
			for _, b := range s {
				counts[id] += bits.OnesCount8(b)
			}
		}
	}
	return counts
}

// Obstacle says why strict keys cannot be served although most of their replicas are up, and what helps. It is ""
// if there are no such keys, or if they need only a comparison that can run now.
func (c *Census) Obstacle() string { return c.findObstacle().why }

func (c *Census) findObstacle() obstacle {
	v := c.o.View()
	if v == nil {
		return obstacle{}
	}
	sets := c.missing(v)
	var blocked []ring.Partition
	doubtful, absent := make(map[string]bool), make(map[string]bool)
	for p := ring.Partition(0); len(sets) > 0 && int(p) < v.Ring.Q; p++ {
		up, abstaining, down := classify(v, p, sets)
		if majority := v.Placements[p].N/2 + 1; len(down) > 0 && up >= majority && up-len(abstaining) < majority {
			blocked = append(blocked, p)
			addAll(doubtful, abstaining)
			addAll(absent, down)
		}
	}
	if blocked == nil {
		return obstacle{}
	}
	return obstacle{setOf(blocked), len(blocked) == v.Ring.Q, fmt.Sprintf("strict keys of %s lack a majority of votes: %s may have lost writes, and cannot compare with %s; "+
		"start %[3]s, or if that is impossible, go on with the remaining copies by kvstore cluster remove", plural.Of(len(blocked), "partition"), list(doubtful), list(absent))}
}

// BlocksAll reports whether Obstacle is about all partitions.
func (c *Census) BlocksAll() bool { return c.findObstacle().isTotal }

// LastObstacle is Obstacle as of the last Tick. It takes no lock.
func (c *Census) LastObstacle() string { return c.obstacle.Load().why }

// IsBlocked reports whether a partition was among those of LastObstacle. It takes no lock.
func (c *Census) IsBlocked(p ring.Partition) bool { return c.obstacle.Load().blocked.has(p) }

// classify counts the replicas of a partition that are up. It names those of them without a vote, and the others.
func classify(v *quorum.View, p ring.Partition, sets map[ring.NodeID]set) (up int, abstaining, down []string) {
	usable, _ := v.Reachable(p)
	for pos, id := range v.Ring.Replicas(p) {
		switch m := v.Ring.Member(id); {
		case m.State == ring.Removed:
		case usable>>uint(pos)&1 == 0:
			down = append(down, m.Name)
		case sets[id].has(p):
			up, abstaining = up+1, append(abstaining, m.Name)
		default:
			up++
		}
	}
	return up, abstaining, down
}

func addAll(to map[string]bool, names []string) {
	for _, name := range names {
		to[name] = true
	}
}

func list(names map[string]bool) string {
	return strings.Join(slices.Sorted(maps.Keys(names)), " and ")
}
