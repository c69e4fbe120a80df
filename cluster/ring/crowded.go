package ring

// Crowded returns the rack whose loss would needlessly cost the most partitions their quorum, and their number. A
// plan would spread these replicas over more racks. The number is 0 if there is no such rack. With PerDC, the quorum
// is that of the rack's data centre.
//
// Plans never crowd a rack. It happens when members announce other racks than they had, as after a restore.
func (r *Ring) Crowded() (rack string, partitions int) {
	c := &claim{members: r.Members, perDC: len(r.PerDC) > 0}
	c.chooseNodes(r)
	c.limitGroups(r)
	rackOf := make(map[uint16]int, len(c.nodes))
	for _, node := range c.nodes {
		rackOf[uint16(node.member)] = node.rack
	}
	crowded, held := make([]int, len(c.racks)), make([]int, len(c.racks))
	for p := range Partition(r.Q) {
		clear(held)
		for _, m := range r.ReplicaIndexes(p) {
			if at, holds := rackOf[m]; holds {
				if held[at]++; held[at] == c.fatal(at) && held[at] > c.racks[at].limit {
					crowded[at]++
				}
			}
		}
	}
	for at, count := range crowded {
		if count > partitions {
			rack, partitions = c.racks[at].name, count
		}
	}
	return rack, partitions
}

// fatal returns the least number of a partition's replicas in a rack without which the others are no majority.
func (c *claim) fatal(rack int) int {
	n := c.n
	if c.perDC {
		n = c.dcs[c.racks[rack].parent].limit
	}
	return max((n+1)/2, 2) // one replica cannot be spread
}
