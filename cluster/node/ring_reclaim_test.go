package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/hints"
	"kvstore/cluster/member"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/storage"
	"kvstore/storage/vfs"
)

// A node whose directory was emptied takes its old place in the ring, in a new incarnation. The
// other replicas fill it before it answers reads of its own.
func TestAnEmptiedDirectoryTakesItsOldPlace(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	put := &op.Op{Name: "put", Write: true, Depends: op.Never, Run: func(c *op.Call) { c.Put(c.Args[0], 0) }}
	get := &op.Op{Name: "get", Run: func(c *op.Call) { c.Out = append(c.Out, c.Value...) }}
	o := Options{
		Dir: "data", Storage: storage.Options{FS: vfs.NewMem(), Logger: zerolog.Nop()}, Name: "beside",
		Gossip: "127.0.0.1:0", RPC: "127.0.0.1:0", Client: "127.0.0.1:2", Join: []string{n.Members.Gossip().Self().Gossip},
		Testing: Testing{BootID: "boot"}, Ops: map[string]*op.Op{"put": put}, Logger: zerolog.Nop(),
	}
	open := func() *Node { return openAt(t, o) }
	shut := func(m *Node) {
		if err := m.Shutdown(context.Background()); err != nil {
			t.Fatal(err)
		}
	}
	m := open()
	soon(t, "both to be connected", func() bool {
		return m.ring.Epoch() != 0 && m.ring.Epoch() == n.ring.Epoch() && m.rpc.Connected(n.id.Node)
	})
	const keys = 200
	key := func(i int) []byte { return fmt.Appendf(nil, "key%d", i) }
	for i := range keys {
		soon(t, "a write", func() bool {
			return n.Requests.Do(t.Context(), &op.Request{Op: put, Key: key(i), Args: [][]byte{key(i)}, Levels: op.Levels{W: op.All, Timeout: time.Second}}) == nil
		})
	}
	id, incarnation := m.id.Node, m.id.Incarnation
	o.RPC, o.Gossip = m.Self().RPC, m.Members.Gossip().Self().Gossip
	shut(m)
	oldDisk := o.Storage.FS

	o.Storage.FS = vfs.NewMem()
	m = open()
	ends(t, m, member.ErrOldPlace)
	shut(m)
	m = open()
	defer shut(m)
	if m.id.Node != id || m.id.Incarnation == incarnation {
		t.Fatalf("it is %v in incarnation %x, and was %v in %x", m.id.Node, m.id.Incarnation, id, incarnation)
	}
	if m.Repair.Metrics.Filling.Load() == 0 && m.Repair.Metrics.Filled.Load() == 0 {
		t.Error("nothing is to be filled")
	}
	soon(t, "filling", func() bool { return m.Repair.Metrics.Filling.Load() == 0 })
	if f := m.Repair.LastFill(); f.Done != f.Partitions || f.Partitions == 0 || f.Keys < keys || f.Bytes == 0 || f.Ended.Before(f.Began) {
		t.Errorf("the refill of %d keys was %+v", keys, f)
	}
	for i := range keys {
		r := &op.Request{Op: get, Key: key(i), Levels: op.Levels{R: op.One, Timeout: time.Minute}}
		if err := m.Requests.Do(t.Context(), r); err != nil || string(r.Out) != string(key(i)) {
			t.Fatalf("key %d is %q, %v", i, r.Out, err)
		}
	}

	// The old disk is found, and started as what it was.
	o.Storage.FS, o.RPC, o.Gossip = oldDisk, "127.0.0.1:0", "127.0.0.1:0"
	old := open()
	defer shut(old)
	if err := ends(t, old, member.ErrPlaceTaken); !strings.Contains(err.Error(), "this directory is old") {
		t.Error(err)
	}
	if old.rpc.Connected(n.id.Node) {
		t.Error("the old disk has its place again")
	}
	soon(t, "the node to be connected", func() bool { return m.rpc.Connected(n.id.Node) && n.rpc.Connected(id) })
}

// So does a node that was started at other addresses, as a new machine of the same name.
func TestAnEmptiedDirectoryTakesItsOldPlaceElsewhere(t *testing.T) {
	t.Parallel()
	f := openFleet(t, 3, inMemory)
	id, at := f.nodes[2].id.Node, f.nodes[2].Self().RPC
	f.shut(2)
	f.o[2].Storage.FS, f.o[2].Gossip, f.o[2].RPC, f.o[2].Join = vfs.NewMem(), "127.0.0.1:0", "127.0.0.1:0", []string{f.o[0].Gossip}
	f.open(2)
	ends(t, f.nodes[2], member.ErrOldPlace)
	f.shut(2)
	f.open(2)
	soon(t, "the node to have its place", f.whole)
	if now := f.nodes[2]; now.id.Node != id || now.Self().RPC == at || len(now.Ring().Members) != 3 {
		t.Errorf("it is %v at %s in a ring of %d, and was %v at %s", now.id.Node, now.Self().RPC, len(now.Ring().Members), id, at)
	}
}

// ends waits until a node gives up, and checks the reason.
func ends(t *testing.T, n *Node, why error) error {
	t.Helper()
	select {
	case err := <-n.Members.Refused():
		if !errors.Is(err, why) {
			t.Fatal(err)
		}
		return err
	case <-time.After(2 * time.Minute):
		t.Fatalf("it goes on, in spite of %v", why)
	}
	return nil
}

