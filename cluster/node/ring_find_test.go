package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
)

// headless is a host name that stands at first for the node that looks it up, and later for all
// nodes. The name of a headless service does the same while its nodes start.
type headless struct {
	all   []netip.Addr
	whole atomic.Bool
}

func (h *headless) lookup(self int) func(context.Context, string) ([]netip.Addr, error) {
	return func(_ context.Context, host string) ([]netip.Addr, error) {
		switch {
		case host != "kv.internal":
			return nil, errors.New("no such host")
		case h.whole.Load():
			return h.all, nil
		}
		return h.all[self : self+1], nil
	}
}

// Three nodes that were all restarted at other addresses find each other by a common name. No
// node is at the addresses that the ring has.
func TestNodesAtNewAddressesFindEachOtherByName(t *testing.T) {
	t.Parallel()
	f := openFleet(t, 3, inMemory)
	name := &headless{}
	_, port, _ := net.SplitHostPort(f.o[0].Gossip) // free at other addresses, too, most likely
	for i := range f.nodes {
		f.shut(i)
		name.all = append(name.all, netip.AddrFrom4([4]byte{127, 0, 77, byte(i + 1)}))
	}
	for i := range f.nodes {
		f.o[i].Gossip, f.o[i].RPC = fmt.Sprintf("%v:%s", name.all[i], port), fmt.Sprintf("%v:0", name.all[i])
		f.o[i].Join, f.o[i].Lookup = []string{"kv.internal:" + port}, name.lookup(i)
		f.open(i)
	}
	for i, n := range f.nodes {
		if len(n.Members.Gossip().Members()) != 1 {
			t.Errorf("node %d has met another one, though the name is its own", i)
		}
	}
	name.whole.Store(true)
	soon(t, "the nodes to find each other", f.whole)
}
