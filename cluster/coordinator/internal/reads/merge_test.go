package reads

import (
	"testing"

	"kvstore/cluster/vclock"
)

// Two writes of one node reach a replica in the wrong order. The replica holds a deletion that was
// acknowledged before both, and has a later timestamp than both. So neither write is the value of
// the key there, and neither may be acknowledged. Found by seed 202 of the simulator.
func TestHasUnseenSibling(t *testing.T) {
	a1, a2 := vclock.Dot{Node: 1, Time: 10}, vclock.Dot{Node: 1, Time: 11}
	other := vclock.Dot{Node: 2, Time: 20}
	object := func(siblings ...vclock.Dot) *vclock.Object {
		var o vclock.Object
		for _, d := range siblings {
			o.Siblings = append(o.Siblings, vclock.Sibling{Dot: d, Kind: vclock.String})
			o.Context.Add(d)
		}
		return &o
	}
	for _, c := range []struct {
		name string
		held *vclock.Object
		want bool
	}{
		{"the same", object(a1), false},
		{"beside the write", object(a1, other), true},
		{"replaced by the node's next write", object(a2), false},
		{"beside a later increment of the node", object(a1, a2), false},
		{"replaced, and something unseen beside it", object(a2, other), true},
		{"replaced by the only sibling", object(other), false},
	} {
		if got := hasUnseenSibling(c.held, object(a1)); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}
