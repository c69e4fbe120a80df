package command

import (
	"encoding/binary"
	"slices"

	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
)

// opMarkPop is a step of the strict blocking pops of release 0.2.0, whose nodes send it during an upgrade. It replies
// with the one of the unsettled marks that a key has for a lane, or else gives the key a new mark.
// Args[0] is the lane and the unsettled marks, 8 bytes each.
var opMarkPop = &op.Op{Name: "elements-mark", Write: true, Run: func(c *op.Call) {
	if len(c.Args) != 1 || len(c.Args[0]) == 0 || len(c.Args[0])%8 != 0 {
		return
	}
	lane, seen := vclock.Incarnation(binary.BigEndian.Uint64(c.Args[0])), &c.Object.Context
	var last, mark collection.Mark
	for b := range slices.Chunk(c.Args[0][8:], 8) {
		c.ForceWrite()
		if last = collection.Mark(binary.BigEndian.Uint64(b)); last <= seen.Floor {
			return
		}
		if slices.Contains(seen.Entries, vclock.Dot{Node: lane, Time: last}) {
			mark = last
		}
	}
	if mark == 0 && c.Strict() && c.Type().IsCollection() {
		mark = c.Collection(c.Type()).Mark(lane, last)
	}
	c.Out = binary.BigEndian.AppendUint64(c.Out, uint64(mark))
}}
