package node

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"kvstore/cluster/keyspace"
	"kvstore/cluster/op"
	"kvstore/cluster/pubsub"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
)

// choosy is a transport that connects only to some nodes until release.
type choosy struct {
	Transport
	to func(id ring.NodeID) bool

	mu  sync.Mutex
	all []rpc.Peer // guarded by mu
}

func (c *choosy) SetPeers(peers []rpc.Peer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.all = peers
	c.Transport.SetPeers(slices.DeleteFunc(slices.Clone(peers), func(p rpc.Peer) bool { return !c.to(p.ID) }))
}

func (c *choosy) release() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.to = func(ring.NodeID) bool { return true }
	c.Transport.SetPeers(c.all)
}

// One of five nodes is restarted, and reaches a fallback of a key before it reaches the key's
// replicas. Its clients do not hear that the key is missing.
func TestARestartedNodeWaitsForTheReplicas(t *testing.T) {
	t.Parallel()
	set := &op.Op{Name: "set", Write: true, Depends: op.Never, Run: func(c *op.Call) { c.Put(c.Args[0], 0) }}
	setnx := &op.Op{Name: "setnx", Write: true, Run: func(c *op.Call) {
		if c.Out = append(c.Out, c.Value...); !c.Exists {
			c.Put(c.Args[0], 0)
		}
	}}
	get := &op.Op{Name: "get", Run: func(c *op.Call) { c.Out = append(c.Out, c.Value...) }}
	f := openFleet(t, 5, inMemory, withOps(set, setnx))
	r, self := f.nodes[0].Ring(), f.nodes[0].id.Node
	var key []byte
	for i := 0; key == nil || r.Holds(r.PartitionOf(ring.TokenOf(0, key)), self); i++ {
		key = fmt.Append(nil, "k", i)
	}
	p := r.PartitionOf(ring.TokenOf(0, key))
	levels := op.Levels{Timeout: time.Minute}
	do := func(n *Node, operation *op.Op, value string) string {
		q := &op.Request{Op: operation, Key: key, Args: [][]byte{[]byte(value)}, Levels: levels}
		for err := op.ErrNoQuorum; errors.Is(err, op.ErrNoQuorum); {
			err = n.Requests.Do(t.Context(), q)
		}
		if q.Err != nil {
			t.Error(q.Err)
		}
		return string(q.Out)
	}
	do(f.nodes[1], set, "old")
	f.shut(0)
	var transport *choosy
	f.o[0].Testing.Transport = func(h rpc.Handler, o rpc.Options) (Transport, error) {
		inner, err := rpc.New(o)
		transport = &choosy{Transport: inner, to: func(id ring.NodeID) bool { return !r.Holds(p, id) }}
		return transport, err
	}
	f.open(0)
	n, fallback := f.nodes[0], r.Fallbacks(p, nil)
	fallback = slices.DeleteFunc(fallback, func(id ring.NodeID) bool { return id == self })
	soon(t, "a fallback to be reached", func() bool { return n.reach.Usable(fallback[0]) })
	replies := make(chan string, 3)
	for _, operation := range []*op.Op{get, setnx} {
		go func() { replies <- do(n, operation, "mine") }()
	}
	go func() {
		page, err := n.Keyspace.Scan(t.Context(), keyspace.Query{Count: 1000, Slots: ring.AllSlots()})
		if err != nil || len(page.Keys) != 1 {
			t.Errorf("%d keys, %v", len(page.Keys), err)
		}
		replies <- "old"
	}()
	soon(t, "requests to wait", func() bool { return n.Coordination.Metrics.Held.Load() >= 2 || len(replies) > 0 })
	transport.release()
	for range 3 {
		if got := <-replies; got != "old" {
			t.Errorf("it is %q", got)
		}
	}
}

// A restarted node reaches one of two others. Neither of them uses the other one for requests
// before the node knows what the clients of the third want to hear.
func TestARestartedNodeMeetsAllBeforeItServes(t *testing.T) {
	t.Parallel()
	f := openFleet(t, 3, inMemory)
	near := f.nodes[1]
	f.shut(0)
	var transport *choosy
	f.o[0].Testing.Transport = func(h rpc.Handler, o rpc.Options) (Transport, error) {
		inner, err := rpc.New(o)
		transport = &choosy{Transport: inner, to: func(id ring.NodeID) bool { return id == near.id.Node }}
		return transport, err
	}
	soon(t, "the loss to be noticed", func() bool { return !near.reach.Usable(f.nodes[0].id.Node) })
	f.open(0)
	n := f.nodes[0]
	soon(t, "a connection", func() bool { return n.rpc.Connected(near.id.Node) })
	time.Sleep(200 * time.Millisecond) // enough for an introduction that does not wait
	if used := n.reach.Usable(near.id.Node) || near.reach.Usable(n.id.Node); used && n.Hub().Acquaintance() != pubsub.Met {
		t.Error("the node serves before it has met all members")
	}
	transport.release()
	soon(t, "all to be used", f.whole)
}
