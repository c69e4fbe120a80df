package coordinator

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/internal/work"
	"kvstore/cluster/op"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/owner/term/termtest"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// testCluster is a cluster whose messages the test delivers one by one.
type testCluster struct {
	t     *testing.T
	ring  *ring.Ring
	nodes map[ring.NodeID]*testNode
	// work has the elections of terms, and asking the requests for leads.
	work     *work.Group
	asking   sync.WaitGroup
	calls    atomic.Int64 // of both kinds, that have not ended
	sweeping sync.Once    // starts the keepers of terms
	// Each request and each message is a turn, unless the test calls RunBatches or SendSyncs by hand.
	batchesByHand, syncsByHand atomic.Bool

	mu    sync.Mutex
	queue []envelope // guarded by mu
	// newerRings has nodes that have heard of a newer ring, each with the node that has it.
	newerRings [][2]ring.NodeID // guarded by mu
}

type envelope struct {
	from, to ring.NodeID
	kind     wire.Kind
	bytes    []byte
}

// is reports whether a message has a kind, or any for 0. A write of a hot key runs in a batch, whose message counts as
// a Replicate too.
func (e envelope) is(kind wire.Kind) bool {
	return kind == 0 || e.kind == kind || kind == wire.Replicate && e.kind == wire.ReplicateMany
}

type testNode struct {
	*Coordinator
	id      ring.NodeID
	cluster *testCluster
	store   *memStore
	keeper  *term.Keeper
	onSend  func(m *wire.Message) error
	closed  sync.Once
	silence atomic.Pointer[silentNodes]
	// ignoresAsks leaves the requests for leads that come to this node without an answer.
	ignoresAsks atomic.Bool
}

// silentNodes is what findsSilent has set.
type silentNodes struct {
	nodes []*testNode
	since time.Time
}

var errTestFull = errors.New("queue full")

func (n *testNode) Send(to ring.NodeID, m *wire.Message) error {
	if to == n.id {
		return errors.New("a node has no connection to itself")
	}
	if n.onSend != nil {
		if err := n.onSend(m); err != nil {
			return err
		}
	}
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	n.cluster.queue = append(n.cluster.queue, envelope{n.id, to, m.Kind, wire.Append(nil, m)})
	return nil
}

func (n *testNode) stop() { n.closed.Do(n.Coordinator.Close) }

// testOps returns the operations that the test nodes know.
func testOps() map[string]*op.Op {
	set := &op.Op{Name: "set", Write: true, Depends: op.Never, Run: func(c *op.Call) {
		c.Put(c.Args[2], 0)
		c.Out = append(c.Out, "OK"...)
	}}
	setnx := &op.Op{Name: "setnx", Write: true, Run: func(c *op.Call) {
		if c.Exists {
			c.Out = append(c.Out, '0')
			return
		}
		c.Put(c.Args[2], 0)
		c.Out = append(c.Out, '1')
	}}
	setxx := &op.Op{Name: "setxx", Write: true, Run: func(c *op.Call) {
		if !c.Exists {
			c.Out = append(c.Out, '0')
			return
		}
		c.Put(c.Args[2], 0)
		c.Out = append(c.Out, '1')
	}}
	get := &op.Op{Name: "get", Run: func(c *op.Call) { c.Out = append(c.Out, c.Value...) }}
	add := &op.Op{Name: "append", Write: true, Run: func(c *op.Call) { c.Put(slices.Concat(c.Value, c.Args[2]), 0) }}
	incr := &op.Op{Name: "incr", Write: true, Run: func(c *op.Call) { c.Add(1) }, After: func(c *op.Call) {
		c.Out = append(c.Out, c.Object.Value(c.Now, nil).Data...)
	}}
	beside := &op.Op{Name: "beside", Write: true, Depends: op.Never, HasContext: true, Run: func(c *op.Call) {
		c.Put(c.Args[2], 0)
		c.WithContext(&vclock.Context{})
	}}
	return map[string]*op.Op{"beside": beside, "set": set, "setnx": setnx, "setxx": setxx, "get": get, "append": add, "incr": incr}
}

// newTestCluster starts n nodes that are all replicas of every key. All partitions are settled. Up
// to three nodes are in one data centre. Timers follow the clock, so tests should run in a synctest
// bubble, where no time passes while messages are delivered.
func newTestCluster(t *testing.T, n int, more ...func(*Options)) *testCluster {
	return newTestClusterOf(t, n, n, more...)
}

// newTestClusterOf starts n nodes with a number of replicas for each key. The first replica of each
// partition leads it.
func newTestClusterOf(t *testing.T, n, replicas int, more ...func(*Options)) *testCluster {
	tc := newLeaderlessCluster(t, n, replicas, more...)
	for p := range ring.Partition(tc.ring.Q) {
		tc.nodes[tc.ring.Replicas(p)[0]].takeOffice(p)
	}
	return tc
}

// newLeaderlessCluster is newTestClusterOf before any node has asked for a lead.
func newLeaderlessCluster(t *testing.T, n, replicas int, more ...func(*Options)) *testCluster {
	return newLeaderlessClusterWith(t, n, ring.Options{Partitions: 16, N: replicas}, more...)
}

