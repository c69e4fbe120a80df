package node

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"kvstore/cluster/keyspace"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage"
	"kvstore/storage/key"
	"kvstore/storage/vfs"
	"kvstore/tests/need"
)

// meteredDisk counts the bytes that are read from tables, those that are written, and the open tables.
type meteredDisk struct {
	vfs.FS
	read, written, open atomic.Int64
}

type meteredFile struct {
	vfs.File
	disk   *meteredDisk
	isRead bool
}

func (d *meteredDisk) Open(name string) (vfs.File, error) {
	f, err := d.FS.Open(name)
	if err != nil || !strings.HasSuffix(name, ".sst") {
		return f, err
	}
	d.open.Add(1)
	return meteredFile{f, d, true}, nil
}

func (d *meteredDisk) Create(name string) (vfs.File, error) {
	f, err := d.FS.Create(name)
	return meteredFile{f, d, false}, err
}

func (f meteredFile) ReadAt(p []byte, at int64) (int, error) {
	f.disk.read.Add(int64(len(p)))
	return f.File.ReadAt(p, at)
}

func (f meteredFile) Write(p []byte) (int, error) {
	f.disk.written.Add(int64(len(p)))
	return f.File.Write(p)
}

func (f meteredFile) WriteAt(p []byte, at int64) (int, error) {
	f.disk.written.Add(int64(len(p)))
	return f.File.WriteAt(p, at)
}

func (f meteredFile) Close() error {
	if f.isRead {
		f.disk.open.Add(-1)
	}
	return f.File.Close()
}

// bigNode has all its keys in one slot, as large as those of a node with 100 GB or 1 TB.
type bigNode struct {
	*Node
	t    *testing.T
	mem  *vfs.Mem
	disk *meteredDisk
	keys int
	term vclock.Term // of the records that store writes
}

const bigValue, bigOpenTables = 4000, 4

func bigOptions(disk vfs.FS) func(*Options) {
	return func(o *Options) {
		o.Storage.FS, o.Storage.CacheSize, o.Storage.MemtableSize, o.Storage.MaxOpenTables = disk, 1<<20, 16<<20, bigOpenTables
		o.Storage.L0Trigger = 20 // each start adds a table, and no merge is to be counted
	}
}

// start starts the node again. The engine replays its log, as after a kill.
func (b *bigNode) start() {
	if b.Node != nil {
		b.must(b.Shutdown(b.t.Context()))
	}
	b.disk = &meteredDisk{FS: b.mem}
	b.Node = openAlone(b.t, bigOptions(b.disk))
	soon(b.t, "the node to serve", func() bool { return b.Ready() == nil })
}

func (b *bigNode) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

// store writes a key at this node only.
func (b *bigNode) store(db uint8, i int, s vclock.Sibling) {
	name := fmt.Appendf(nil, "{a}%d", i)
	k := replica.Key{Token: ring.TokenOf(db, name), DB: db, Name: name}
	var o vclock.Object
	old, err := b.Replica.Load(k)
	if b.must(err); old != nil {
		b.must(o.Decode(old))
	}
	_, err = o.Update(vclock.Dot{Node: 1, Time: b.now()}, nil, s)
	b.must(err)
	o.Term = b.term
	b.must(b.Replica.Repair([]replica.Record{{Key: key.AppendUser(nil, uint64(k.Token), db, name), Value: o.Append(nil)}}, 0))
}

func (b *bigNode) now() hlc.Timestamp {
	at, err := b.clock.Now()
	b.must(err)
	return at
}

func bigString(deadline int64) vclock.Sibling {
	value := make([]byte, 0, bigValue)
	for len(value) < bigValue {
		value = binary.BigEndian.AppendUint64(value, rand.Uint64())
	}
	return vclock.Sibling{Kind: vclock.String, Value: value, Deadline: deadline}
}

// costs checks that a start and fn read at most a share of the data. The start empties the cache.
func (b *bigNode) costs(what string, share float64, fn func()) {
	b.t.Helper()
	b.start()
	fn()
	b.within(what, b.disk.read.Load(), share*float64(b.keys*bigValue))
}

