package gossip_test

import (
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"kvstore/cluster/gossip"
	"kvstore/cluster/gossip/gossiptest"
	"kvstore/cluster/ring"
)

const manyNodes = 12

// dialCounter counts the streams that nodes try to open.
type dialCounter struct {
	memberlist.Transport
	dials *atomic.Int64
}

func (c dialCounter) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	c.dials.Add(1)
	return c.Transport.DialTimeout(addr, timeout)
}

// startAllAsSeeds starts manyNodes, and returns them with their addresses.
func startAllAsSeeds(t *testing.T, network *gossiptest.Network, dials *atomic.Int64) (nodes []node, seeds []string) {
	for i := range manyNodes {
		seeds = append(seeds, addrOf(i+1))
	}
	for i, addr := range seeds {
		transport, err := network.NewTransport(addr)
		if err != nil {
			t.Fatal(err)
		}
		nodes = append(nodes, startNode(t, network, i+1, func(o *gossip.Options) {
			o.Seeds, o.Transport = seeds, dialCounter{transport, dials}
			o.Complete = func(alive []ring.NodeID) bool { return len(alive) == manyNodes-1 }
		}))
	}
	time.Sleep(10 * time.Second)
	return nodes, seeds
}

func TestFewNodesSearchForADeadOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var dials atomic.Int64
		nodes, _ := startAllAsSeeds(t, newNetwork(t), &dials)
		nodes[0].stop(t)
		time.Sleep(15 * time.Second)
		dials.Store(0)
		const rounds = 6
		time.Sleep(rounds * 5 * time.Second)
		if got := dials.Load() / rounds; got > 4*manyNodes {
			t.Errorf("%d nodes open %d streams in a round", manyNodes, got)
		}
	})
}

func TestHalvesMeetAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newNetwork(t)
		nodes, seeds := startAllAsSeeds(t, network, new(atomic.Int64))
		half := seeds[:manyNodes/2]
		network.SetFate(func(from, to string) (time.Duration, bool) {
			return 0, slices.Contains(half, from) != slices.Contains(half, to)
		})
		time.Sleep(2 * time.Minute) // longer than memberlist sends gossip to dead nodes
		if nodes[0].of(manyNodes) != "dead" {
			t.Fatal("the partition went unnoticed")
		}
		network.SetFate(func(string, string) (time.Duration, bool) { return time.Millisecond, false })
		time.Sleep(time.Minute)
		for i, n := range nodes {
			for j := range nodes {
				if state := n.of(ring.NodeID(j + 1)); j != i && state != "alive" {
					t.Errorf("node %d believes node %d is %s", i+1, j+1, state)
				}
			}
		}
	})
}
