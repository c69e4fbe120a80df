package daemon

import (
	"maps"
	"slices"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/server/console"
)

// quorumCount returns the count for the default levels of the node. members are those of the ring, in its order.
func (w watched) quorumCount(r *ring.Ring, members []console.Member) *quorumCount {
	_, levels := w.node.Requests.Replication()
	c := &quorumCount{ring: r, levels: levels, home: w.node.Self().DC, up: map[ring.NodeID]bool{}}
	for _, n := range w.node.Nodes() {
		if i, isMember := r.Index(n.ID); isMember {
			c.up[n.ID] = n.Connected && (n.State == "alive" || members[i].Illness != "") // a degraded node is suspect, and still answers
		}
	}
	return c
}

// quorums returns console.View.Quorums. It may remove the members without votes from c.
func (w watched) quorums(c *quorumCount) console.Quorums {
	reached, abstaining := c.quorums(), w.node.Votes.Abstaining()
	if c.levels.Mode != op.Strict || len(abstaining) == 0 {
		return reached
	}
	maps.DeleteFunc(c.up, func(id ring.NodeID, _ bool) bool { return abstaining[id] > 0 })
	voting := c.quorums()
	if w.node.MissingVotes() == "" { // the replicas can compare their copies, so no request fails for the votes
		voting.Lost, voting.Tight = reached.Lost, voting.Lost+voting.Tight-reached.Lost
	}
	return voting
}

// quorumCount compares the members that are up with what requests need.
type quorumCount struct {
	ring   *ring.Ring
	levels op.Levels
	home   string // the data centre of the requests
	up     map[ring.NodeID]bool
}

// demand is a number of answers that a request needs from a data centre. The empty name stands for all.
type demand struct {
	dc      string
	answers int
}

func (c *quorumCount) quorums() (q console.Quorums) {
	neededBy := map[ring.NodeID]int{} // partitions that would lose their quorum with the member
	for p := range ring.Partition(c.ring.Q) {
		needed, hasQuorum := c.needed(p)
		if !hasQuorum {
			q.Lost++
		} else if len(needed) > 0 {
			q.Tight++
		}
		for _, id := range needed {
			neededBy[id]++
		}
	}
	q.HangsOnOne = slices.Contains(slices.Collect(maps.Values(neededBy)), c.ring.Q-q.Lost)
	return q
}

// sloppyCopies returns console.View.SloppyCopies.
func (c *quorumCount) sloppyCopies() (copies int) {
	if c.levels.Mode == op.Strict {
		return 0
	}
	writes := *c
	writes.levels.R = c.levels.W
	for _, d := range writes.demands(c.ring.Replicas(0)) {
		copies = max(copies, d.answers)
	}
	return copies
}

// needed returns the members that the quorum of a partition cannot do without, if there is a quorum.
func (c *quorumCount) needed(p ring.Partition) (needed []ring.NodeID, hasQuorum bool) {
	replicas := c.ring.Replicas(p)
	for _, d := range c.demands(replicas) {
		up := c.upAmong(replicas, d.dc)
		if len(up) <= d.answers && c.levels.Mode == op.Sloppy && c.countIn(replicas, d.dc) >= d.answers {
			up = append(up, c.upAmong(c.ring.Fallbacks(p, nil), d.dc)...)
		}
		if len(up) < d.answers {
			return nil, false
		}
		if len(up) == d.answers {
			needed = append(needed, up...)
		}
	}
	slices.Sort(needed)
	return slices.Compact(needed), true
}

// demands returns what reads and writes need of a partition with some replicas.
func (c *quorumCount) demands(replicas []ring.NodeID) (all []demand) {
	if c.levels.Mode == op.Strict {
		all = append(all, demand{answers: op.Quorum.Count(len(replicas), 0)})
	}
	for _, level := range []op.Level{c.levels.R, c.levels.W} {
		switch {
		case level.IsNearby():
			all = append(all, demand{c.home, level.Count(len(replicas), c.countIn(replicas, c.home))})
		case level == op.EachQuorum:
			for _, id := range replicas {
				dc := c.ring.Member(id).DC
				all = append(all, demand{dc, op.Quorum.Count(c.countIn(replicas, dc), 0)})
			}
		default:
			all = append(all, demand{answers: level.Count(len(replicas), 0)})
		}
	}
	return slices.Compact(all)
}

func (c *quorumCount) isIn(id ring.NodeID, dc string) bool {
	return dc == "" || c.ring.Member(id).DC == dc
}

func (c *quorumCount) countIn(members []ring.NodeID, dc string) (count int) {
	for _, id := range members {
		if c.isIn(id, dc) {
			count++
		}
	}
	return count
}

func (c *quorumCount) upAmong(members []ring.NodeID, dc string) []ring.NodeID {
	return slices.DeleteFunc(slices.Clone(members), func(id ring.NodeID) bool { return !c.up[id] || !c.isIn(id, dc) })
}