// newLeaderlessClusterWith is newLeaderlessCluster with the partitions and replicas of shape.
func newLeaderlessClusterWith(t *testing.T, n int, shape ring.Options, more ...func(*Options)) *testCluster {
	tc := &testCluster{t: t, work: work.NewGroup(func() {}), nodes: make(map[ring.NodeID]*testNode)}
	var members []ring.Member
	for i := range n {
		id, dc := ring.NodeID(i+1), "east"
		if shape.N > 3 && i >= 3 {
			dc = "west"
		}
		members = append(members, ring.Member{ID: id, Incarnation: uint64(i + 1), Name: id.String(), DC: dc, Rack: "r", Weight: 1, RPC: "x:1", Gossip: "x:2", Client: "x:3"})
	}
	r, _, err := ring.Build(nil, members, ring.Options{ClusterID: 1, ClusterName: "test", Partitions: shape.Partitions, N: shape.N})
	if err != nil {
		t.Fatal(err)
	}
	tc.ring = r
	for _, m := range members {
		node := &testNode{id: m.ID, cluster: tc, store: &memStore{records: make(map[string][]byte)}}
		terms := termtest.NewTable(m.ID)
		rep := replica.New(node.store, replica.Options{Workers: 1, Terms: terms})
		o := Options{
			Self: m.ID, Incarnation: vclock.Incarnation(m.Incarnation), Clock: hlc.New(hlc.Options{}), Replica: rep, Terms: terms, Transport: node, Hints: storedHints{node.store},
			Ops: testOps(), Defaults: op.Levels{R: op.Quorum, W: op.Quorum, Mode: op.Sloppy}, Overloaded: errTestFull, Logger: zerolog.Nop(),
			Silent: node.silent,
		}
		node.addRealOptions(&o)
		for _, f := range more {
			f(&o)
		}
		node.Coordinator = New(o)
		t.Cleanup(func() { node.stop(); rep.Close() })
		for _, other := range members {
			node.node.SetReach(other.ID, quorum.Up)
		}
		node.SetRing(r, true)
		tc.nodes[m.ID] = node
	}
	t.Cleanup(func() { tc.work.Cancel(); tc.work.Wait(); tc.asking.Wait() })
	return tc
}

// preferenceList returns the nodes in the order of the key's preference list.
func (tc *testCluster) preferenceList(key string) (list []*testNode) {
	for _, id := range tc.ring.Replicas(tc.ring.PartitionOf(ring.TokenOf(0, []byte(key)))) {
		list = append(list, tc.nodes[id])
	}
	return list
}

// clientRequest is a request with its outcome.
type clientRequest struct {
	done        chan struct{}
	completions int
	op.Request
}

func (a *clientRequest) Complete(*op.Request) {
	a.completions++
	if a.completions > 1 {
		panic("a request was completed twice")
	}
	close(a.done)
}

func (a *clientRequest) finished() bool {
	select {
	case <-a.done:
		return true
	default:
		return false
	}
}

func (n *testNode) submit(operation string, args ...string) *clientRequest {
	return n.submitAt(op.Levels{}, operation, args...)
}

func (n *testNode) submitAt(l op.Levels, op string, args ...string) *clientRequest {
	a := &clientRequest{done: make(chan struct{})}
	a.Op, a.Key, a.Args, a.Done, a.Levels = n.node.Options.Ops[op], []byte(args[0]), [][]byte{[]byte(op)}, a, l
	for _, s := range args {
		a.Args = append(a.Args, []byte(s))
	}
	n.Submit(&a.Request)
	return a
}

// Submit submits a request in a turn of its own.
func (n *testNode) Submit(r *op.Request) {
	n.Coordinator.Submit(r)
	n.endTurn()
}

// take removes the first message of a kind from one node to another. A nil node, or kind 0, matches
// all.
func (tc *testCluster) take(from, to *testNode, kind wire.Kind) (envelope, bool) {
	tc.mu.Lock()
	defer tc.mu.Unlock()
	for i, e := range tc.queue {
		if (from == nil || e.from == from.id) && (to == nil || e.to == to.id) && e.is(kind) {
			tc.queue = slices.Delete(tc.queue, i, i+1)
			return e, true
		}
	}
	return envelope{}, false
}

// takeAll removes all messages that are under way.
func (tc *testCluster) takeAll() (all []envelope) {
	tc.mu.Lock()
	defer tc.mu.Unlock()
	all, tc.queue = tc.queue, nil
	return all
}

// deliver delivers the first message of a kind between two nodes. The test fails if there is none.
func (tc *testCluster) deliver(from, to *testNode, kind wire.Kind) {
	tc.t.Helper()
	e, ok := tc.take(from, to, kind)
	if !ok {
		tc.t.Fatalf("no %v from %v to %v", kind, from.id, to.id)
	}
	tc.handle(e)
}

