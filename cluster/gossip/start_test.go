package gossip_test

import (
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/rs/zerolog"

	"kvstore/cluster/gossip"
)

// slowStart delays every step of the start at which the node asks for its address. The last one is
// just before memberlist adds the node to its own list.
type slowStart struct {
	memberlist.Transport
	steps atomic.Int32
}

func (s *slowStart) FinalAdvertiseAddr(ip string, port int) (net.IP, int, error) {
	time.Sleep(10 * time.Second)
	s.steps.Add(1)
	return s.Transport.FinalAdvertiseAddr(ip, port)
}

// A node that restarts hears nothing of itself, or of others, before it is in its own list.
func TestStartBeforeGossip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newNetwork(t)
		nodes := three(t, network, nil)
		self := nodes[2].Self()
		nodes[2].stop(t)
		tr, err := network.NewTransport(addrOf(3))
		if err != nil {
			t.Fatal(err)
		}
		slow := &slowStart{Transport: tr}
		var heardAt atomic.Int32
		m, err := gossip.Start(gossip.Options{
			Self: self, Label: "test", Bind: addrOf(3), Seeds: []string{addrOf(1)}, Transport: slow, Logger: zerolog.Nop(),
			Refuse: func(gossip.Meta) error {
				heardAt.CompareAndSwap(0, slow.steps.Load())
				return nil
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer node{Members: m}.stop(t)
		time.Sleep(15 * time.Second)
		if heardAt.Load() != slow.steps.Load() || nodes[0].of(3) != "alive" {
			t.Errorf("the node heard gossip after %d of %d steps, and is %s", heardAt.Load(), slow.steps.Load(), nodes[0].of(3))
		}
	})
}

// Memberlist forgets a node that has left, even the node itself.
func TestUpdateAfterLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := three(t, newNetwork(t), nil)
		if err := nodes[2].Leave(time.Second); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Minute)
		if err := nodes[2].UpdateMeta(nodes[2].Self()); err != nil || nodes[0].of(3) != "dead" {
			t.Errorf("node 3 is %s: %v", nodes[0].of(3), err)
		}
	})
}
