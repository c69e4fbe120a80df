package gossip_test

import (
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/gossip"
	"kvstore/cluster/gossip/gossiptest"
	"kvstore/tests/need"
)

func delayOfLAN() time.Duration { return 200*time.Microsecond + rand.N(time.Millisecond) }

// many starts nodes at different times, and waits until gossip rests.
func many(t *testing.T, network *gossiptest.Network, count int) (nodes []node) {
	t.Helper()
	network.SetFate(func(string, string) (time.Duration, bool) { return delayOfLAN(), false })
	for i := 1; i <= count; i++ {
		nodes = append(nodes, startNode(t, network, i, func(o *gossip.Options) { o.Seeds = []string{addrOf(1)} }))
		time.Sleep(rand.N(400 * time.Millisecond))
	}
	time.Sleep(15 * time.Second)
	return nodes
}

// A node that is unreachable until its suspicion has spread still hears of it, and all nodes hear
// its refutation. Memberlist loses a few; see TestShortOutage.
func TestRefutations(t *testing.T) {
	need.Long(t)
	synctest.Test(t, func(t *testing.T) {
		network := newNetwork(t)
		nodes := many(t, network, 20)
		events := func() (sum int) {
			for _, n := range nodes {
				told, _ := n.heard(3)
				sum += told
			}
			return sum
		}
		var cut atomic.Bool
		network.SetFate(func(from, to string) (time.Duration, bool) {
			return delayOfLAN(), cut.Load() && (from == addrOf(3) || to == addrOf(3))
		})
		const outages = 15
		deaths := 0
		for range outages {
			before := events()
			cut.Store(true)
			time.Sleep(900 * time.Millisecond)
			cut.Store(false)
			if time.Sleep(4*time.Second + rand.N(time.Second)); events() != before {
				deaths++
				time.Sleep(12 * time.Second) // they ask it to join again
			}
		}
		if deaths > 3 {
			t.Errorf("%d of %d outages were reported as deaths", deaths, outages)
		}
	})
}

// A node that has missed a ring hears of it by its next probes, and no node sends more than before.
func TestProbesCarryTheEpoch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newNetwork(t)
		nodes := many(t, network, 10)
		var packets atomic.Int64
		network.SetFate(func(string, string) (time.Duration, bool) {
			packets.Add(1)
			return delayOfLAN(), false
		})
		time.Sleep(2 * time.Second)
		idle := packets.Swap(0)
		for _, n := range nodes[1:] {
			if err := n.SetEpoch(7, 77); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * time.Second)
		if sent := packets.Load(); sent > idle*5/4 {
			t.Errorf("%d packets after a new ring, and %d before it", sent, idle)
		}
		for _, n := range nodes[1:] {
			if _, m := nodes[0].heard(n.Self().NodeID); m.Epoch == 7 && m.RingHash == 77 {
				return
			}
		}
		t.Error("the first node has not heard of the ring")
	})
}