func (b *bigNode) within(what string, got int64, most float64) {
	b.t.Helper()
	if b.t.Logf("%s: %d, at most %.0f", what, got, most); float64(got) > most {
		b.t.Fail()
	}
}

func (b *bigNode) hasKeys(n *Node, db uint8, want int) {
	b.t.Helper()
	if got, err := n.Replica.Count(b.t.Context(), db, 0, ring.Slots-1); got.Living != int64(want) || err != nil {
		b.t.Errorf("database %d has %d keys (%v), want %d", db, got.Living, err, want)
	}
}

// Work follows what has changed, not what is stored.
func TestWorkFollowsChanges(t *testing.T) {
	need.Long(t)
	t.Parallel()
	for _, keys := range []int{1500, 15000} {
		t.Run(fmt.Sprint(keys), func(t *testing.T) {
			b := &bigNode{t: t, mem: vfs.NewMem(), keys: keys}
			b.start()
			for i := range keys {
				b.store(0, i, bigString(0))
			}
			b.must(b.Storage.Compact())
			b.store(1, 0, bigString(0))
			b.costs("a start", 0.01, func() {
				b.hasKeys(b.Node, 0, keys)
				b.hasKeys(b.Node, 1, 1)
			})
			b.within("open tables", b.disk.open.Load(), bigOpenTables+1)
			b.costs("a scan of a small database", 0.02, b.scanSmall)
			b.costs("its flush", 0.02, func() {
				b.must(b.Keyspace.Flush(t.Context(), 1))
				soon(t, "the purge", func() bool { return b.Replica.Unpurged() == 0 })
			})
			b.store(0, 7, vclock.Sibling{Kind: vclock.Tombstone})
			b.costs("the collection of a tombstone", 0.04, b.collectOne)
			b.store(0, 7, bigString(time.Now().Add(time.Hour).UnixMilli()))
			b.costs("a start with deadlines", 0.01, func() { b.hasKeys(b.Node, 0, keys) })
			b.costs("an expiry", 0.04, b.expireOne)
			b.joinAndRepair()
		})
	}
}

func TestRemovalsOfLongStringsReadOnlyHeads(t *testing.T) {
	t.Parallel()
	b := &bigNode{t: t, mem: vfs.NewMem(), keys: 1000}
	b.start()
	for i := range b.keys {
		b.store(uint8(i%2), i, bigString(int64(i%2))) // those of database 1 have expired
	}
	b.must(b.Storage.Compact())
	b.costs("a flush and a collection", 0.25, func() {
		b.must(b.Keyspace.Flush(t.Context(), 0))
		soon(t, "the records to go", func() bool {
			b.Replica.SetDeathHorizon(0, ring.Slots-1, b.now())
			_, err := b.Replica.Collect(0, ring.Slots-1, func(int) bool { return true })
			b.must(err)
			all, _ := b.Replica.Bytes(0, ring.Slots-1)
			return all == 0
		})
	})
	if sum := b.Storage.Sum(0, storage.SumLeaves); sum != 0 {
		t.Errorf("the sum of no records is %x", sum)
	}
}

func (b *bigNode) scanSmall() {
	page, err := b.Keyspace.Scan(b.t.Context(), keyspace.Query{DB: 1, Slots: ring.AllSlots(), Count: 10})
	if len(page.Keys) != 1 || page.Cursor != 0 || err != nil {
		b.t.Errorf("the scan returns %v, %v", page, err)
	}
}

func (b *bigNode) collectOne() {
	b.Replica.SetDeathHorizon(0, ring.Slots-1, b.now())
	_, err := b.Replica.Collect(0, ring.Slots-1, func(int) bool { return true })
	b.must(err)
	soon(b.t, "the tombstone to go", func() bool { _, deleted := b.Replica.Bytes(0, ring.Slots-1); return deleted == 0 })
	b.hasKeys(b.Node, 0, b.keys-1)
	b.hasKeys(b.Node, 1, 0)
}

