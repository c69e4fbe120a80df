package node

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/member"
	"kvstore/cluster/op"
	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage"
	"kvstore/storage/vfs"
)

// namedNodes returns the options of nodes that all name each other in cluster.join.
func namedNodes(t *testing.T, size int) []Options {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0") // its port is free at other addresses, too, most likely
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	var join []string
	for i := range size {
		join = append(join, fmt.Sprintf("127.0.78.%d:%s", i+1, port))
	}
	all := make([]Options, size)
	for i := range all {
		all[i] = Options{
			Dir: "data", Storage: storage.Options{FS: vfs.NewMem(), Logger: zerolog.Nop()}, Name: fmt.Sprint("n", i+1),
			Gossip: join[i], RPC: "127.0.0.1:0", Client: fmt.Sprintf("127.0.0.1:%d", i+1), Partitions: 16,
			Join: join, Testing: Testing{BootID: "boot"}, Ops: map[string]*op.Op{}, Logger: zerolog.Nop(),
		}
	}
	return all
}

// Nodes that name each other found one cluster when all of them are there, and before that say
// which are missing. The first of them does not found another cluster after it has lost its
// disk.
func TestNodesThatNameEachOtherFoundACluster(t *testing.T) {
	t.Parallel()
	o := namedNodes(t, 3)
	f := &fleet{t: t, nodes: make([]*Node, len(o)), o: o}
	for i := range 2 {
		f.open(i)
		defer f.shut(i)
	}
	soon(t, "the nodes to say who is missing", func() bool {
		return strings.Contains(f.nodes[0].Ready().Error(), "missing: "+o[2].Gossip) && len(f.nodes[1].Members.Gossip().Members()) == 2
	})
	time.Sleep(time.Second)
	if f.nodes[0].Ring() != nil || f.nodes[1].Ring() != nil {
		t.Fatal("two of three have begun a cluster")
	}
	f.open(2)
	defer f.shut(2)
	soon(t, "one cluster", f.whole)
	r := f.nodes[0].Ring()
	for _, n := range f.nodes {
		if _, err := n.dir.FS.Open("data/" + datadir.PromiseName); err == nil {
			t.Errorf("%s keeps its promise though it is in a cluster", n.o.Name)
		}
	}

	o[0].RPC = f.nodes[0].Self().RPC
	f.shut(0)
	o[0].Storage.FS = vfs.NewMem()
	f.open(0)
	ends(t, f.nodes[0], member.ErrOldPlace)
	f.shut(0)
	f.open(0)
	soon(t, "the first node to be filled", f.whole)
	if now := f.nodes[0].Ring(); now.ClusterID != r.ClusterID || len(now.Members) != 3 {
		t.Errorf("it is in cluster %x with %d members, the others are in %x", now.ClusterID, len(now.Members), r.ClusterID)
	}
}

// Where one name stands for all nodes, their number has to be configured.
func TestNodesBehindOneNameFoundACluster(t *testing.T) {
	t.Parallel()
	o := namedNodes(t, 3)
	name := &headless{}
	for i := range o {
		at, _ := net.ResolveTCPAddr("tcp", o[i].Gossip)
		name.all = append(name.all, at.AddrPort().Addr())
		o[i].Join, o[i].Lookup = []string{fmt.Sprintf("kv.internal:%d", at.Port)}, name.lookup(i)
	}
	f := &fleet{t: t, nodes: make([]*Node, len(o)), o: o}
	for i := range o {
		f.open(i)
	}
	name.whole.Store(true)
	soon(t, "nodes to say that a setting is missing", func() bool {
		return strings.Contains(f.nodes[0].Ready().Error(), "without cluster.join") && len(f.nodes[0].Members.Gossip().Members()) == 3
	})
	for i := range o {
		f.shut(i)
		o[i].InitialSize = 3
	}
	name.whole.Store(false)
	for i := range o {
		f.open(i)
		defer f.shut(i)
	}
	time.Sleep(time.Second)
	if f.nodes[0].Ring() != nil {
		t.Fatal("a node that its name stands for alone has begun a cluster")
	}
	name.whole.Store(true)
	soon(t, "one cluster", f.whole)
}

// Nodes of several machines that would not admit each other found no cluster, and say what is
// missing.
func TestAClusterOfStrangersIsNotFounded(t *testing.T) {
	t.Parallel()
	o := namedNodes(t, 2)
	for i := range o {
		o[i].RejectUnauthenticated = func(net.Addr) bool { return true }
	}
	f := &fleet{t: t, nodes: make([]*Node, len(o)), o: o}
	for i := range o {
		f.open(i)
		defer f.shut(i)
	}
	for _, n := range f.nodes {
		soon(t, "the node to say what is missing", func() bool { return strings.Contains(n.Ready().Error(), "same cluster.secret") })
		if n.Ring() != nil {
			t.Error("a cluster has begun")
		}
	}
}

// A cluster with protection refuses nodes that nothing authenticates, with the reason. A cluster
// without protection admits them.
func TestStrangersAreRefused(t *testing.T) {
	t.Parallel()
	for _, protected := range []bool{true, false} {
		n := openAlone(t, func(o *Options) { o.RejectUnauthenticated = func(net.Addr) bool { return protected } })
		o := Options{
			Dir: "data", Storage: storage.Options{FS: vfs.NewMem(), Logger: zerolog.Nop()}, Name: "stranger",
			Gossip: "127.0.0.1:0", RPC: "127.0.0.1:0", Client: "127.0.0.1:2", Join: []string{n.Members.Gossip().Self().Gossip},
			Testing: Testing{BootID: "boot"}, Ops: map[string]*op.Op{}, Logger: zerolog.Nop(),
		}
		m, err := Open(o)
		if err != nil {
			t.Fatal(err)
		}
		soon(t, "an outcome", func() bool {
			if !protected {
				return m.Ready() == nil
			}
			return strings.Contains(m.Ready().Error(), "lets in nodes of its own machine only")
		})
		if (m.Ring() == nil) != protected || len(n.Ring().Members) == 2 == protected {
			t.Errorf("protected %v: %d members", protected, len(n.Ring().Members))
		}
		if _, err := m.rpc.Call(t.Context(), n.rpc.Addr().String(), &wire.Message{Kind: wire.Control, Method: uint8(call.Ring)}); (err == nil) == protected {
			t.Errorf("protected %v: a request is answered with %v", protected, err)
		}
		if err := m.Shutdown(t.Context()); err != nil {
			t.Error(err)
		}
	}
}
