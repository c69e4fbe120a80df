package merkle

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/internal/pace"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/key"
)

// world is a set of nodes with a common ring.
type world struct {
	t     *testing.T
	ring  *ring.Ring
	nodes []*node
	// later, if set, is the ring that has replaced the first one.
	later atomic.Pointer[ring.Ring]
	moved atomic.Int64
	// clients says whether the nodes have clients.
	clients atomic.Bool
	// meet, if set, is called with each request before it is served.
	meet func(from, to *node, op byte)
}

// node is a node of the world, which also implements its own Requests.
type node struct {
	w       *world
	id      ring.NodeID
	engine  *engine
	replica *replica.Replica
	keeper  *Keeper
	clock   *hlc.Clock
	down    atomic.Bool
	// unrestored is the result of Options.IsUnrestored.
	unrestored atomic.Bool

	mu           sync.Mutex
	disturbances uint32
	settled      map[ring.Partition]uint32
	unfilled     map[ring.Partition]bool
	hints        map[ring.Partition]bool
	moving       map[ring.Partition]bool
	replaying    bool // hints, of all partitions
	// collected contains the reported horizons of partitions of which this node has no copy.
	collected map[ring.Partition]hlc.Timestamp
	lost      int // number of calls of Dropped

	ringReads atomic.Int64 // number of reads of the ring
}

const partitions = 4

func newWorld(t *testing.T, n int) *world { return newWorldOf(t, n, n) }

// newWorldOf returns a world of n nodes with the given number of replicas of each partition.
func newWorldOf(t *testing.T, n, replicas int) *world {
	w := &world{t: t}
	var members []ring.Member
	for i := range n {
		members = append(members, ring.Member{ID: ring.NodeID(i + 1), Name: fmt.Sprintf("n%d", i+1), Weight: 1, DC: "dc", Rack: fmt.Sprint("r", i)})
	}
	var err error
	w.ring, _, err = ring.Build(nil, members, ring.Options{ClusterID: 1, Partitions: partitions, N: replicas})
	if err != nil {
		t.Fatal(err)
	}
	for i := range n {
		w.nodes = append(w.nodes, &node{w: w, id: ring.NodeID(i + 1), engine: newEngine()})
		w.nodes[i].open(false)
	}
	t.Cleanup(func() {
		for _, n := range w.nodes {
			n.close()
		}
	})
	return w
}

// open starts a node.
func (n *node) open(emptied bool) {
	n.mu.Lock()
	n.settled, n.unfilled = map[ring.Partition]uint32{}, map[ring.Partition]bool{}
	n.collected = map[ring.Partition]hlc.Timestamp{}
	if n.hints == nil {
		n.hints = map[ring.Partition]bool{}
	}
	n.mu.Unlock()
	n.clock = hlc.New(hlc.Options{Now: time.Now, Reserve: func(hlc.Timestamp) error { return nil }})
	n.replica = replica.New(n.engine, replica.Options{Workers: 1, Corrupt: func(err error) bool { return errors.Is(err, errUnreadable) }})
	n.replica.MarkHoldsData()
	for k, v := range n.engine.image().records { // so that dead records are collected
		n.replica.SumAnew([]byte(k), replica.Describer{}.AppendHead(nil, []byte(k), v))
	}
	n.keeper = New(Options{
		Self: n.id, Ring: n.ring, Now: n.clock.Now, Pacer: pace.New(n.w.load, 1),
		Store: side{n.replica, n.engine}, Peers: n, Requests: n, Holders: n.w.holders, IsUnrestored: n.unrestored.Load, Logger: zerolog.Nop(),
	})
	if err := n.keeper.Load(emptied); err != nil {
		n.w.t.Fatal(err)
	}
}

// holders returns all members.
func (w *world) holders(r *ring.Ring, _ ring.Partition) (ids []ring.NodeID) {
	for _, m := range r.Members {
		ids = append(ids, m.ID)
	}
	return ids
}

func (n *node) ring() *ring.Ring {
	n.ringReads.Add(1)
	if r := n.w.later.Load(); r != nil {
		return r
	}
	return n.w.ring
}

func (n *node) close() {
	n.keeper.Close()
	n.replica.Close()
}

func (n *node) Connected(id ring.NodeID) bool {
	return !n.down.Load() && !n.w.nodes[id-1].down.Load()
}
func (n *node) Name(id ring.NodeID) string { return fmt.Sprintf("n%d", id) }

func (n *node) Ask(ctx context.Context, id ring.NodeID, body []byte) ([]byte, error) {
	to := n.w.nodes[id-1]
	if !n.Connected(id) {
		return nil, errUnreachable
	}
	if n.w.meet != nil {
		n.w.meet(n, to, bytes.TrimPrefix(body, []byte{opUrgent})[0])
	}
	if !n.Connected(id) {
		return nil, errUnreachable
	}
	if err := to.clock.Observe(n.clock.Last()); err != nil {
		return nil, err
	}
	answer, err := to.keeper.Serve(remote{ctx}, n.id, bytes.Clone(body))
	n.w.moved.Add(int64(len(body) + len(answer)))
	return bytes.Clone(answer), err
}

// remote is a context at another node, which has none of its values.
type remote struct{ context.Context }

func (remote) Value(any) any { return nil }

func (n *node) Disturbances(ring.Partition) uint32 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.disturbances
}

func (n *node) Settle(p ring.Partition, disturbances uint32) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if disturbances == n.disturbances {
		n.settled[p]++
	}
}

func (n *node) SyncPartition(ring.Partition, uint32) {}

func (n *node) SetFilled(p ring.Partition, filled bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.unfilled[p] = !filled; !filled {
		n.lost++
	}
}

