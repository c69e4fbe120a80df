package vclock

import (
	"testing"

	"kvstore/cluster/vclock/hlc"
)

// hashUntil returns a hash that was written at the millisecond 10, with a field for each deadline.
func hashUntil(deadlines ...int64) *Object {
	dot := Dot{1, hlc.FromMillis(10)}
	var elements Elements
	for i, deadline := range deadlines {
		field := Object{Context: Context{Entries: []Dot{dot}}, Siblings: []Sibling{{Dot: dot, Kind: String, Deadline: deadline}}}
		elements = elements.Append([]byte{byte(TypeHash), byte(i)}, field.Append(nil))
	}
	o := &Object{Context: Context{Entries: []Dot{dot}}, Siblings: []Sibling{{Dot: dot, Kind: Edit, Value: []byte{byte(TypeHash)}}}}
	o.Collection = Collection{Used: true, Extended: true}
	o.Collection.SetElements(elements)
	return o
}

func TestAHashEndsWithItsLastField(t *testing.T) {
	for end, deadlines := range map[int64][]int64{0: {20, 0}, 30: {30, 20}, 90: {90, 20}} {
		var o Object
		b := hashUntil(deadlines...).Append(nil)
		_, _, peeked, err := PeekNewest(b)
		if err != nil || o.Decode(b) != nil || peeked != end || o.OwnDeadline(0) != 0 || o.Collection.Summary.Deadlines.First != 20 {
			t.Errorf("%v: ends at %d, %v; %+v", deadlines, peeked, err, o.Collection.Summary.Deadlines)
		}
		// A replica may have collected the hash at its horizon, before it began a new one. Others then drop theirs.
		var next Collection
		if next.Begin(hlc.FromMillis(50)); next.Supersedes(&o) != (end == 30) {
			t.Errorf("%v: superseded: %v", deadlines, next.Supersedes(&o))
		}
	}
}
