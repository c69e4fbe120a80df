package votes

import (
	"fmt"
	"maps"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
)

// world is three nodes with sixteen partitions. They share what they know of peers.
type world struct {
	nodes      map[ring.NodeID]*Census
	peers      map[ring.NodeID]*quorum.Peer
	abstaining map[ring.NodeID][]ring.Partition
	messages   int
	warnings   int
}

func newWorld(t *testing.T) *world {
	w := &world{nodes: map[ring.NodeID]*Census{}, peers: map[ring.NodeID]*quorum.Peer{}, abstaining: map[ring.NodeID][]ring.Partition{}}
	var members []ring.Member
	for id := ring.NodeID(1); id <= 3; id++ {
		members = append(members, ring.Member{ID: id, Name: fmt.Sprint("n", int(id)), Weight: 1})
		w.peers[id] = quorum.NewPeer(id)
		w.peers[id].SetReach(quorum.Up)
	}
	r, _, err := ring.Build(nil, members, ring.Options{Partitions: 16, N: 3})
	if err != nil {
		t.Fatal(err)
	}
	for self := range w.peers {
		v := quorum.NewView(nil, r, self, new(atomic.Bool), func(id ring.NodeID) *quorum.Peer { return w.peers[id] })
		w.nodes[self] = New(Options{
			View:       func() *quorum.View { return v },
			Abstaining: func() []ring.Partition { return w.abstaining[self] },
			Warn:       func() { w.warnings++ },
			Tell: func(to ring.NodeID, body []byte) {
				w.messages++
				_, _ = w.nodes[to].Serve(t.Context(), self, body)
			},
		})
	}
	return w
}

func (w *world) tick() {
	for id := ring.NodeID(1); id <= 3; id++ {
		w.nodes[id].Tick(time.Now())
	}
}

func TestAllNodesNameTheMissingVoteAndTheWayOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		expect := func(when, want string) {
			t.Helper()
			w.tick()
			for id := ring.NodeID(1); id <= 2; id++ {
				if got := w.nodes[id].LastObstacle(); !strings.Contains(got, want) || want == "" && got != "" {
					t.Errorf("%s, at node %d: %q, want %q", when, id, got, want)
				}
			}
		}
		w.abstaining[1] = []ring.Partition{0, 9}
		expect("all are up", "")
		w.peers[3].SetReach(quorum.Down)
		expect("the third is down", "2 partitions lack a majority of votes: n1 may have lost writes, and cannot compare with n3; start n3")
		for _, want := range []int{0, 2, 2} {
			if w.tick(); w.warnings != want {
				t.Errorf("%d warnings, want %d", w.warnings, want)
			}
			time.Sleep(warnAfter)
		}
		w.abstaining[1] = nil
		expect("the first has compared", "")
	})
}

func TestNodesTalkOnlyOfMissingVotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		expect := func(when string, messages int, want map[ring.NodeID]int) {
			t.Helper()
			if got := w.nodes[2].Abstaining(); w.messages != messages || !maps.Equal(got, want) {
				t.Errorf("%s: %d messages and %v, want %d and %v", when, w.messages, got, messages, want)
			}
		}
		w.tick()
		expect("all vote", 0, nil)
		w.abstaining[1] = []ring.Partition{3, 4, 15}
		w.tick()
		w.tick()
		expect("one abstains", 2, map[ring.NodeID]int{1: 3})
		time.Sleep(heardFor)
		expect("it is silent", 2, nil)
		w.tick()
		expect("it speaks again", 4, map[ring.NodeID]int{1: 3})
		w.abstaining[1] = nil
		w.tick()
		w.tick()
		expect("it votes", 6, nil)
	})
}