func (n *node) NoteLostRecords(ring.Partition) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lost++
}

// incarnation returns the incarnation of the node's next event. It changes when the node has lost
// data.
func (n *node) incarnation() vclock.Incarnation {
	n.mu.Lock()
	defer n.mu.Unlock()
	return vclock.Incarnation(n.lost)<<32 | vclock.Incarnation(n.id)
}

func (n *node) answers() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, u := range n.unfilled {
		if u {
			return false
		}
	}
	return true
}

func (n *node) SetCollected(p ring.Partition, h hlc.Timestamp) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.collected[p] = h
}

func (n *node) Keys(context.Context, ring.Partition) int64 { return 0 }
func (n *node) WriteQuorum(replicas int) int               { return replicas/2 + 1 }
func (n *node) Purging() bool                              { return false }
func (n *node) Moving(p ring.Partition) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.moving[p]
}
func (n *node) ReplayingHints(ring.Partition) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.replaying
}

// setReplaying sets whether a node replays hints to the others.
func (n *node) setReplaying(now bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.replaying = now
}

func (n *node) Unsteady(p ring.Partition) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.hints[p]
}

// write is a write at one replica, or at several that get the same object.
type write struct {
	n    *node
	key  replica.Key
	sib  vclock.Sibling
	made []byte
	done chan error
}

func (w *write) Key() replica.Key { return w.key }
func (w *write) Keep()            {}
func (w *write) Done(err error)   { w.done <- err }

func (w *write) Apply(s *replica.Scratch) ([]byte, error) {
	at, err := w.n.clock.After(s.Object.Context.Newest())
	if err != nil {
		return nil, err
	}
	if _, err := s.Object.Update(vclock.Dot{Node: w.n.incarnation(), Time: at}, nil, w.sib); err != nil {
		return nil, err
	}
	w.made = s.Object.Append(nil)
	return w.made, nil
}

// put writes at the first of some nodes, and sends the object to the others.
func (w *world) put(name string, s vclock.Sibling, at ...int) {
	w.t.Helper()
	k := replica.Key{Token: ring.TokenOf(0, []byte(name)), Name: []byte(name)}
	t := &write{n: w.nodes[at[0]], key: k, sib: s, done: make(chan error, 1)}
	w.nodes[at[0]].replica.Do(t)
	if err := <-t.done; err != nil {
		w.t.Fatal(err)
	}
	for _, i := range at[1:] {
		w.bring(name, t.made, i)
	}
}

func (w *world) bring(name string, object []byte, at int) {
	w.t.Helper()
	rec := replica.Record{Key: engineKey(name), Value: object}
	if err := w.nodes[at].replica.Repair([]replica.Record{rec}, 0); err != nil {
		w.t.Fatal(err)
	}
}

// hint delivers an object that another node has kept for a node.
func (w *world) hint(name string, object []byte, at int) {
	w.t.Helper()
	k := replica.Key{Token: ring.TokenOf(0, []byte(name)), Name: []byte(name)}
	var o vclock.Object
	if err := o.Decode(object); err != nil {
		w.t.Fatal(err)
	}
	if w.nodes[at].replica.DropOutdated(k, &o, &vclock.Object{}); !o.Empty() {
		w.bring(name, o.Append(nil), at)
	}
}

func (w *world) set(name, value string, at ...int) {
	w.t.Helper()
	w.put(name, vclock.Sibling{Kind: vclock.String, Value: []byte(value)}, at...)
}

func (w *world) del(name string, at ...int) {
	w.t.Helper()
	w.put(name, vclock.Sibling{Kind: vclock.Tombstone}, at...)
}

func engineKey(name string) []byte {
	return key.AppendUser(nil, uint64(ring.TokenOf(0, []byte(name))), 0, []byte(name))
}

// get returns the value that a node's readers get, or "-" for none.
func (n *node) get(name string) string {
	s, _, err := n.replica.TryRead(replica.Key{Token: ring.TokenOf(0, []byte(name)), Name: []byte(name)})
	defer n.replica.Release(s)
	if err != nil {
		return err.Error()
	}
	v := s.Object.Value(time.Now().UnixMilli(), nil)
	if !v.Exists {
		return "-"
	}
	return string(v.Data)
}

// all returns all partitions.
func all() (ps []ring.Partition) {
	for p := range partitions {
		ps = append(ps, ring.Partition(p))
	}
	return ps
}

// round runs a round at a node, and returns the sum of the tallies.
func (w *world) round(at int) (t Tally) {
	t.Complete = true
	for _, one := range w.nodes[at].keeper.Round(w.t.Context(), all()) {
		t.add(&one)
		t.Complete = t.Complete && one.Complete
		if t.Reason == "" {
			t.Reason = one.Reason
		}
	}
	return t
}

// checkEqual checks that all nodes have the same records, with correct sums.
func (w *world) checkEqual() {
	w.t.Helper()
	first := w.nodes[0].engine.image().records
	for _, n := range w.nodes {
		n.engine.mu.Lock()
		held := n.engine.sums
		n.engine.resum(0, Leaves)
		same := held == n.engine.sums
		n.engine.mu.Unlock()
		if !same {
			w.t.Errorf("the sums of %v are not those of its records", n.id)
		}
		if have := n.engine.image().records; !maps.EqualFunc(have, first, bytes.Equal) {
			w.t.Errorf("%v holds %d records, other ones than the %d of the first", n.id, len(have), len(first))
		}
	}
}

func (w *world) load() (l pace.Load) {
	if w.clients.Load() {
		l.Requests = 1000
	}
	return l
}
