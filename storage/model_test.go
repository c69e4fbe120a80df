package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"kvstore/storage/vfs"
)

// modelOp is one operation of a history. Its sequence number is its index plus one.
type modelOp struct {
	key, value string
	hi         string
	kind       byte // 's'et, 'd'elete, 'r'ange, or a kind for streams
	// at is the place of an operation on a stream. A set with an index takes its value from there.
	at   EntrySpan
	term uint64
}

// model is the expected state of an engine: its operations, and the sorted map that results from
// them.
type model struct {
	ops     []modelOp
	now     map[string]string
	streams modelStreams
}

func (m *model) do(o modelOp) {
	m.ops = append(m.ops, o)
	if m.now == nil {
		m.now = map[string]string{}
	}
	if m.streams == nil {
		m.streams = modelStreams{}
	}
	o.apply(m.now)
	m.streams.apply(o)
}

func (o modelOp) apply(to map[string]string) {
	switch o.kind {
	case 's':
		to[o.key] = o.value
	case 'd':
		delete(to, o.key)
	case 'r':
		maps.DeleteFunc(to, func(k, _ string) bool { return k >= o.key && k < o.hi })
	}
}

// cut removes the operations after the first n, as a crash may.
func (m *model) cut(n int) {
	m.ops = m.ops[:n]
	m.now, m.streams = map[string]string{}, modelStreams{}
	for _, o := range m.ops {
		o.apply(m.now)
		m.streams.apply(o)
	}
}

// tinyOptions returns options under which a few hundred operations cause flushes, compactions and
// every other background work.
func tinyOptions(fs vfs.FS, policy SyncPolicy) Options {
	return Options{
		FS: fs, Fsync: policy, MemtableSize: 8 << 10, CacheSize: 256 << 10,
		BlockSize: 256, TableSize: 4 << 10, LevelSize: 16 << 10, LevelRatio: 3, L0Trigger: 2, L0Stop: 8, CompactionWorkers: 2,
		Heads: testHeads{}, stageFrom: 4200,
	}
}

// world runs random operations on an engine and its model.
type world struct {
	t      *testing.T
	r      *rand.Rand
	disk   *vfs.Mem
	policy SyncPolicy
	db     *DB
	model  model
	// floor is the number of operations that must survive a loss of power, and committed the number
	// that must survive the death of the process.
	floor, committed int
	snapshots        map[*Snapshot]map[string]string
	// inject, if set, makes calls of the file system fail; see vfs.Faulty.
	inject func(vfs.Op, string) error
	// hasEntries adds operations on streams.
	hasEntries bool
}

func newWorld(t *testing.T, seed uint64, policy SyncPolicy) *world {
	w := &world{
		t: t, r: rand.New(rand.NewPCG(seed, 7)), disk: vfs.NewMem(), policy: policy,
		snapshots: map[*Snapshot]map[string]string{},
	}
	w.open()
	return w
}

func (w *world) open() {
	fs := w.disk.View()
	if w.inject != nil {
		fs = &vfs.Faulty{FS: fs, Inject: w.inject}
	}
	db, err := Open("/db", tinyOptions(fs, w.policy))
	if err != nil {
		w.t.Fatalf("open: %v", err)
	}
	w.db = db
	db.PatchIf(isEdited)
	db.SeparateIf(isLong)
}

// isEdited selects the values of editOp, and some others.
func isEdited(key, value []byte) bool { return len(value)%8 != 0 }

// isLong selects some values for value tables. Others of the same lengths stay in the tree.
func isLong(_, value []byte) bool { return len(value) > 40 && len(value)%3 != 0 }

func (w *world) key() string {
	// Some keys are prefixes of others, some share long prefixes, and some are system keys.
	switch n := w.r.IntN(150); {
	case n < 100:
		return fmt.Sprintf("%c%03d", 'a'+n%3, n)
	case n < 120:
		return fmt.Sprintf("prefix-%s", "xxxxxxxxxxxxxxxxxxxx"[:n-100])
	default:
		return string([]byte{byte(n), byte(w.r.IntN(4))})
	}
}

func (w *world) randomOp() modelOp {
	switch n := w.r.IntN(100); {
	case n < 25:
		return w.editOp()
	case n < 75:
		size := w.r.IntN(60)
		if w.r.IntN(50) == 0 {
			size = w.r.IntN(12000)
		}
		return modelOp{kind: 's', key: w.key(), value: fmt.Sprintf("%d-%s", len(w.model.ops), bytes.Repeat([]byte{'v'}, size))}
	case n < 98:
		return modelOp{kind: 'd', key: w.key()}
	default:
		lo, hi := w.key(), w.key()
		if lo > hi {
			lo, hi = hi, lo
		}
		return modelOp{kind: 'r', key: lo, hi: hi + "\x00"}
	}
}

