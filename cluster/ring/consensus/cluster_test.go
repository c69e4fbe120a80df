package consensus

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"kvstore/cluster/ring"
)

// cluster is a set of nodes whose messages arrive at once or not at all.
type cluster struct {
	t     *testing.T
	mu    sync.Mutex
	nodes map[ring.NodeID]*clusterNode
	down  map[ring.NodeID]bool // guarded by mu
	// before, if set, is called for each request; its error drops the request. Guarded by mu.
	before func(from, to ring.NodeID, r *Request) error
	seed   uint64 // guarded by mu

	carried sync.Map     // has the rings of all nodes by hash
	bytes   atomic.Int64 // of all requests and answers
}

type clusterNode struct {
	cluster     *cluster
	id          ring.NodeID
	incarnation uint64
	mu          sync.Mutex
	disk        []byte     // guarded by mu
	adopted     *ring.Ring // guarded by mu
	recent      *ring.Recent
	acceptor    *Acceptor
	proposer    *Proposer
}

func (n *clusterNode) Load() ([]byte, error) { return n.disk, nil }
func (n *clusterNode) Save(b []byte) error   { n.disk = b; return nil }

func (n *clusterNode) ring() *ring.Ring {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.adopted
}

func (n *clusterNode) adopt(r *ring.Ring) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if r.Member(n.id) == nil || n.adopted != nil && !r.NewerThan(n.adopted) {
		return nil
	}
	if err := n.acceptor.Adopting(r); err != nil {
		return err
	}
	n.cluster.carried.Store(r.Hash(), r)
	n.recent.Add(r)
	n.adopted = r
	return nil
}

// restart restarts the node from its disk.
func (n *clusterNode) restart() {
	if n.recent = new(ring.Recent); n.ring() != nil {
		n.recent.Add(n.ring())
	}
	var err error
	n.acceptor, _, err = NewAcceptor(AcceptorOptions{Self: n.id, Incarnation: n.incarnation, Store: n, Ring: n.ring, Adopt: n.adopt, Recent: n.recent})
	if err != nil {
		n.cluster.t.Fatal(err)
	}
	n.proposer = NewProposer(Options{
		Self: n.id, Ring: n.ring, Adopt: n.adopt, Random: n.cluster.random,
		Recent: n.recent,
		Ask: func(ctx context.Context, m *ring.Member, body []byte) ([]byte, error) {
			return n.cluster.ask(ctx, n.id, m.ID, body)
		},
	})
}

func (h *cluster) random() uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.seed = h.seed*6364136223846793005 + 1442695040888963407
	return h.seed >> 16
}

var errDown = errors.New("it is down")

func (h *cluster) ask(_ context.Context, from, to ring.NodeID, body []byte) ([]byte, error) {
	var r Request
	find := func(hash uint64) *ring.Ring {
		base, _ := h.carried.Load(hash)
		return base.(*ring.Ring)
	}
	if err := r.decode(body, find); err != nil {
		return nil, err
	}
	h.mu.Lock()
	down, before, n := h.down[from] || h.down[to], h.before, h.nodes[to]
	h.mu.Unlock()
	if down {
		return nil, errDown
	}
	if before != nil {
		if err := before(from, to, &r); err != nil {
			return nil, err
		}
	}
	answer, err := n.acceptor.Handle(body)
	h.bytes.Add(int64(len(body) + len(answer)))
	return answer, err
}

func (h *cluster) setDown(ids ...ring.NodeID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.down = make(map[ring.NodeID]bool)
	for _, id := range ids {
		h.down[id] = true
	}
}

func (h *cluster) setBefore(f func(from, to ring.NodeID, r *Request) error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.before = f
}

// newCluster returns the given number of nodes in one ring, and one node outside of it.
func newCluster(t *testing.T, members int) *cluster {
	h := &cluster{t: t, nodes: make(map[ring.NodeID]*clusterNode)}
	var list []ring.Member
	for i := range members + 1 {
		n := &clusterNode{cluster: h, id: ring.NodeID(i + 1), incarnation: uint64(i+1) * 100}
		h.nodes[n.id] = n
		n.restart()
		if i < members {
			list = append(list, n.member())
		}
	}
	first := build(t, nil, list...)
	for _, n := range h.nodes {
		if err := n.adopt(first); err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(func() {
		for _, n := range h.nodes {
			n.proposer.Close()
		}
	})
	return h
}

func (n *clusterNode) member() ring.Member {
	return ring.Member{ID: n.id, Incarnation: n.incarnation, Name: fmt.Sprint("n", uint64(n.id)), Weight: 1}
}