func (b *bigNode) expireOne() {
	b.hasKeys(b.Node, 0, b.keys)
	later, found := hlc.FromTime(time.Now().Add(2*time.Hour)), 0
	b.must(b.Replica.EachExpired(0, ring.Slots-1, later, later, new(replica.ExpiredScan), func(keys []replica.Key) error {
		found += len(keys)
		return nil
	}))
	if found != 1 {
		b.t.Errorf("%d keys expire", found)
	}
}

// join returns a new node that has got a copy of the keys.
func (b *bigNode) join() (*Node, ring.Partition) {
	disk := &meteredDisk{FS: vfs.NewMem()}
	m := openBeside(b.t, b.Node, bigOptions(disk))
	p := b.Ring().PartitionOf(ring.TokenOf(0, []byte("{a}")))
	soon(b.t, "the copy", func() bool {
		return m.Ring().Holds(p, m.id.Node) && len(m.Ring().Transfers)+len(b.Ring().Transfers) == 0
	})
	b.must(m.Storage.Flush())
	b.within("written by a joining node", disk.written.Load(), 1.5*float64(b.keys*bigValue))
	b.hasKeys(m, 0, b.keys)
	if got, want := m.Storage.Calendar().Append(nil), b.Storage.Calendar().Append(nil); string(got) != string(want) {
		b.t.Errorf("the copy has the calendar %x, want %x", got, want)
	}
	return m, p
}

func TestStrictKeysFillANodeAsTables(t *testing.T) {
	need.Long(t)
	t.Parallel()
	b := &bigNode{t: t, mem: vfs.NewMem(), keys: 1500}
	b.start()
	for i := range b.keys {
		b.term = vclock.Term(3 + i%2)
		b.store(0, i, bigString(0))
	}
	if m, p := b.join(); m.Terms().At(p).Promised() < 4 {
		t.Errorf("the copy has records of the term 4, and has promised %d", m.Terms().At(p).Promised())
	}
}

func (b *bigNode) joinAndRepair() {
	m, p := b.join()
	before := b.disk.read.Load()
	const changed = 10
	for i := range changed {
		b.store(0, i, bigString(0))
	}
	soon(b.t, "the repair", func() bool { return b.Repair.Compare(b.t.Context(), p, m.id.Node) == nil })
	b.within("read by a repair", b.disk.read.Load()-before, 100*changed*bigValue)
	slot := int(ring.TokenOf(0, []byte("{a}")).Slot())
	want, _ := b.Storage.Tally(slot)
	if got, exact := m.Storage.Tally(slot); got != want || !exact {
		b.t.Errorf("the copy has the tally %v (exact: %v), want %v", got, exact, want)
	}
}

// A page ends after a bounded number of records that it leaves out, and the next ones miss no key.
func TestAScanPassesOtherKeysInSteps(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	for i := range 30000 {
		n.put(t, uint8(min(i%100, 1)), fmt.Sprint(i), nil)
	}
	if err := n.Storage.Flush(); err != nil {
		t.Fatal(err)
	}
	body := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(make([]byte, 9), uint64(ring.TokenEnd)), 1000)
	if answer, err := n.calls.Ask(t.Context(), n.id.Node, call.Scan, body); err != nil || answer[0] != 1 {
		t.Errorf("one request has read all records: %v", err)
	}
	if page, err := n.Keyspace.Scan(t.Context(), keyspace.Query{Slots: ring.AllSlots(), Count: 1000}); len(page.Keys) != 300 {
		t.Errorf("%d keys, %v", len(page.Keys), err)
	}
}

func TestACountGoesOnWithoutANodeThatStillCounts(t *testing.T) {
	t.Parallel()
	f := openFleet(t, 3, inMemory)
	_, end := f.nodes[2].Replica.StartCount()
	defer end()
	if _, err := f.nodes[0].calls.Ask(t.Context(), f.nodes[2].id.Node, call.Count, make([]byte, 5)); !strings.Contains(fmt.Sprint(err), "still counts") {
		t.Errorf("it answers %v", err)
	}
	if _, err := f.nodes[0].Keyspace.Count(t.Context(), keyspace.Query{Slots: ring.AllSlots()}); err != nil {
		t.Error(err)
	}
}
