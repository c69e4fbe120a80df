package command

import (
	"encoding/binary"
	"slices"

	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
)

// Mark names one attempt to pop from a strict key. The key keeps the last mark of each lane, so a
// later attempt can find out whether one that timed out has taken effect. 0 is no mark.
type Mark = collection.Mark

// Mark returns the one of the unsettled marks that a key has for a lane. Otherwise it gives the key a
// new mark, or returns 0 if that is no strict collection. A lane has one transaction at a time. The
// error is ErrTimeout if too many other lanes have displaced the mark.
func (t *Tx) Mark(key []byte, lane uint64, unsettled []Mark) (Mark, error) {
	arg := binary.BigEndian.AppendUint64(nil, lane)
	for _, m := range unsettled {
		arg = binary.BigEndian.AppendUint64(arg, uint64(m))
	}
	reply, err := t.Do(nil, opMarkPop, t.session.DB, key, arg)
	switch {
	case err != nil:
		return 0, err
	case len(reply) != 8:
		return 0, op.ErrTimeout
	}
	return Mark(binary.BigEndian.Uint64(reply)), nil
}

// opMarkPop implements Tx.Mark. Args[0] is the lane and the unsettled marks, 8 bytes each.
var opMarkPop = &op.Op{Name: "elements-mark", Write: true, Run: func(c *op.Call) {
	if len(c.Args) != 1 || len(c.Args[0]) == 0 || len(c.Args[0])%8 != 0 {
		return
	}
	lane, seen := vclock.Incarnation(binary.BigEndian.Uint64(c.Args[0])), &c.Object.Context
	var last, mark Mark
	for b := range slices.Chunk(c.Args[0][8:], 8) {
		c.ForceWrite()
		if last = Mark(binary.BigEndian.Uint64(b)); last <= seen.Floor {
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
