package node

import (
	"testing"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// WriteQuorum is how many replicas have an acknowledged write at the least.
func TestWriteQuorum(t *testing.T) {
	one := &ring.Ring{Members: []ring.Member{{DC: "east"}, {DC: "east"}, {DC: "east"}}}
	two := &ring.Ring{Members: []ring.Member{{DC: "east"}, {DC: "west"}, {DC: "east"}, {DC: "west"}}}
	few := &ring.Ring{Members: []ring.Member{{DC: "east", Weight: 1}, {DC: "east", Weight: 1}, {DC: "east", Weight: 1}, {DC: "east", Weight: 1}, {DC: "west", Weight: 1}}}
	uneven := &ring.Ring{Members: two.Members, PerDC: []ring.DCReplicas{{DC: "east", N: 5}, {DC: "west", N: 1}}}
	for _, c := range []struct {
		name     string
		ring     *ring.Ring
		w        op.Level
		replicas int
		want     int
	}{
		{"quorum", two, op.Quorum, 6, 4},
		{"each", two, op.EachQuorum, 6, 4},
		{"one data centre", one, op.LocalQuorum, 3, 2},
		{"no ring", nil, op.LocalQuorum, 3, 2},
		{"one of two data centres", two, op.LocalQuorum, 6, 2},
		{"anybody there", two, op.LocalOne, 6, 1},
		{"the smaller of two", uneven, op.LocalQuorum, 6, 1},
		{"one has a node only, and so one replica", few, op.LocalQuorum, 5, 1},
		{"fewer replicas than data centres", two, op.LocalQuorum, 1, 1},
	} {
		if got := writeQuorum(c.ring, c.w, c.replicas); got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
}