func (tc *testCluster) handle(e envelope) {
	var m wire.Message
	if _, err := m.Decode(e.bytes); err != nil {
		tc.t.Fatal(err)
	}
	tc.nodes[e.to].Receive(e.from, &m)
	tc.nodes[e.to].endTurn()
}

// deliverAll delivers messages until none are under way.
func (tc *testCluster) deliverAll() {
	for tc.awaitCalls() {
		if e, ok := tc.take(nil, nil, 0); ok {
			tc.handle(e)
		}
	}
}

// deliverBetween delivers all messages from one node to another.
func (tc *testCluster) deliverBetween(from, to *testNode) {
	for {
		e, ok := tc.take(from, to, 0)
		if !ok {
			return
		}
		tc.handle(e)
	}
}

// drop loses the first message of a kind between two nodes. The test fails if there is none.
func (tc *testCluster) drop(from, to *testNode, kind wire.Kind) {
	tc.t.Helper()
	if _, ok := tc.take(from, to, kind); !ok {
		tc.t.Fatalf("no %v from %v to %v", kind, from.id, to.id)
	}
}

// storeAtOne writes a value that only one node stores.
func (tc *testCluster) storeAtOne(n *testNode, key, value string) {
	tc.t.Helper()
	n.submitAt(op.Levels{W: op.One}, "set", key, value)
	tc.takeAll()
}

// whileIsolated runs f while a node takes all others for down, so that it is the soft primary.
func (tc *testCluster) whileIsolated(n *testNode, f func()) {
	for id := range tc.nodes {
		if id != n.id {
			n.node.SetReach(id, quorum.Down)
		}
	}
	f()
	for id := range tc.nodes {
		n.node.SetReach(id, quorum.Up)
	}
}

func (tc *testCluster) getFromAll(n *testNode, key string) string {
	tc.t.Helper()
	a := n.submitAt(op.Levels{R: op.All}, "get", key)
	tc.deliverAll()
	if !a.finished() || a.Err != nil {
		tc.t.Fatalf("get: finished %v, error %v", a.finished(), a.Err)
	}
	return string(a.Out)
}

// newFiveNodes starts five nodes with three replicas of each key. It returns the cluster and the
// nodes in the order of a key's preference list, followed by the fallbacks.
func newFiveNodes(t *testing.T, mode op.Mode, key string, more ...func(*Options)) (*testCluster, []*testNode) {
	return newNodes(t, 5, mode, key, more...)
}

// newNodes is newFiveNodes with another number of nodes.
func newNodes(t *testing.T, n int, mode op.Mode, key string, more ...func(*Options)) (*testCluster, []*testNode) {
	tc := newTestClusterOf(t, n, 3, append(more, func(o *Options) { o.Defaults.Mode = mode })...)
	list := tc.preferenceList(key)
	for _, id := range tc.ring.Fallbacks(tc.ring.PartitionOf(ring.TokenOf(0, []byte(key))), nil) {
		list = append(list, tc.nodes[id])
	}
	return tc, list
}

// takeDown makes nodes Down for all others. The others end requests that wait for them.
func (tc *testCluster) takeDown(nodes ...*testNode) {
	for _, n := range nodes {
		for _, other := range tc.nodes {
			if other != n {
				other.Lost(n.id)
			}
		}
	}
}

func (tc *testCluster) bringUp(nodes ...*testNode) {
	for _, n := range nodes {
		for _, other := range tc.nodes {
			other.node.SetReach(n.id, quorum.Up)
		}
	}
}

func (a *clientRequest) await(t *testing.T) {
	t.Helper()
	select {
	case <-a.done:
	case <-time.After(10 * time.Second):
		t.Fatal("the request has not ended")
	}
}

// deliverUntil delivers messages until a request has ended.
func (tc *testCluster) deliverUntil(a *clientRequest) {
	tc.t.Helper()
	for end := time.Now().Add(10 * time.Second); !a.finished(); time.Sleep(time.Millisecond) {
		tc.deliverAll()
		if time.Now().After(end) {
			tc.t.Fatal("the request has not ended")
		}
	}
}

// deliverExcept delivers all messages except those from and to some nodes.
func (tc *testCluster) deliverExcept(nodes ...*testNode) {
	var kept []envelope
	for {
		e, ok := tc.take(nil, nil, 0)
		if !ok {
			break
		}
		if slices.ContainsFunc(nodes, func(n *testNode) bool { return n.id == e.from || n.id == e.to }) {
			kept = append(kept, e)
		} else {
			tc.handle(e)
		}
	}
	tc.mu.Lock()
	defer tc.mu.Unlock()
	tc.queue = append(kept, tc.queue...)
}

func strictMode(o *Options) { o.Defaults.Mode = op.Strict }

// findsSilent makes some nodes silent for this one, from now on.
func (n *testNode) findsSilent(others ...*testNode) {
	n.silence.Store(&silentNodes{others, time.Now()})
}

// silent serves Options.Silent.
func (n *testNode) silent(id ring.NodeID) time.Duration {
	if s := n.silence.Load(); s != nil && slices.ContainsFunc(s.nodes, func(o *testNode) bool { return o.id == id }) {
		return time.Since(s.since)
	}
	return 0
}
