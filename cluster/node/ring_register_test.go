package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/member"
	"kvstore/cluster/op"
	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/ring"
	"kvstore/cluster/ring/consensus"
	"kvstore/cluster/rpc/call"
	"kvstore/storage"
	"kvstore/storage/vfs"
	"kvstore/tests/need"
)

// fleet is some nodes in one ring.
type fleet struct {
	t     testing.TB
	nodes []*Node
	o     []Options
}

func (f *fleet) open(i int) {
	f.t.Helper()
	f.nodes[i] = openAt(f.t, f.o[i])
}

// openAt opens a node. Another test may use its addresses for a moment, so it tries again.
func openAt(t testing.TB, o Options) *Node {
	t.Helper()
	n, err := Open(o)
	for end := time.Now().Add(time.Minute); err != nil && strings.Contains(err.Error(), "address already in use") && time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		n, err = Open(o)
	}
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func (f *fleet) shut(i int) {
	f.t.Helper()
	if err := f.nodes[i].Shutdown(context.Background()); err != nil {
		f.t.Error(err)
	}
}

// whole reports whether all nodes are connected and have the same ring, in which each has a
// vote. A node that joined while another one seemed to be away gets its vote with its first
// partition.
func (f *fleet) whole() bool {
	for _, n := range f.nodes {
		if r := n.Ring(); r == nil || len(r.Voters()) != len(f.nodes) || r.Epoch != f.nodes[0].ring.Epoch() {
			return false
		}
		for _, m := range f.nodes {
			if m != n && !n.reach.Usable(m.id.Node) {
				return false
			}
		}
	}
	return true
}

// openFleet starts nodes n0, n1, ... that are in one ring and connected. Each keeps its
// addresses when it is opened again.
func openFleet(t testing.TB, size int, disk func(i int) vfs.FS, changes ...func(*Options)) *fleet {
	f := &fleet{t: t, nodes: make([]*Node, size), o: make([]Options, size)}
	for i := range size {
		f.o[i] = Options{
			Dir: "data", Storage: storage.Options{FS: disk(i), Logger: zerolog.Nop()}, Name: fmt.Sprint("n", i),
			Gossip: "127.0.0.1:0", RPC: "127.0.0.1:0", Client: fmt.Sprintf("127.0.0.1:%d", i+1), Partitions: 16,
			Testing: Testing{BootID: "boot"}, Ops: map[string]*op.Op{}, Logger: zerolog.Nop(),
		}
		if b, ok := t.(*testing.B); ok {
			f.o[i].Dir = b.TempDir()
		}
		if i > 0 {
			f.o[i].Join = []string{f.o[0].Gossip}
		}
		for _, change := range changes {
			change(&f.o[i])
		}
		f.open(i)
		f.o[i].Gossip, f.o[i].RPC = f.nodes[i].Members.Gossip().Self().Gossip, f.nodes[i].Self().RPC
		t.Cleanup(func() { f.shut(i) })
	}
	for end := time.Now().Add(time.Minute); !f.whole(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("they do not become one ring")
		}
	}
	return f
}

func inMemory(int) vfs.FS { return vfs.NewMem() }

// withOps lets other nodes forward some operations to a node.
func withOps(ops ...*op.Op) func(*Options) {
	return func(o *Options) {
		for _, operation := range ops {
			o.Ops[operation.Name] = operation
		}
	}
}

// heavier adds one to the weight of a member, which moves nothing in a ring of so few nodes.
func heavier(id ring.NodeID) func(*ring.Ring) (*ring.Ring, error) {
	return func(r *ring.Ring) (*ring.Ring, error) {
		next, _, err := ring.Replan(r, ring.Weight{ID: id, W: r.Member(id).Weight + 1})
		return next, err
	}
}

