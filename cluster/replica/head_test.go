package replica

import (
	"fmt"
	"testing"

	"kvstore/cluster/vclock"
	"kvstore/storage/key"
)

// Tables keep heads, and logs keep tallies, so their bytes must stay as they are.
func TestTheBytesOfHeadsAndTallies(t *testing.T) {
	stored := key.AppendUser(nil, 5<<slotShift, 2, []byte("k"))
	for _, c := range []struct {
		sibling     vclock.Sibling
		tags        Tags
		head, tally string // without type, dot and sum
	}{
		{vclock.Sibling{Kind: vclock.String, Value: []byte("v")}, 1 << 2, "08 1d00000000", "05223a02"},
		{vclock.Sibling{Kind: vclock.String, Value: make([]byte, 64), Deadline: 9}, 1<<2 | 1<<24, "00 6409000000", "0506c80102"},
		{vclock.Sibling{Kind: vclock.Tombstone}, 1<<2 | 1<<25, "09 1c00000000", "05828060383802"},
	} {
		c.sibling.Dot = vclock.Dot{Node: 1, Time: 7}
		o := vclock.Object{Siblings: []vclock.Sibling{c.sibling}, Context: vclock.Context{Entries: []vclock.Dot{c.sibling.Dot}}}
		record := o.Append(nil)
		head := Describer{}.AppendHead(nil, stored, record)
		got := fmt.Sprintf("%x %x %x %x", Describer{}.Tags(stored, record), head[:1], head[headFixed:], tallyOfNew(stored, record, 0))
		if want := fmt.Sprintf("%x %s %s", c.tags, c.head, c.tally); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		var h Head
		if !h.decode(stored, head) || h.Newest != c.sibling.Dot || h.Sum != Sum(stored, record) {
			t.Errorf("decoded: %+v", h)
		}
	}
}

// tallyOfNew returns the change of the counters by a new record with a sum.
func tallyOfNew(stored, record []byte, sum uint64) []byte {
	var h Head
	h.peek(stored, record)
	h.Sum = sum
	return new(Replica).appendTally(nil, stored, new(Head), &h)
}
