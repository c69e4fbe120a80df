package quorum

import (
	"math/bits"

	"kvstore/cluster/ring"
)

// MaxPositions bounds a replica set; see ring.MaxReplicas.
const MaxPositions = ring.MaxReplicas

// Placement is what a tally needs to know of a replica set.
type Placement struct {
	N       int    // number of replicas
	Local   uint64 // replicas in the coordinator's data centre
	NumDCs  int
	Pair    Pair   // the replica with a partner, which gets all writes, too
	Ordered uint64 // see orderedPositions
	Filling uint64 // replicas that are being filled: they take writes, and answer no reads
	Apart   uint64 // writers that requests at local levels do without; see Scope
	// DCs has the replicas in each data centre. It is last, so that the rest fits a cache line.
	DCs [MaxGroups]uint64
}

// All returns the set of all replicas.
func (p *Placement) All() uint64 { return 1<<uint(p.N) - 1 }

// Writers returns the set of all nodes that get writes: the replicas and the partner.
func (p *Placement) Writers() uint64 { return p.All() | p.Pair.partner }

// writerCount returns the number of writers.
func (p *Placement) writerCount() int {
	if p.Pair.partner != 0 {
		return p.N + 1
	}
	return p.N
}

// SmallestDC returns the number of replicas in the data centre that has the fewest.
func (p *Placement) SmallestDC() int {
	least := p.N
	for _, dc := range p.DCs[:p.NumDCs] {
		least = min(least, bits.OnesCount64(dc))
	}
	return least
}

// HasTwoNearby reports whether there are just two replicas, both in one data centre.
func (p *Placement) HasTwoNearby() bool { return p.N == 2 && p.NumDCs == 1 }

// orderedPositions returns the replicas to which the first one sends its writes directly. Objects that
// pass a relay keep no order with Sync.
func (p *Placement) orderedPositions() (positions uint64) {
	for _, dc := range p.DCs[:p.NumDCs] {
		if dc&1 != 0 || bits.OnesCount64(dc) == 1 {
			positions |= dc
		}
	}
	return positions
}

// First returns the first position of prompt, or of usable if prompt is empty; -1 if both are.
func First(usable, prompt uint64) int {
	if prompt != 0 {
		return bits.TrailingZeros64(prompt)
	}
	if usable != 0 {
		return bits.TrailingZeros64(usable)
	}
	return -1
}

// NodeList is a short list of nodes that needs no memory of its own.
type NodeList struct {
	ids [MaxPositions + 1]ring.NodeID
	n   int
}

// Add appends a node. The list has room for the writers of a partition.
func (l *NodeList) Add(id ring.NodeID) { l.ids[l.n] = id; l.n++ }

// All returns the nodes in the order of Add.
func (l *NodeList) All() []ring.NodeID { return l.ids[:l.n] }
