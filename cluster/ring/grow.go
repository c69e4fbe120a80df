package ring

import (
	"errors"
	"fmt"
	"math"

	"kvstore/config/profile"
)

// The partitions of a ring with Follows follow its nodes. A strict transaction pays for each partition that it
// touches, and no doubling can be undone. So there is one partition while every node has all data, and otherwise
// there are as few as even shares need. A change that divides the data among more nodes is refused with Outgrown
// until there are that many. Its caller doubles, and tries again.

// ErrOutgrown matches every Outgrown.
var ErrOutgrown = errors.New("the partitions have to be doubled first")

// Outgrown is the error of a change that needs Q partitions.
type Outgrown struct{ Q int }

func (e Outgrown) Error() string { return fmt.Sprintf("%v, to %d", ErrOutgrown, e.Q) }

// Unwrap returns ErrOutgrown.
func (Outgrown) Unwrap() error { return ErrOutgrown }

// leastShare is the number of replicas that an average member needs. With fewer, one replica of a lost member
// would add more than a third to the load of the member that takes it.
const leastShare = 3

// Clients of a Redis Cluster spread their load by the masters, so each member gets shardsPerMember partitions to lead. The number
// is small, because only the writes of one partition share their messages. A small cluster has those for leastMasters.
const shardsPerMember, leastMasters = 2, 4

// hasShards reports whether q partitions give each member enough to lead.
func (r *Ring) hasShards(q int) bool {
	masters := 0
	for i := range r.Members {
		if r.Members[i].holds() {
			masters++
		}
	}
	return r.Profile != profile.RedisCluster || q >= shardsPerMember*max(masters, leastMasters)
}

// evenPartitions returns the least number of partitions, from q on, that gives the members of r even shares.
func (r *Ring) evenPartitions(q int) int {
	for q < MaxPartitions && (!r.isEvenWith(q) || !r.hasShards(q)) {
		q *= 2
	}
	return q
}

// isEvenWith reports whether q partitions give the members even shares. Rounding may add an eighth to a share, or
// an eighth of the average to a smaller one. So FewReplicas for each member always suffice, whatever the weights.
func (r *Ring) isEvenWith(q int) bool {
	if r.surplus() == 0 {
		return true
	}
	c := &claim{q: q, members: r.Members, perDC: len(r.PerDC) > 0}
	c.chooseNodes(r)
	c.limitGroups(r)
	average := float64(q*c.n) / float64(len(c.nodes))
	if average < leastShare || average >= FewReplicas {
		return average >= FewReplicas
	}
	c.computeShares()
	const slack = 1e-6 // shares are sums of floats
	for _, node := range c.nodes {
		if math.Ceil(node.share-slack)-node.share > max(node.share, average)/FewReplicas+slack {
			return false
		}
	}
	return true
}

// surplus returns by how many the members that may hold partitions outnumber the replicas. It is 0 if each of
// them gets all data.
func (r *Ring) surplus() (n int) {
	holders := make(map[string]int)
	for i := range r.Members {
		if m := &r.Members[i]; m.holds() && r.ReplicasIn(m.DC) > 0 {
			holders[m.DC]++
			n++
		}
	}
	if len(r.PerDC) == 0 {
		return max(n-r.N, 0)
	}
	for _, dc := range r.PerDC {
		n -= min(holders[dc.DC], dc.N)
	}
	return n
}

// checkGrowth returns Outgrown if next needs more partitions than r has. Only a greater surplus counts. A dead
// member must be removable while no doubling is possible, and a weight must not cost anything for good.
func (r *Ring) checkGrowth(next *Ring) error {
	if !r.Follows || next.surplus() <= r.surplus() {
		return nil
	}
	if q := next.evenPartitions(r.Q); q > r.Q {
		return Outgrown{q}
	}
	return nil
}

// CheckGrow returns why the doublings to q partitions cannot begin now, or nil.
func (r *Ring) CheckGrow(q int) error {
	if err := r.CheckDouble(); err != nil {
		return fmt.Errorf("even shares would need %d partitions: %w", q, err)
	}
	return nil
}

// Grown returns what the doublings to q partitions make of r, in its epoch. It serves to show a plan.
func Grown(r *Ring, q int) (*Ring, error) {
	if err := r.CheckGrow(q); err != nil {
		return nil, err
	}
	d := r.draft()
	for d.Epoch = r.Epoch; d.Q < q; {
		d.double()
	}
	return d.sealInOrder()
}
