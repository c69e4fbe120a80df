package node

import (
	"context"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"kvstore/cluster/replica"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage"
	"kvstore/storage/key"
	"kvstore/storage/vfs"
)

// outage is a file system whose reads all fail for a time.
type outage struct {
	vfs.FS
	isOn, hasFailed atomic.Bool
}

func (o *outage) Open(name string) (vfs.File, error) {
	f, err := o.FS.Open(name)
	return outageFile{f, o}, err
}

func (o *outage) Create(name string) (vfs.File, error) {
	f, err := o.FS.Create(name)
	return outageFile{f, o}, err
}

type outageFile struct {
	vfs.File
	fs *outage
}

func (f outageFile) ReadAt(p []byte, offset int64) (int, error) {
	if f.fs.isOn.Load() {
		f.fs.hasFailed.Store(true)
		return 0, syscall.EIO
	}
	return f.File.ReadAt(p, offset)
}

// countedNode is a lone node that gets its records as from a repair.
type countedNode struct {
	*Node
	t *testing.T
}

func openCounted(t *testing.T, fs vfs.FS) countedNode {
	o := aloneOptions(fs)
	o.Storage.CacheSize = 1 // so no flush puts a long value into the cache
	n, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Shutdown(context.Background()) })
	return countedNode{n, t}
}

func (n countedNode) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

// store returns the key of the record.
func (n countedNode) store(name string, at time.Time, s vclock.Sibling) []byte {
	var o vclock.Object
	_, err := o.Update(vclock.Dot{Node: 1, Time: hlc.FromTime(at)}, nil, s)
	n.must(err)
	stored := key.AppendUser(nil, uint64(ring.TokenOf(0, []byte(name))), 0, []byte(name))
	n.must(n.Replica.Repair([]replica.Record{{Key: stored, Value: o.Append(nil)}}, 0))
	return stored
}

func (n countedNode) awaitOneKey() {
	soon(n.t, "a count of one key", func() bool {
		keys, err := n.Replica.Count(n.t.Context(), 0, 0, ring.Slots-1)
		return err == nil && keys.Living == 1
	})
}

// The device comes back with all its data, so the engine never marks a loss.
func TestKeyDeletedDuringAnOutageDoesNotCount(t *testing.T) {
	t.Parallel()
	fs := &outage{FS: vfs.NewMem()}
	n, now := openCounted(t, fs), time.Now()
	n.store("{a}goes", now.Add(-time.Second), vclock.Sibling{Kind: vclock.String, Value: make([]byte, longValue)})
	n.store("{a}stays", now, vclock.Sibling{Kind: vclock.String})
	n.must(n.Storage.Flush())
	fs.isOn.Store(true)
	n.store("{a}goes", now, vclock.Sibling{Kind: vclock.Tombstone})
	fs.isOn.Store(false)
	if !fs.hasFailed.Load() {
		t.Fatal("no read has failed")
	}
	token, right := uint64(ring.TokenOf(0, []byte("{a}goes"))), uint64(0)
	for _, name := range [][]byte{[]byte("{a}goes"), []byte("{a}stays")} {
		if k := (replica.Key{Token: ring.TokenOf(0, name), Name: name}); uint64(k.Token)>>storage.SumShift == token>>storage.SumShift {
			record, _ := n.Replica.Load(k)
			right ^= replica.Sum(key.AppendUser(nil, uint64(k.Token), 0, name), record)
		}
	}
	if sum, isExact := n.Storage.LeafSum(token); isExact && sum != right {
		t.Error("the sum of the leaf still has the replaced record, and counts as exact")
	}
	n.awaitOneKey()
}

// The first replica that answers is behind, and has a tombstone.
func TestValueRestoredOverAnOlderVersionCountsOnce(t *testing.T) {
	t.Parallel()
	fs := &rotting{FS: vfs.NewMem()}
	n, now, value := openCounted(t, fs), time.Now(), vclock.Sibling{Kind: vclock.String, Value: make([]byte, longValue)}
	lower := n.store("a", now, value)
	upper := append(slices.Clip(lower), 0)
	n.awaitOneKey()
	n.must(n.Storage.Flush())
	fs.rot(t, n.Node, fs.tables(t)[0]) // only the value table
	soon(t, "the loss of the value", func() bool { return len(n.Storage.LostValues(lower, upper)) > 0 })
	n.store("a", now.Add(-time.Second), vclock.Sibling{Kind: vclock.Tombstone})
	n.store("a", now, value)
	_, err := comparedStore{n.Replica, engine.Store{DB: n.Storage}, n.commits.Commit, n.Keyspace}.ClearRestored(lower, upper, func() {})
	n.must(err)
	n.awaitOneKey()
}