// A copy of a running node's directory does not get the node's place while that node lives.
func TestACopyOfARunningNodeIsRefused(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	disk := vfs.NewMem()
	o := Options{
		Dir: "data", Storage: storage.Options{FS: disk, Logger: zerolog.Nop()}, Name: "beside",
		Gossip: "127.0.0.1:0", RPC: "127.0.0.1:0", Client: "127.0.0.1:2", Join: []string{n.Members.Gossip().Self().Gossip},
		Testing: Testing{BootID: "boot"}, Ops: map[string]*op.Op{}, Logger: zerolog.Nop(),
	}
	open := func() *Node {
		m, err := Open(o)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := m.Shutdown(context.Background()); err != nil {
				t.Error(err)
			}
		})
		return m
	}
	m := open()
	soon(t, "both to be connected", func() bool { return n.rpc.Connected(m.id.Node) && m.rpc.Connected(n.id.Node) })
	o.Storage.FS, o.Testing.BootID = disk.Clone(), "another machine"
	var refusal atomic.Pointer[error]
	o.Testing.Transport = func(h rpc.Handler, o rpc.Options) (Transport, error) {
		o.Displaced = func(_ ring.NodeID, err error) { refusal.Store(&err) }
		return rpc.New(o)
	}
	c := open()
	if c.id.Node != m.id.Node || c.id.Incarnation == m.id.Incarnation || c.id.Since <= m.id.Since {
		t.Fatalf("the copy is %+v, of %+v", c.id, m.id)
	}
	soon(t, "the copy to be refused", func() bool { return refusal.Load() != nil })
	if err := *refusal.Load(); !errors.Is(err, rpc.ErrHeld) || !strings.Contains(err.Error(), "is there, or may be, with another directory") {
		t.Error(err)
	}
	if !n.rpc.Connected(m.id.Node) || c.rpc.Connected(n.id.Node) {
		t.Error("the copy was let in")
	}
}

// A node whose process ended between taking the ring of its old place and becoming that member
// is no member, as before. A node of which only the identity is left is filled too.
func TestAnIncompleteDirectoryIsFilled(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	disk := vfs.NewMem()
	o := aloneOptions(disk)
	o.Name, o.Join = "beside", []string{n.Members.Gossip().Self().Gossip}
	if err := disk.MkdirAll("data"); err != nil {
		t.Fatal(err)
	}
	if err := (datadir.Dir{FS: disk, Path: "data"}).SaveRing(withAnother(t, n)); err != nil {
		t.Fatal(err)
	}
	open := func() *Node {
		m, err := Open(o)
		if err != nil {
			t.Fatal(err)
		}
		soon(t, "it to be in the ring", func() bool {
			return m.ring.Epoch() != 0 && m.ring.Epoch() == n.ring.Epoch() && m.rpc.Connected(n.id.Node)
		})
		return m
	}
	m := open()
	before := m.id
	if err := m.Shutdown(context.Background()); err != nil {
		t.Fatal(err)
	}
	o.Storage.FS = vfs.NewMem()
	if err := o.Storage.FS.MkdirAll("data"); err != nil {
		t.Fatal(err)
	}
	if err := (datadir.Dir{FS: o.Storage.FS, Path: "data"}).SaveIdentity(before); err != nil {
		t.Fatal(err)
	}
	m = open()
	defer func() {
		if err := m.Shutdown(context.Background()); err != nil {
			t.Error(err)
		}
	}()
	if m.id.Node != before.Node || m.id.Incarnation == before.Incarnation {
		t.Errorf("it was %+v and is %+v", before, m.id)
	}
	soon(t, "filling", func() bool { return m.Repair.Metrics.Filled.Load() > 0 && m.Repair.Metrics.Filling.Load() == 0 })
}

// A copy of a directory that is put in the place of its node is filled before it answers reads.
// Writes may have been acknowledged with the help of what it lacks.
func TestAnOldCopyIsFilled(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	m := openBeside(t, n)
	disk := m.dir.FS.(*vfs.Mem).Clone()
	if err := m.Shutdown(context.Background()); err != nil {
		t.Fatal(err)
	}
	id := m.id
	id.Location, id.Clean = datadir.Location{File: "1:2"}, true
	if err := (datadir.Dir{FS: disk, Path: "data"}).SaveIdentity(id); err != nil {
		t.Fatal(err)
	}
	o := m.o
	o.Storage.FS = disk
	db, err := storage.Open(o.Dir, o.Storage)
	if err != nil {
		t.Fatal(err)
	}
	owed := hints.AppendKey(nil, n.id.Node, replica.Key{Token: ring.TokenOf(0, []byte("k")), Name: []byte("k")})
	if _, err := db.Set(owed, make([]byte, 9)); err != nil {
		t.Fatal(err)
	}
	owner := &engineOwner{dir: datadir.Dir{FS: disk, Path: o.Dir}, store: engine.Store{DB: db}, log: o.Logger}
	_, err = owner.inspectCopy(datadir.Location{File: "1:3"})
	// The records that the other lacked then may have been deleted since, and their tombstones
	// collected.
	_, owes, errHint := db.Get(nil, owed)
	if err := errors.Join(err, errHint, db.Close()); err != nil || owes {
		t.Fatalf("it owes the other what that lacked when the copy was made: %v, %v", owes, err)
	}
	m, err = Open(o)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := m.Shutdown(context.Background()); err != nil {
			t.Error(err)
		}
	}()
	if m.id.Node != id.Node || m.id.Incarnation == id.Incarnation || m.Repair.Metrics.Filling.Load() == 0 && m.Repair.Metrics.Filled.Load() == 0 {
		t.Errorf("it was %+v, is %+v, and %d partitions are filled", id, m.id, m.Repair.Metrics.Filling.Load())
	}
	soon(t, "filling", func() bool { return m.Repair.Metrics.Filling.Load() == 0 })
}
