package quorum

import (
	"fmt"
	"sync/atomic"
	"testing"

	"kvstore/cluster/ring"
)

func TestFallbacksWaitForARestoredReplica(t *testing.T) {
	var members []ring.Member
	for i := range 6 {
		members = append(members, ring.Member{ID: ring.NodeID(i + 1), Name: fmt.Sprint("n", i), DC: "dc", Rack: "r", Weight: 1, Incarnation: 7})
	}
	original, _, err := ring.Build(nil, members, ring.Options{ClusterID: 1, ClusterName: "c", Partitions: 16, N: 3})
	if err != nil {
		t.Fatal(err)
	}
	restored, err := ring.Restore(original, "c", "word")
	if err != nil {
		t.Fatal(err)
	}
	never, gone, up := []Reach{Down}, []Reach{Up, Down}, []Reach{Up}
	for _, c := range []struct {
		name     string
		ring     *ring.Ring
		replicas [3][]Reach // the history of each
		want     bool
	}{
		{"no restore", original, [3][]Reach{never, never, never}, true},
		{"none has started", restored, [3][]Reach{never, never, never}, false},
		{"one runs", restored, [3][]Reach{never, up, never}, true},
		{"the only one has stopped", restored, [3][]Reach{never, gone, never}, false},
		{"all have run", restored, [3][]Reach{gone, gone, gone}, true},
	} {
		v := NewView(nil, c.ring, c.ring.Fallbacks(0, nil)[0], new(atomic.Bool), NewPeer)
		for pos, history := range c.replicas {
			for _, reach := range history {
				v.PeerAt(0, pos).SetReach(reach)
			}
		}
		if got := v.AssignFallback(0, 0, new(Assignment), 0); got != c.want {
			t.Errorf("%s: a fallback serves: %v", c.name, got)
		}
	}
}
