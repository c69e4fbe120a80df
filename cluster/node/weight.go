package node

import "kvstore/cluster/node/load"

// With cluster.auto_weight a node whose disk is low takes only a part of its share. It takes one
// step less after its disk was low for some time, and one step more once its disk would not be low
// with that.
//
// The steps are few and large, and the condition for a step up is far from that for a step down. So
// the ring does not change back and forth. What a node holds follows its share: after a step up it
// would have roomEnough, and it steps down at less than roomLow.
const (
	roomLow    = 0.2  // a disk with less is low
	roomEnough = 0.35 // what has to be free after a step up
	roomGap    = 0.1  // how much more the other nodes need, on average, to take something over
	// lowLooks and roomyLooks are how often in a row a node has to find its disk so, a minute
	// apart. Compaction takes room for a while, and partitions that have moved are dropped last.
	lowLooks, roomyLooks = 5, 30
	roundedOff           = 1e-9
)

// weightSteps are the parts of its share that a node takes; the last is the least.
func weightSteps() [4]float64 { return [...]float64{1, 0.75, 0.5, 0.25} }

// weigher decides which part of its share a node takes. It remembers for how long the disk has been
// low, or has had room.
type weigher struct {
	low, roomy int // looks in a row
}

// look returns the part that the node is to take; part is the one that it takes now. rests is false
// while partitions move. Then the weigher decides nothing and begins again, because the disks are
// not what they will be.
func (w *weigher) look(own load.Room, others []load.Room, part float64, rests bool) float64 {
	if !rests {
		*w = weigher{}
		return part
	}
	steps, at := weightSteps(), 0
	for at < len(steps)-1 && part < steps[at]*(1-roundedOff) { // part was computed from a rounded weight
		at++
	}
	switch {
	case own.Part() < roomLow:
		w.low, w.roomy = w.low+1, 0
		if w.low >= lowLooks && at < len(steps)-1 && roomElsewhere(others) >= own.Part()+roomGap {
			w.low = 0
			return steps[at+1]
		}
	case at > 0 && roomAfter(own, part, steps[at-1]) >= roomEnough:
		w.low, w.roomy = 0, w.roomy+1
		if w.roomy >= roomyLooks {
			w.roomy = 0
			return steps[at-1]
		}
	default:
		*w = weigher{}
	}
	return part
}

// roomElsewhere returns which part of what other nodes can hold is free, 0 if there are none.
func roomElsewhere(others []load.Room) float64 {
	if len(others) == 0 {
		return 0
	}
	var sum load.Room
	for _, o := range others {
		sum.Free, sum.Stored = sum.Free+o.Free, sum.Stored+o.Stored
	}
	return sum.Part()
}

// roomAfter returns which part would be free if a node took another part of its share.
func roomAfter(r load.Room, part, next float64) float64 {
	grows := int64(float64(r.Stored) * (next/part - 1))
	return load.Room{Free: r.Free - grows, Stored: r.Stored + grows}.Part()
}
