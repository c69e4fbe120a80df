package node

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/rs/zerolog"

	"kvstore/cluster/hints"
	"kvstore/cluster/replica"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/storage"
	"kvstore/storage/key"
	"kvstore/storage/vfs"
)

// damageTables damages the first block of each table.
func damageTables(t *testing.T, fs vfs.FS) {
	t.Helper()
	names, err := fs.List("data")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if !strings.HasSuffix(name, ".sst") {
			continue
		}
		data, err := vfs.ReadFile(fs, "data/"+name)
		if err != nil {
			t.Fatal(err)
		}
		data[40] ^= 1
		if err := vfs.WriteFile(fs, "data/"+name, data); err != nil {
			t.Fatal(err)
		}
	}
}

// rotting is a file system whose files can be damaged while they are open.
type rotting struct {
	vfs.FS
	rotten sync.Map // by name
}

func (r *rotting) Open(name string) (vfs.File, error) {
	f, err := r.FS.Open(name)
	return &rottingFile{f, r, name}, err
}

func (r *rotting) Create(name string) (vfs.File, error) {
	f, err := r.FS.Create(name)
	return &rottingFile{f, r, name}, err
}

// tables returns the names of all tables.
func (r *rotting) tables(t *testing.T) (names []string) {
	t.Helper()
	names, err := r.List("data")
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, ".sst") })
}

// rot damages all tables but some, and has a node read them.
func (r *rotting) rot(t *testing.T, n *Node, but ...string) {
	t.Helper()
	for _, name := range r.tables(t) {
		if !slices.Contains(but, name) {
			r.rotten.Store("data/"+name, true)
		}
	}
	if err := n.Storage.Scrub(t.Context()); err != nil {
		t.Fatal(err)
	}
}

type rottingFile struct {
	vfs.File
	fs   *rotting
	name string
}

func (f *rottingFile) ReadAt(p []byte, offset int64) (int, error) {
	n, err := f.File.ReadAt(p, offset)
	if _, rotten := f.fs.rotten.Load(f.name); rotten && offset <= 40 && 40 < offset+int64(n) {
		p[40-offset] ^= 1
	}
	return n, err
}

// Reads of the records that damage costs the only replica fail until the operator has it go on
// without them.
func TestForgetLost(t *testing.T) {
	t.Parallel()
	fs := &rotting{FS: vfs.NewMem()}
	n, err := Open(aloneOptions(fs))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Shutdown(context.Background()) })
	name := []byte("a")
	k := replica.Key{Token: ring.TokenOf(0, name), Name: name}
	if _, err := n.Storage.Set(key.AppendUser(nil, uint64(k.Token), 0, name), []byte("v")); err != nil {
		t.Fatal(err)
	}
	if err := n.Storage.Flush(); err != nil {
		t.Fatal(err)
	}
	fs.rot(t, n)
	soon(t, "the damage to be set aside", func() bool { return n.Storage.Metrics().DamageFound != 0 && len(n.Storage.Lost()) > 0 })
	if _, err := n.Replica.Load(k); !storage.IsCorrupt(err) {
		t.Errorf("what is lost answers %v", err)
	}
	if _, err := n.Repair.Repair(0, ring.Partition(n.Ring().Q-1), true); err != nil {
		t.Fatal(err)
	}
	soon(t, "the repair to end", func() bool { return !n.Repair.LastRepair().Ended.IsZero() })
	if job := n.Repair.LastRepair(); !job.Complete {
		t.Errorf("%+v", job)
	}
	if object, err := n.Replica.Load(k); err != nil || len(object) > 0 {
		t.Errorf("%q is there, %v", object, err)
	}
}

// Damage costs a copy the deletion of a key, so the old value appears again. The copy gives it
// up for good once it is known that other replicas have nothing of it.
func TestAValueThatDamageRevivesIsRemoved(t *testing.T) {
	t.Parallel()
	fs := &rotting{FS: vfs.NewMem()}
	n, err := Open(aloneOptions(fs))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Shutdown(context.Background()) })
	name := []byte("a")
	k := replica.Key{Token: ring.TokenOf(0, name), Name: name}
	at := key.AppendUser(nil, uint64(k.Token), 0, name)
	var old vclock.Object
	if _, err := old.Update(vclock.Dot{Node: 1, Time: 100}, nil, vclock.Sibling{Kind: vclock.String, Value: []byte("v")}); err != nil {
		t.Fatal(err)
	}
	if _, err := n.Storage.Set(at, old.Append(nil)); err != nil {
		t.Fatal(err)
	}
	if err := n.Storage.Flush(); err != nil {
		t.Fatal(err)
	}
	before := fs.tables(t)
	if _, err := n.Storage.Delete(at); err != nil {
		t.Fatal(err)
	}
	if err := n.Storage.Flush(); err != nil {
		t.Fatal(err)
	}
	fs.rot(t, n, before...)
	soon(t, "the damage to be set aside", func() bool { return len(n.Storage.Lost()) > 0 })
	s := comparedStore{n.Replica, engine.Store{DB: n.Storage}, n.commits.Commit, n.Keyspace}
	left := 0
	if err := s.ScanLeft(at, append(at, 0), func(_, value []byte) bool { left += len(value); return true }); err != nil || left == 0 {
		t.Fatalf("%d bytes are left, %v", left, err)
	}
	if _, err := n.Replica.Load(k); !storage.IsCorrupt(err) {
		t.Errorf("what is lost answers %v", err)
	}
	if yielded, err := s.DropOld(at, 99); yielded || err != nil {
		t.Errorf("what is later yields: %v, %v", yielded, err)
	}
	if yielded, err := s.DropOld(at, 100); !yielded || err != nil {
		t.Errorf("it yields: %v, %v", yielded, err)
	}
	for range 2 {
		if object, err := n.Replica.Load(k); err != nil || len(object) > 0 {
			t.Errorf("%q is there, %v", object, err)
		}
		if err := s.DB.ClearLost(at, append(at, 0)); err != nil {
			t.Fatal(err)
		}
	}
}

