package term

import (
	"slices"

	"kvstore/cluster/ring"
)

// list is the nodes that get the writes of a partition.
type list struct {
	replicas []ring.NodeID
	// While a copy moves, the replica paired and its partner are one position. Otherwise both are 0.
	paired, partner ring.NodeID
	switched        bool // paired has taken the place of partner
}

func listOf(r *ring.Ring, p ring.Partition) list {
	l := list{replicas: r.Replicas(p)}
	if pos, partner, ok := r.Partner(p); ok {
		t, _ := r.TransferOf(p)
		l.paired, l.partner, l.switched = l.replicas[pos], partner, t.Step == ring.Switched
	}
	return l
}

// equal ignores the order of the replicas.
func (l list) equal(m list) bool {
	return l.partner == m.partner && len(l.replicas) == len(m.replicas) &&
		l.count(func(id ring.NodeID) bool { return slices.Contains(m.replicas, id) }) == len(l.replicas)
}

// writers returns the replicas and the partner.
func (l list) writers() []ring.NodeID {
	if l.partner == 0 {
		return l.replicas
	}
	return append(slices.Clip(l.replicas), l.partner)
}

// predecessor returns the node that has just left the list, and still gets its writes; else 0.
func (l list) predecessor() ring.NodeID {
	if l.switched {
		return l.partner
	}
	return 0
}

func (l list) count(matches func(ring.NodeID) bool) (n int) {
	for _, id := range l.replicas {
		if matches(id) {
			n++
		}
	}
	return n
}

func (l list) majority() int { return len(l.replicas)/2 + 1 }

// witnesses returns how many other replicas it takes to meet every majority that had this one.
func (l list) witnesses() int { return len(l.replicas) - l.majority() + 1 }
