package gossip_test

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/gossip"
	"kvstore/cluster/ring"
)

// names is a resolver whose answers change.
type names struct {
	mu    sync.Mutex
	known map[string][]int // node numbers by name
	asked int
}

func (n *names) set(name string, nodes ...int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.known[name] = nodes
}

func (n *names) lookup(_ context.Context, host string) (ips []netip.Addr, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.asked++
	for _, i := range n.known[host] {
		ips = append(ips, netip.AddrFrom4([4]byte{10, 0, 0, byte(i)}))
	}
	if len(ips) == 0 {
		return nil, errors.New("no such host")
	}
	return ips, nil
}

// Nodes behind one name find each other, although the name has no address at first, and then only
// that of the asking node. Every node asks again until it is not alone.
func TestSeedName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newNetwork(t)
		var nodes []node
		var own []*names
		for i := 1; i <= 3; i++ {
			n := &names{known: make(map[string][]int)}
			own = append(own, n)
			nodes = append(nodes, startNode(t, network, i, func(o *gossip.Options) {
				o.Seeds, o.Lookup = []string{"kv.internal:7946"}, n.lookup
			}))
		}
		time.Sleep(2 * time.Second)
		for i, n := range own {
			n.set("kv.internal", i+1)
		}
		time.Sleep(time.Minute)
		for i, n := range nodes {
			if n.Obstacle() == "" || len(n.Members.Members()) != 1 {
				t.Errorf("node %d takes itself for others", i+1)
			}
		}
		own[1].set("kv.internal", 1, 2, 3) // the others need not resolve the new addresses
		time.Sleep(2 * time.Second)
		for i, n := range nodes {
			for j := range nodes {
				if j != i && n.of(ring.NodeID(j+1)) != "alive" {
					t.Errorf("node %d does not know node %d", i+1, j+1)
				}
			}
			if n.Obstacle() != "" {
				t.Errorf("node %d is in, and says: %s", i+1, n.Obstacle())
			}
		}
		own[0].mu.Lock()
		asked := own[0].asked
		own[0].mu.Unlock()
		time.Sleep(time.Minute)
		if own[0].asked != asked {
			t.Error("the name is resolved although no node is missing")
		}
	})
}

// Two pairs of nodes merge, because each pair misses members.
func TestMergePairs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newNetwork(t)
		dns := &names{known: make(map[string][]int)}
		dns.set("kv.internal", 4)
		var nodes []node
		for i := 1; i <= 4; i++ {
			nodes = append(nodes, startNode(t, network, i, func(o *gossip.Options) {
				o.Seeds, o.Lookup = []string{"kv.internal:7946", addrOf((i - 1) ^ 1 + 1)}, dns.lookup
				if i < 3 { // for these nodes the name does not resolve yet
					o.Lookup = func(ctx context.Context, _ string) ([]netip.Addr, error) { return dns.lookup(ctx, "later") }
				}
				o.Complete = func(alive []ring.NodeID) bool { return len(alive) == 3 }
			}))
		}
		time.Sleep(20 * time.Second)
		if nodes[0].of(2) != "alive" || nodes[2].of(4) != "alive" || slices.Contains([]string{nodes[0].of(3), nodes[1].of(4)}, "alive") {
			t.Fatal("they are no pairs")
		}
		dns.set("later", 3)
		time.Sleep(7 * time.Second)
		for i, n := range nodes {
			for j := range nodes {
				if j != i && n.of(ring.NodeID(j+1)) != "alive" {
					t.Errorf("node %d does not know node %d", i+1, j+1)
				}
			}
		}
	})
}

// A member is killed and restarts at another address. It is reported at once, and only once. Gossip
// uses the new address after it has detected the death of the old one.
func TestMoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newNetwork(t)
		network.SetFate(func(string, string) (time.Duration, bool) { return time.Millisecond, false })
		nodes := three(t, network, nil)
		nodes[2].stop(t)
		returned := startNode(t, network, 4, func(o *gossip.Options) {
			o.Self.NodeID, o.Self.Name, o.Seeds = 3, "n3", []string{addrOf(1)}
		})
		time.Sleep(100 * time.Millisecond)
		if _, m := nodes[0].heard(3); nodes[0].of(3) != "moved" || m.Gossip != addrOf(4) {
			t.Errorf("node 3 is %s, at %s", nodes[0].of(3), m.Gossip)
		}
		told, _ := nodes[0].heard(3)
		time.Sleep(time.Second)
		if again, _ := nodes[0].heard(3); again != told {
			t.Error("it is reported repeatedly")
		}
		time.Sleep(10 * time.Second)
		for i, n := range nodes[:2] {
			if _, m := n.heard(3); n.of(3) != "alive" || m.Gossip != addrOf(4) {
				t.Errorf("to node %d it is %s, at %s", i+1, n.of(3), m.Gossip)
			}
		}
		if returned.of(2) != "alive" {
			t.Error("it does not know node 2")
		}
	})
}

// The only seed has left before it could tell two nodes of each other.
func TestMissingNodeIsFoundWithoutASeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newNetwork(t)
		first := startNode(t, network, 1, func(o *gossip.Options) { o.Seeds = []string{addrOf(3)} })
		startNode(t, network, 2, func(o *gossip.Options) {
			o.Seeds, o.Missing = []string{addrOf(3)}, func([]ring.NodeID) []string { return []string{addrOf(1)} }
		})
		if time.Sleep(20 * time.Second); first.of(2) != "alive" {
			t.Error("the nodes do not know each other")
		}
	})
}