// A node knows after a start what its copies lack, although damage has cost the records that say
// so while it ran. If damage costs them while the node is stopped, it continues as a node that
// has lost data.
func TestLostCopiesAreKnownAfterDamage(t *testing.T) {
	t.Parallel()
	for name, running := range map[string]bool{"running": true, "stopped": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			fs := &rotting{FS: vfs.NewMem()}
			open := func() *Node {
				n, err := Open(aloneOptions(fs))
				if err != nil {
					t.Fatal(err)
				}
				return n
			}
			n := open()
			n.Coordination.NoteLostRecords(3)
			if err := n.Repair.Appoint([]ring.Partition{5}); err != nil {
				t.Fatal(err)
			}
			if _, err := n.Storage.Set(key.AppendUser(nil, 1, 0, []byte("a")), []byte("v")); err != nil { // it is not empty
				t.Fatal(err)
			}
			if err := n.Storage.Flush(); err != nil {
				t.Fatal(err)
			}
			if running {
				fs.rot(t, n)
				soon(t, "the damage to be given up", func() bool {
					own := func(r storage.Range) bool { return bytes.Compare(r.Hi, []byte{key.FirstSpace}) > 0 }
					return n.Storage.Metrics().DamageFound != 0 && !slices.ContainsFunc(n.Storage.Lost(), own)
				})
			}
			before := n.id.Incarnation
			if err := n.Shutdown(context.Background()); err != nil {
				t.Fatal(err)
			}
			if !running {
				damageTables(t, fs)
			}
			n = open()
			defer func() {
				if err := n.Shutdown(context.Background()); err != nil {
					t.Error(err)
				}
			}()
			if same := n.id.Incarnation == before; same != running {
				t.Errorf("the same incarnation: %v", same)
			}
			if !running {
				return // the new one has lost nothing yet, and its copies are filled
			}
			anew, err := n.lostWrites()
			if want := []ring.Partition{3, 5}; err != nil || !slices.Equal(anew, want) {
				t.Errorf("it makes no events of %v, %v; want %v", anew, err, want)
			}
			if b, err := (comparedStore{n.Replica, engine.Store{DB: n.Storage}, n.commits.Commit, n.Keyspace}).Marks(5); err != nil || b == nil {
				t.Errorf("how a copy stands is forgotten: %v", err)
			}
		})
	}
}

// A node whose system records are damaged starts without what is lost of them.
func TestDamagedSystemRecordsDoNotStopTheStart(t *testing.T) {
	t.Parallel()
	fs := vfs.NewMem()
	o := aloneOptions(fs)
	n, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	for i := range byte(100) {
		if _, err := n.Storage.Set(key.AppendSystem(nil, 0x7f, []byte{i}), make([]byte, 100)); err != nil {
			t.Fatal(err)
		}
	}
	if err := n.Storage.Flush(); err != nil {
		t.Fatal(err)
	}
	if err := n.Shutdown(context.Background()); err != nil {
		t.Fatal(err)
	}
	damageTables(t, fs)
	if n, err = Open(o); err != nil {
		t.Fatal(err)
	}
	if m := n.Storage.Metrics(); m.DamageFound == 0 || m.LostRanges != 0 {
		t.Errorf("damage %d, lost ranges %d", m.DamageFound, m.LostRanges)
	}
	if _, _, err := n.Storage.Get(nil, key.AppendSystem(nil, 0x7f, []byte{0})); err != nil {
		t.Error(err)
	}
	if err := n.Shutdown(context.Background()); err != nil {
		t.Fatal(err)
	}
}