// editOp changes a part of one of a few long values, which the engine then patches.
func (w *world) editOp() modelOp {
	key := fmt.Sprintf("a%03d", 3*w.r.IntN(4))
	value := w.model.now[key]
	for len(value) < minPatched {
		value += fmt.Sprint(w.r.Uint64())
	}
	value = value[:min(len(value), 600)]
	from := w.r.IntN(len(value))
	to := min(from+w.r.IntN(30), len(value))
	return modelOp{kind: 's', key: key, value: value[:from] + fmt.Sprint(w.r.Uint64()) + value[to:]}
}

func (w *world) check(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// step does one random operation on the engine and the model.
func (w *world) step() {
	switch n := w.r.IntN(1000); {
	case n < 300 && w.hasEntries:
		w.check(w.apply(false, w.streamOps()...))
	case n < 700:
		w.writeOne()
	case n < 800:
		w.applyBatch()
	case n < 900:
		w.check(w.db.Commit())
		w.noteCommit()
	case n < 940:
		w.get()
	case n < 960:
		w.walk(w.db.NewIter, w.model.now)
	case n < 970:
		w.check(w.db.Flush())
		w.floor = max(w.floor, len(w.model.ops))
	case n < 972 && len(w.snapshots) == 0:
		w.check(w.db.Erase(context.Background(), func(EraseProgress) {}))
		w.floor = max(w.floor, len(w.model.ops))
	case n < 973:
		w.check(w.db.Compact())
		w.floor = max(w.floor, len(w.model.ops))
	case n < 980:
		w.snapshots[w.db.NewSnapshot()] = maps.Clone(w.model.now)
	case n < 990:
		w.closeSnapshot()
	case n < 993:
		w.checkpoint()
	default:
		w.restart()
	}
}

func (w *world) noteCommit() {
	w.committed = len(w.model.ops)
	if w.policy == SyncAlways {
		w.floor = len(w.model.ops)
	}
}

func (w *world) writeOne() {
	o := w.randomOp()
	var lsn LSN
	var err error
	switch o.kind {
	case 's':
		lsn, err = w.db.Set([]byte(o.key), []byte(o.value))
	case 'd':
		lsn, err = w.db.Delete([]byte(o.key))
	case 'r':
		w.check(w.dropRange(o))
		return
	}
	w.check(err)
	w.did(lsn, o)
}

func (w *world) dropRange(o modelOp) error {
	if w.hasEntries { // DropRange returns no LSN, and a carry may come first
		defer w.db.requestDropFlush([]byte(o.key), []byte(o.hi))
		return w.apply(false, o)
	}
	err := w.db.DropRange([]byte(o.key), []byte(o.hi))
	if err == nil {
		w.model.do(o)
	}
	return err
}

func (w *world) applyBatch() {
	var ops []modelOp
	for range 1 + w.r.IntN(20) {
		ops = append(ops, w.randomOp())
	}
	w.check(w.apply(false, ops...))
}

func (w *world) get() {
	for range 20 {
		k := w.key()
		w.getKey(k)
	}
}

func (w *world) getKey(k string) {
	w.t.Helper()
	want, present := w.model.now[k]
	got, found, err := w.db.Get([]byte("dst:"), []byte(k))
	if errors.Is(err, ErrFull) || errors.Is(err, ErrShortage) {
		return // the log has another version
	}
	w.check(err)
	if found != present || string(got) != "dst:"+want {
		w.t.Fatalf("Get(%q) = %.40q, %v; want %.40q, %v", k, got, found, want, present)
	}
	got, found, ready, err := w.db.TryGet(nil, []byte(k))
	w.check(err)
	if ready && (found != present || string(got) != want) {
		w.t.Fatalf("TryGet(%q) = %.40q, %v; want %.40q, %v", k, got, found, want, present)
	}
}

// walk compares random moves of an iterator with the sorted map.
func (w *world) walk(open func(IterOptions) (*Iter, error), now map[string]string) {
	w.t.Helper()
	var o IterOptions
	if w.r.IntN(2) == 0 {
		o.Lower = []byte(w.key())
	}
	if w.r.IntN(2) == 0 {
		o.Upper = []byte(w.key())
	}
	keys := slices.DeleteFunc(slices.Sorted(maps.Keys(now)), func(k string) bool {
		return o.Lower != nil && k < string(o.Lower) || o.Upper != nil && k >= string(o.Upper)
	})
	it, err := open(o)
	w.check(err)
	defer it.Close()
	at := -1
	for range 60 {
		var ok bool
		switch n := w.r.IntN(12); {
		case n < 4 && at >= 0:
			ok, at = it.Next(), at+1
		case n < 8 && at >= 0:
			ok, at = it.Prev(), at-1
		case n == 8:
			ok, at = it.First(), 0
		case n == 9:
			ok, at = it.Last(), len(keys)-1
		case n == 10:
			k := w.key()
			at, _ = slices.BinarySearch(keys, k)
			ok = it.SeekGE([]byte(k))
		default:
			k := w.key()
			at, _ = slices.BinarySearch(keys, k)
			at--
			ok = it.SeekLT([]byte(k))
		}
		w.check(it.Err())
		if at >= len(keys) {
			at = -1
		}
		if ok != (at >= 0) || it.Valid() != ok {
			w.t.Fatalf("iterator valid %v, %v; want place %d of %d, bounds %q to %q", ok, it.Valid(), at, len(keys), o.Lower, o.Upper)
		}
		if ok && (string(it.Key()) != keys[at] || string(it.Value()) != now[keys[at]]) {
			w.t.Fatalf("iterator on %q = %.40q, want %q = %.40q", it.Key(), it.Value(), keys[at], now[keys[at]])
		}
	}
}

func (w *world) closeSnapshot() {
	for s, then := range w.snapshots {
		w.walk(s.NewIter, then)
		for range 20 {
			k := w.key()
			want, present := then[k]
			got, found, err := s.Get(nil, []byte(k))
			w.check(err)
			if found != present || string(got) != want {
				w.t.Fatalf("snapshot Get(%q) = %.40q, %v; want %.40q, %v", k, got, found, want, present)
			}
		}
		s.Close()
		delete(w.snapshots, s)
		return
	}
}

func (w *world) checkpoint() {
	dir := fmt.Sprintf("/checkpoint%d", len(w.model.ops))
	if ok, _ := vfs.Exists(w.disk, dir); ok {
		return
	}
	w.check(w.db.Checkpoint(context.Background(), dir))
	w.floor = len(w.model.ops)
	db, err := Open(dir, tinyOptions(w.disk.View(), w.policy))
	w.check(err)
	compareAll(w.t, db, w.model.now)
	compareStreams(w.t, db, w.model.streams.withoutEntries())
	w.check(auditValues(db))
	w.check(db.Close())
	names, err := w.disk.List(dir)
	w.check(err)
	for _, n := range names {
		w.check(w.disk.Remove(dir + "/" + n))
	}
	w.check(w.disk.SyncDir(dir))
	w.check(w.disk.Remove(dir))
}

// restart ends the engine by a close, a kill or a loss of power, and opens it again.
func (w *world) restart() {
	for s := range w.snapshots {
		s.Close()
	}
	clear(w.snapshots)
	old := w.db
	floor := len(w.model.ops)
	switch w.r.IntN(3) {
	case 0:
		w.check(old.Close())
	case 1:
		floor = w.committed
		w.disk.Kill()
		w.closeDead(old)
	default:
		floor = w.floor
		w.disk.Crash(w.r)
		w.closeDead(old)
	}
	w.open()
	last := recoveredBy(w.db)
	if last < floor || !w.model.recoverTo(last) {
		w.t.Fatalf("recovered %d operations of %d, at least %d were promised", last, len(w.model.ops), floor)
	}
	w.floor, w.committed = last, last
	compareAll(w.t, w.db, w.model.now)
	compareStreams(w.t, w.db, w.model.streams)
	w.check(auditValues(w.db))
}

// closeDead closes an engine whose disk is gone. Close must return, with any error.
func (w *world) closeDead(db *DB) {
	if err := db.Close(); errors.Is(err, ErrClosed) {
		w.t.Fatalf("close: %v", err)
	}
}

// compareAll compares the whole content, forward and backward.
func compareAll(t *testing.T, db *DB, now map[string]string) {
	t.Helper()
	it, err := db.NewIter(IterOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer it.Close()
	keys := slices.Sorted(maps.Keys(now))
	i := 0
	for ok := it.First(); ok; ok = it.Next() {
		if i == len(keys) || string(it.Key()) != keys[i] || string(it.Value()) != now[keys[i]] {
			t.Fatalf("key %d is %q = %.40q, want one of %d keys", i, it.Key(), it.Value(), len(keys))
		}
		i++
	}
	if it.Err() != nil || i != len(keys) {
		t.Fatalf("forward: %d keys of %d, %v", i, len(keys), it.Err())
	}
	for ok := it.Last(); ok; ok = it.Prev() {
		i--
		if i < 0 || string(it.Key()) != keys[i] || string(it.Value()) != now[keys[i]] {
			t.Fatalf("backward: key %d is %q = %.40q", i, it.Key(), it.Value())
		}
	}
	if it.Err() != nil || i != 0 {
		t.Fatalf("backward: %d keys are missing, %v", i, it.Err())
	}
}

func TestEngineAgainstModel(t *testing.T) { againstModel(t, 16, false) }

func againstModel(t *testing.T, runs int, hasEntries bool) {
	for n := range runs * *seeds {
		seed := *fromSeed + uint64(n)
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, seed, SyncPolicy(seed%3))
			w.hasEntries = hasEntries
			for range 1500 {
				w.step()
			}
			for s := range w.snapshots {
				s.Close()
			}
			w.check(w.db.Close())
		})
	}
}
