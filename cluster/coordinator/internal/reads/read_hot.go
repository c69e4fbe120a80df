package reads

import (
	"math/bits"

	"kvstore/cluster/quorum"
)

// rotation says which of several equally good replicas a read asks. Most reads have none, the zero
// rotation, and ask in the order of the preference list: the last replicas keep their memory for other
// keys.
type rotation uint64

// fixed marks the rotation of a node, which does not change from read to read.
const fixed rotation = 1 << 63

// rotate gives the read a rotation if its key is hot.
//
// Where any two reads meet, and every write, a read may ask other replicas than the one before. Elsewhere
// a read may return an older value than the one before, and would often do so if it asked another
// replica. There each node keeps to one replica, and different nodes to different ones. The caller holds
// mu.
func (o *readOp) rotate(place *quorum.Placement) {
	o.rotation = 0
	if o.next != nil || !o.c.node.IsHot(o.key.Token) {
		return
	}
	n := o.c.node.Metrics.SpreadReads.Add(1)
	if o.blocking && place.Overlap(o.levels.R, o.levels.R) {
		o.rotation = rotation(n) &^ fixed
		return
	}
	o.rotation = fixed | rotation(o.rank())
}

// rank is this node's number among the replicas of the read's partition or, if it is none, among the other
// members.
func (o *readOp) rank() int {
	if here := o.v.Local[o.partition]; here >= 0 {
		return int(here)
	}
	self, _ := o.v.Ring.Index(o.v.Self)
	rank := self
	for _, m := range o.v.Ring.ReplicaIndexes(o.partition) {
		if int(m) < self {
			rank--
		}
	}
	return rank
}

// pick returns one of the usable positions, -1 if there is none: a prompt one if there is any, and one in
// this node's data centre if there is any.
func (r rotation) pick(usable, prompt, local uint64) int {
	if prompt == 0 {
		prompt = usable
	}
	if near := prompt & local; near != 0 {
		prompt = near
	}
	n := uint64(bits.OnesCount64(prompt))
	if n == 0 {
		return -1
	}
	k := uint64(r&^fixed) % n
	if r&fixed == 0 {
		// The picks of one read must be independent, or two replicas would always be asked together.
		k = mix(uint64(r)*quorum.MaxNodes+n) % n
	}
	for ; k > 0; k-- {
		prompt &= prompt - 1
	}
	return bits.TrailingZeros64(prompt)
}

// mix is the finalizer of splitmix64 (Steele, Lea, Flood, 2014).
func mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