// Hints that are lost to damage are not counted any more. Hints whose end is lost are there
// again, and are counted.
func TestHintsAreCountedAfterDamage(t *testing.T) {
	t.Parallel()
	for _, ended := range []bool{false, true} {
		fs := vfs.NewMem()
		n := openAloneOn(t, fs)
		<-n.Handoff.Counted()
		amongFive(t, n) // no pass begins for a member that is away
		const keys = 10
		target := n.id.Node + 1
		n.owe(t, target, keys)
		tables := n.flushed(t, fs)
		if ended {
			n.endOwed(t, target, keys)
			tables = n.flushed(t, fs)
		}
		if err := fs.Flip("data/"+tables[len(tables)-1], 40, 0); err != nil {
			t.Fatal(err)
		}
		if err := n.Storage.Scrub(t.Context()); err != nil && !engine.IsDamage(engine.Error(err)) {
			t.Fatal(err)
		}
		soon(t, "the damage to be given up", func() bool { return n.Storage.Metrics().DamageFound > 0 && len(n.Storage.Lost()) == 0 })
		want := int64(0)
		if ended {
			want = keys
		}
		soon(t, "what is there now to be counted", func() bool {
			s := n.Handoff.Hints().Stats()
			i := slices.IndexFunc(s, func(s hints.Stat) bool { return s.Target == target })
			return len(n.Handoff.Hints().Doubtful()) == 0 && n.Handoff.Hints().HasHints(target) == ended && s[i].Count == want
		})
	}
}

// flushed has a node flush, and returns the names of its tables, the newest last.
func (n *Node) flushed(t *testing.T, fs *vfs.Mem) []string {
	t.Helper()
	if err := n.Storage.Flush(); err != nil {
		t.Fatal(err)
	}
	names, err := fs.List("data")
	if err != nil {
		t.Fatal(err)
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, ".sst") })
	slices.Sort(names)
	return names
}

// owe has a node keep hints of some keys for another one.
func (n *Node) owe(t *testing.T, target ring.NodeID, keys byte) {
	t.Helper()
	for i := range keys {
		k := replica.Key{Token: ring.TokenOf(0, []byte{i}), Name: []byte{i}}
		ran, err := n.Replica.TryBeside(k, func(beside []replica.Record) []replica.Record {
			beside, _ = n.Handoff.Hints().Add(beside, target, k, 100)
			return beside
		})
		if !ran || err != nil {
			t.Fatal(ran, err)
		}
	}
}

// endOwed ends the hints that owe made.
func (n *Node) endOwed(t *testing.T, target ring.NodeID, keys byte) {
	t.Helper()
	for i := range keys {
		h := hints.Hint{Target: target, Key: replica.Key{Token: ring.TokenOf(0, []byte{i}), Name: []byte{i}}, Size: 101}
		ran, err := n.Replica.TryBeside(h.Key, func(beside []replica.Record) []replica.Record { return n.Handoff.Hints().End(beside, &h, true) })
		if !ran || err != nil {
			t.Fatal(ran, err)
		}
	}
}

// No node may have a hint for the writes that a full disk refuses. So everything that the node
// holds is compared once there is room.
func TestAFullDiskIsFollowedByAComparison(t *testing.T) {
	t.Parallel()
	disk := vfs.NewMem()
	n := openAloneOn(t, disk)
	n.fillDisk(disk)
	before := n.Repair.Metrics.Rounds.Load()
	refuses := n.Handoff.WatchDisk(false) // as watch does, which may look too late
	disk.SetCapacity(-1)
	soon(t, "the node to take writes", func() bool { return n.Storage.WriteError() == nil })
	if !refuses || n.Handoff.WatchDisk(refuses) {
		t.Error("it is not known that the node refused writes for a while")
	}
	soon(t, "all partitions to be compared", func() bool { return n.Repair.Metrics.Rounds.Load() >= before+uint64(n.Ring().Q) })
}

// Lost records that cannot be given up because the disk is full are given up once it has room.
func TestDamageIsGivenUpAfterAFullDisk(t *testing.T) {
	t.Parallel()
	disk := vfs.NewMem()
	o := aloneOptions(disk)
	failed := make(chan struct{})
	o.Logger = zerolog.New(writerFunc(func(line []byte) {
		if bytes.Contains(line, []byte("cannot be given up yet")) {
			close(failed) // it is said once
		}
	}))
	n, _ := openUnwatched(t, o)
	amongFive(t, n) // no pass begins for a member that is away
	n.owe(t, n.id.Node+1, 10)
	tables := n.flushed(t, disk)
	if err := disk.Flip("data/"+tables[len(tables)-1], 40, 0); err != nil {
		t.Fatal(err)
	}
	if err := n.Storage.Scrub(t.Context()); err != nil && !engine.IsDamage(engine.Error(err)) {
		t.Fatal(err)
	}
	soon(t, "the damage to be set aside", func() bool { return len(n.Storage.Lost()) > 0 })
	n.fillDisk(disk)
	n.work.Go(n.damage.run)
	n.work.Go(n.Handoff.Run)
	<-failed
	disk.SetCapacity(-1)
	soon(t, "the damage to be given up", func() bool { return len(n.Storage.Lost()) == 0 && len(n.Handoff.Hints().Doubtful()) == 0 })
}

type writerFunc func([]byte)

func (f writerFunc) Write(b []byte) (int, error) { f(b); return len(b), nil }

// fillDisk writes until a node's disk has no room.
func (n *Node) fillDisk(disk *vfs.Mem) {
	disk.SetCapacity(1)
	for n.Storage.WriteError() == nil { // the log has room of its own for a while
		if _, err := n.Storage.Set(key.AppendSystem(nil, 0x7f, nil), make([]byte, 64<<10)); err == nil {
			_ = n.Storage.Commit() // it is to fail
		}
	}
}