func TestTwoOperatorsAtOnce(t *testing.T) {
	t.Parallel()
	f := openFleet(t, 3, inMemory)
	before := f.nodes[0].ring.Epoch()
	var wg sync.WaitGroup
	for _, n := range f.nodes {
		wg.Go(func() {
			for i := range 3 {
				// A change may find its own effect there, and is one that makes no second of it.
				_, err := n.Members.Change(t.Context(), func(r *ring.Ring) (*ring.Ring, error) {
					next, _, err := ring.Replan(r, ring.Weight{ID: n.id.Node, W: float64(2 + i)})
					return next, err
				})
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	soon(t, "all to have the newest ring", func() bool {
		for _, n := range f.nodes {
			if n.ring.Epoch() < before+9 {
				return false
			}
		}
		return f.whole()
	})
	for _, m := range f.nodes[1].Ring().Members {
		if m.Weight != 4 {
			t.Errorf("%s weighs %v", m.Name, m.Weight)
		}
	}
}

// Without a majority the ring stays, and requests go on. After a recovery by force the cluster
// goes on without the lost nodes. A lost node that comes back hears that, and ends.
func TestTheMajorityIsLost(t *testing.T) {
	t.Parallel()
	f := openFleet(t, 3, inMemory)
	n := f.nodes[0]
	if err := n.Members.Recover(t.Context()); !errors.Is(err, member.ErrMajority) {
		t.Fatalf("all are there: %v", err)
	}
	f.shut(1)
	f.shut(2)
	_, err := n.Members.Change(t.Context(), heavier(n.id.Node))
	if !errors.Is(err, consensus.ErrNoMajority) || !strings.Contains(err.Error(), "n1") || !strings.Contains(err.Error(), "n2") {
		t.Fatal(err)
	}
	put := &op.Op{Name: "put", Write: true, Depends: op.Never, Run: func(c *op.Call) { c.Put(c.Args[0], 0) }}
	write := func() error {
		return n.Requests.Do(t.Context(), &op.Request{Op: put, Key: []byte("k"), Args: [][]byte{{1}}, Levels: op.Levels{W: op.One, Timeout: time.Second}})
	}
	soon(t, "a write without the others", func() bool { return write() == nil })
	if err := n.Members.Recover(t.Context()); err != nil {
		t.Fatal(err)
	}
	r := n.Ring()
	if r.Generation != 1 || len(r.Voters()) != 1 {
		t.Errorf("generation %d with %d voters", r.Generation, len(r.Voters()))
	}
	if _, err := n.Members.Change(t.Context(), heavier(n.id.Node)); err != nil {
		t.Errorf("the ring is frozen as before: %v", err)
	}
	f.open(1)
	if err := ends(t, f.nodes[1], member.ErrNoPart); !strings.Contains(err.Error(), "n1 was removed from the cluster") {
		t.Error(err)
	}
	if n.rpc.Connected(f.nodes[1].id.Node) {
		t.Error("it was let in")
	}
	f.open(2)
	ends(t, f.nodes[2], member.ErrNoPart)
}

// After a loss of power all nodes have new incarnations, and none loses its vote. The ring
// learns the new incarnations.
func TestAllLosePower(t *testing.T) {
	need.Long(t)
	t.Parallel()
	disks := []*vfs.Mem{vfs.NewMem(), vfs.NewMem(), vfs.NewMem()}
	f := openFleet(t, 3, func(i int) vfs.FS { return disks[i] })
	for i := range f.nodes {
		f.o[i].Storage.FS, f.o[i].Testing.BootID = disks[i].Clone(), "another boot"
		f.shut(i)
	}
	for i := range f.nodes {
		id := f.nodes[i].id
		f.open(i)
		if f.nodes[i].id.Incarnation == id.Incarnation {
			t.Fatal("it is in its old life")
		}
	}
	soon(t, "them to be connected", f.whole)
	if _, err := f.nodes[1].Members.Change(t.Context(), heavier(f.nodes[1].id.Node)); err != nil {
		t.Fatal(err)
	}
	soon(t, "the ring to know their lives", func() bool {
		for _, n := range f.nodes {
			if m := f.nodes[0].Ring().Member(n.id.Node); m.Incarnation != n.id.Incarnation {
				return false
			}
		}
		return f.whole()
	})
}

// A node that is declared dead and lives hears that, and ends.
func TestARemovedNodeEnds(t *testing.T) {
	t.Parallel()
	f := openFleet(t, 3, inMemory)
	gone := f.nodes[2].id.Node
	if _, err := f.nodes[0].Members.Change(t.Context(), func(r *ring.Ring) (*ring.Ring, error) {
		next, _, err := ring.Replan(r, ring.Remove{ID: gone})
		return next, err
	}); err != nil {
		t.Fatal(err)
	}
	if err := ends(t, f.nodes[2], member.ErrNoPart); !strings.Contains(err.Error(), "start it with an empty data directory") {
		t.Error(err)
	}
	if f.nodes[0].rpc.Connected(gone) {
		t.Error("it is still connected")
	}
	f.shut(2)
	f.open(2) // it does not know from its disk
	ends(t, f.nodes[2], member.ErrNoPart)
}

// Nodes that do not fit are refused, and the ring does not change.
func TestJoinsThatAreRefused(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	epoch := n.ring.Epoch()
	o := aloneOptions(vfs.NewMem())
	o.Name, o.Join, o.Partitions = "beside", []string{n.Members.Gossip().Self().Gossip}, 32
	m, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	if err := ends(t, m, member.ErrRefused); !strings.Contains(err.Error(), "16 partitions") {
		t.Error(err)
	}
	if err := m.Shutdown(context.Background()); err != nil {
		t.Error(err)
	}
	meta := n.Members.Gossip().Self()
	meta.NodeID++
	meta.Name, meta.RPC = "other", "127.0.0.1:1"
	body, err := meta.Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := n.calls.Ask(t.Context(), n.id.Node, call.Join, body); err == nil || !strings.Contains(err.Error(), "cannot be reached at 127.0.0.1:1") {
		t.Errorf("a node that nobody could speak to: %v", err)
	}
	if n.ring.Epoch() != epoch {
		t.Errorf("the ring is of epoch %d, and was of %d", n.ring.Epoch(), epoch)
	}
}

// A node that waits for an operator is a member that holds nothing and has no vote, whether
// there is data or not.
func TestAJoinThatAwaitsCommit(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	n.Replica.MarkHoldsData()
	o := aloneOptions(vfs.NewMem())
	o.Name, o.Join, o.AwaitCommit = "beside", []string{n.Members.Gossip().Self().Gossip}, true
	m, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := m.Shutdown(context.Background()); err != nil {
			t.Error(err)
		}
	}()
	soon(t, "both to be connected", func() bool {
		return m.ring.Epoch() != 0 && m.ring.Epoch() == n.ring.Epoch() && m.rpc.Connected(n.id.Node)
	})
	r := n.Ring()
	if s := r.Member(m.id.Node).State; s != ring.Joining || len(r.Voters()) != 1 || r.EffectiveN() != 1 {
		t.Errorf("it is %v; %d voters, %d replicas", s, len(r.Voters()), r.EffectiveN())
	}
}

// A directory that has a ring and no promises as a voter has lost them.
func TestALostRegister(t *testing.T) {
	t.Parallel()
	disk := vfs.NewMem()
	open := func() *Node {
		n, err := Open(aloneOptions(disk))
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	shut := func(n *Node) {
		if err := n.Shutdown(context.Background()); err != nil {
			t.Fatal(err)
		}
	}
	n := open()
	before := n.id.Incarnation
	shut(n)
	n = open()
	if n.id.Incarnation != before {
		t.Error("another life without a reason")
	}
	shut(n)
	if err := (datadir.Register{Dir: datadir.Dir{FS: disk, Path: "data"}}).Remove(); err != nil {
		t.Fatal(err)
	}
	n = open()
	if n.id.Incarnation == before {
		t.Error("it votes in a life whose promises are lost")
	}
	if _, err := n.Members.Change(t.Context(), heavier(n.id.Node)); !errors.Is(err, consensus.ErrNoMajority) {
		t.Errorf("it voted: %v", err)
	}
	if err := n.Members.Recover(t.Context()); err != nil {
		t.Error(err)
	}
	if _, err := n.Members.Change(t.Context(), heavier(n.id.Node)); err != nil {
		t.Error(err)
	}
	shut(n)
}

// BenchmarkChange is a change of the register on real disks, over loopback.
func BenchmarkChange(b *testing.B) {
	for _, size := range []int{1, 3, 5} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			f := openFleet(b, size, func(int) vfs.FS { return vfs.OS{} })
			for b.Loop() {
				if _, err := f.nodes[0].Members.Change(b.Context(), heavier(f.nodes[0].id.Node)); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
