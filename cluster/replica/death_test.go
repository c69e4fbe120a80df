package replica

import (
	"testing"

	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// One data centre gives a counter its deadline, while the other adds to it. The increment has no deadline of its own.
func TestCounterWithTimerDiesWhole(t *testing.T) {
	var east, west, both vclock.Object
	rules, one := vclock.Rules{Sums: true, Distant: true}, vclock.Sibling{Kind: vclock.Counter, Delta: 1}
	_, _ = rules.Put(&east, vclock.Dot{Node: 1, Time: 1}, nil, one, false)
	_, _ = rules.Increment(&east, vclock.Dot{Node: 1, Time: 2}, 0, 5000, true)
	_, _ = rules.Put(&west, vclock.Dot{Node: 2, Time: 3}, nil, one, false)
	vclock.Merge(&both, &east, &west)
	if early, late := Dead(&both, hlc.FromMillis(4999)), Dead(&both, hlc.FromMillis(5000)); early || !late {
		t.Errorf("dead before its deadline: %v; at it: %v", early, late)
	}
}
