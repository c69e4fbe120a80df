package storage

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/storage/internal/entry"
	"kvstore/storage/internal/values"
	"kvstore/storage/key"
	"kvstore/storage/vfs"
	"kvstore/tests/need"
)

// auditValues checks the invariants of package values in an engine without damage.
func auditValues(db *DB) error {
	db.tree.mu.lock()
	defer db.tree.mu.unlock()
	s := db.acquire()
	defer s.release()
	live := map[*table]int64{}
	for _, tables := range s.version.levels {
		for _, t := range tables {
			if err := auditRefs(s, t, live); err != nil {
				return err
			}
		}
	}
	for i, t := range s.version.values {
		if stored := db.tree.state.Tables[t.Number].Values; stored != t.extent() || stored.Live != live[t] {
			return fmt.Errorf("value table %d has %+v, and %+v in the manifest, for references to %d bytes", t.Number, t.extent(), stored, live[t])
		}
		if i > 0 && s.version.values[i-1].Values.Last >= t.Values.First {
			return fmt.Errorf("value table %d overlaps the one before", t.Number)
		}
	}
	return nil
}

func auditRefs(s *readState, t *table, live map[*table]int64) error {
	it := t.reader.NewIter()
	defer it.Close()
	for ok := it.First(); ok; ok = it.Next() {
		if it.Kind() != entry.KindRef {
			continue
		}
		ref := values.ParseRef(it.Value())
		r, _, err := s.resolve(0, it.Key(), record{value: bytes.Clone(it.Value()), seq: it.Seq()}, true)
		if err != nil || len(r.value) != ref.Length {
			return errors.Join(err, fmt.Errorf("%q has %d of %d bytes", it.Key(), len(r.value), ref.Length))
		}
		live[s.version.values.of(ref.Origin)] += int64(ref.Length)
	}
	return it.Err()
}

const longSize = 2000

func fromOneKB(_, value []byte) bool { return len(value) >= 1000 }

// withValues runs a test in a bubble, on an engine that separates long values.
func withValues(t *testing.T, test func(t *testing.T, db *DB, disk *vfs.Mem)) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		db, err := Open("/db", reclaimOptions(disk, SyncNever))
		must(t, err)
		defer db.Close()
		db.SeparateIf(fromOneKB)
		test(t, db, disk)
		must(t, auditValues(db))
	})
}

func storedBytes(db *DB) int64 {
	synctest.Wait()
	return db.state.Load().version.size
}

func TestOverwritesOfLongValuesAreWrittenFewTimes(t *testing.T) {
	need.Long(t)
	withValues(t, func(t *testing.T, db *DB, _ *vfs.Mem) {
		const keys, passes = 2000, 3
		fillWith(t, db, keys, longSize)
		r, before := rand.New(rand.NewPCG(1, 2)), db.Metrics()
		pool := noise(r, 1<<20)
		for range passes * keys {
			_, err := db.Set(numbered(r.IntN(keys)), pool[r.IntN(len(pool)-longSize):][:1000+r.IntN(1000)])
			must(t, errors.Join(err, db.Commit()))
			time.Sleep(time.Millisecond)
		}
		time.Sleep(time.Minute)
		live := 0
		for n := range keys {
			v, _, err := db.Get(nil, numbered(n))
			must(t, err)
			live += len(v)
		}
		m := db.Metrics()
		written := 1 + float64(m.FlushBytes+m.CompactionWritten-before.FlushBytes-before.CompactionWritten)/float64(m.LogBytes-before.LogBytes)
		size := float64(storedBytes(db)) / float64(live)
		t.Logf("each byte is written %.1f times; %d value tables have %.2f times the live data", written, m.Values.Tables, size)
		if written > 6 || size > 1.5 {
			t.Error("that is too much")
		}
	})
}

// A few long values among many short ones are a small part of the tree, but most of the disk.
func TestDeletedLongValuesFreeSpace(t *testing.T) {
	for name, remove := range map[string]func(db *DB, k []byte) error{
		"small records": func(db *DB, k []byte) error { _, err := db.Set(k, []byte("gone")); return err },
		"deletions":     func(db *DB, k []byte) error { _, err := db.Delete(k); return err },
	} {
		t.Run(name, func(t *testing.T) {
			withValues(t, func(t *testing.T, db *DB, _ *vfs.Mem) {
				const keys, every = 3000, 200
				r := rand.New(rand.NewPCG(1, 2))
				for n := range keys {
					_, err := db.Set(numbered(n), noise(r, []int{50_000, 10}[min(n%every, 1)]))
					must(t, err)
				}
				must(t, db.Compact())
				for n := 0; n < keys; n += every {
					must(t, errors.Join(remove(db, numbered(n)), db.Commit()))
				}
				time.Sleep(10 * time.Second)
				if m := db.Metrics(); m.Values.Bytes > 110_000 {
					t.Errorf("%d bytes of values remain", m.Values.Bytes)
				}
			})
		})
	}
}

func TestDropRangeFreesLongValues(t *testing.T) {
	withValues(t, func(t *testing.T, db *DB, _ *vfs.Mem) {
		fillWith(t, db, 500, longSize)
		must(t, db.Compact())
		all := storedBytes(db)
		must(t, db.DropRange(key.AppendToken(nil, 0), key.AppendToken(nil, 1<<61)))
		time.Sleep(time.Second)
		if left := storedBytes(db); left > all*65/100 {
			t.Errorf("%d of %d bytes remain of half the keys", left, all)
		}
		written := db.Metrics().CompactionWritten
		must(t, db.DropRange(key.AppendToken(nil, 0), key.AppendToken(nil, 1<<62)))
		time.Sleep(time.Second)
		if left, more := storedBytes(db), db.Metrics().CompactionWritten-written; left != 0 || more != 0 {
			t.Errorf("%d bytes remain of no keys, after %d were written", left, more)
		}
	})
}

func TestLongValuesOnFullDisk(t *testing.T) {
	need.Long(t)
	for _, size := range []int{1000, 20_000} {
		for _, every := range []int{1, 3} {
			t.Run(fmt.Sprintf("values of %d, every %d deleted", size, every), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { fillAndDelete(t, 6<<20, size, every, fromOneKB) })
			})
		}
	}
}

func TestSmallValueTablesAreMerged(t *testing.T) {
	withValues(t, func(t *testing.T, db *DB, _ *vfs.Mem) {
		const flushes = 64
		for n := range flushes {
			_, err := db.Set(numbered(n), bytes.Repeat([]byte{byte(n)}, longSize))
			must(t, errors.Join(err, db.Flush()))
			synctest.Wait()
		}
		if m := db.Metrics().Values; m.Tables > flushes/4 || m.Entries != flushes || m.Bytes > flushes*longSize/4 {
			t.Errorf("the value tables are %+v; want few, and compressed ones", m)
		}
	})
}

// The value table of an Ingest enters the engine later than others that have greater numbers.
func TestNoMergeSpansAnOpenIngest(t *testing.T) {
	withValues(t, func(t *testing.T, db *DB, _ *vfs.Mem) {
		value := make([]byte, longSize)
		flush := func(from int) {
			for n := range values.MergeWidth - 1 {
				_, err := db.Set(countedKey(slotKeys+from+n), value)
				must(t, errors.Join(err, db.Flush()))
				synctest.Wait()
			}
		}
		flush(0)
		g, err := db.NewIngest(slotBounds(0))
		must(t, err)
		defer g.Close()
		_, err = g.Add(countedKey(0), value, value)
		must(t, err)
		flush(values.MergeWidth)
		c := &counted{t: t, r: rand.New(rand.NewPCG(1, 1)), now: map[string]string{}}
		if must(t, g.Commit(c)); db.Metrics().Values.Entries != 2*values.MergeWidth-1 {
			t.Errorf("the value tables are %+v", db.Metrics().Values)
		}
	})
}

func TestHeadsReadNoValueTable(t *testing.T) {
	withValues(t, func(t *testing.T, db *DB, disk *vfs.Mem) {
		const keys = 100
		fillWith(t, db, keys, longSize)
		must(t, db.Compact())
		want := headsOfRecords(t, db)
		closed := disk.Clone()
		for _, apart := range db.state.Load().version.values {
			flip(t, closed, db.name(tableName(apart.Number)), 100)
		}
		other, err := Open("/db", reclaimOptions(closed, SyncNever))
		must(t, err)
		defer other.Close()
		checkHeads(t, other, want)
		if n := other.Metrics().DamageFound; n != 0 {
			t.Errorf("%d value tables were read", n)
		}
	})
}

// headsOfRecords computes the heads from the values.
func headsOfRecords(t *testing.T, db *DB) map[string]uint64 {
	heads := map[string]uint64{}
	it, err := db.NewIter(IterOptions{})
	must(t, err)
	for ok := it.First(); ok; ok = it.Next() {
		heads[string(it.Key())] = hashOf(it.Key(), it.Value())
	}
	must(t, errors.Join(it.Err(), it.Close()))
	return heads
}

func checkHeads(t *testing.T, db *DB, want map[string]uint64) {
	t.Helper()
	if got := headsOf(t, db, IterOptions{}, 0); !maps.Equal(got, want) {
		t.Errorf("%d heads differ from %d records", len(got), len(want))
	}
	for k, hash := range want {
		if head, result := db.GetHead([]byte("dst"), []byte(k), true); result != HeadFound || fmt.Sprintf("%x", head) != fmt.Sprintf("%x%016x", "dst", hash) {
			t.Errorf("the head of %x is %x, %v", k, head, result)
		}
	}
}

// A lost value must give an error until its range is repaired. Then its key is absent, for heads too, so that the
// other replicas send it. The value that it has replaced must not return.
func TestDamagedValueTable(t *testing.T) {
	const keys = 12
	disk := vfs.NewMem()
	db, err := Open("/db", reclaimOptions(disk, SyncNever))
	must(t, err)
	db.SeparateIf(fromOneKB)
	now := map[string]string{}
	for _, size := range []int{10, longSize} {
		for n := range keys {
			now[string(numbered(n))] = string(noise(rand.New(rand.NewPCG(1, uint64(n))), size))
			mustSet(t, db, string(numbered(n)), now[string(numbered(n))])
		}
		must(t, db.Flush())
	}
	apart := db.state.Load().version.values[0]
	name := db.name(tableName(apart.Number))
	must(t, db.Close())
	for what, offsets := range map[string][]int64{"a value": {apart.Size / 2}, "a value and the footer": {0, apart.Size - 20}} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				damaged := disk.Clone()
				for _, at := range offsets {
					flip(t, damaged, name, int(at))
				}
				continueWithoutValues(t, damaged, now)
			})
		})
	}
}

func continueWithoutValues(t *testing.T, disk *vfs.Mem, content map[string]string) {
	db, err := Open("/db", reclaimOptions(disk, SyncNever))
	must(t, err)
	must(t, errors.Join(db.Scrub(t.Context()), db.Close()))
	db, err = Open("/db", reclaimOptions(disk, SyncNever))
	must(t, err)
	defer db.Close()
	left := maps.Clone(content)
	for k, want := range content {
		if got, _, err := db.Get(nil, []byte(k)); !IsCorrupt(err) && string(got) != want {
			t.Errorf("%x is %.10q, %v", k, got, err)
		}
		if _, found, err := db.GetRemaining(nil, []byte(k)); !found && err == nil {
			delete(left, k)
		}
	}
	if len(left) == len(content) || len(db.Lost()) == 0 {
		t.Fatalf("%d keys remain, and %v is lost", len(left), db.Lost())
	}
	must(t, db.ClearLost(nil, []byte{0xff}))
	for range 2 {
		compareAll(t, db, left)
		if got := headsOf(t, db, IterOptions{}, 0); !maps.Equal(got, headsOfRecords(t, db)) {
			t.Errorf("there are %d heads of %d records", len(got), len(left))
		}
		for k := range content {
			if _, result := db.GetHead(nil, []byte(k), true); result == HeadFound && left[k] == "" {
				t.Errorf("%x has a head without a value", k)
			}
		}
		must(t, db.Compact())
	}
	for k, v := range content {
		mustSet(t, db, k, v)
	}
	must(t, db.Compact())
	if compareAll(t, db, content); db.Metrics().Values.Tables != 0 {
		t.Errorf("%+v remains without references", db.Metrics().Values)
	}
}

func TestIndexesOfValueTablesLeaveTheCacheToOthers(t *testing.T) {
	withValues(t, func(t *testing.T, db *DB, _ *vfs.Mem) {
		fillWith(t, db, 1000, longSize)
		must(t, db.Compact())
		headsOfRecords(t, db)
		synctest.Wait()
		if m := db.Metrics(); m.Cache.Pinned > 5*m.Values.Entries {
			t.Errorf("%d bytes are pinned for %d values", m.Cache.Pinned, m.Values.Entries)
		}
	})
}

// With little memory an index of values would cost a second access to the disk.
func TestReadOfAValueNeedsNoIndexOfValues(t *testing.T) {
	withValues(t, func(t *testing.T, db *DB, _ *vfs.Mem) {
		fillWith(t, db, 100, longSize)
		synctest.Wait()
		blocksFor := func(read func()) uint64 {
			read() // which pins the partitions of the tree
			before := db.cache.Metrics()
			read()
			after := db.cache.Metrics()
			return uint64(after.Hits + after.Misses - before.Hits - before.Misses)
		}
		head := blocksFor(func() { db.GetHead(nil, numbered(7), true) })
		whole := blocksFor(func() {
			if v, _, err := db.Get(nil, numbered(7)); err != nil || len(v) != longSize {
				t.Errorf("%d bytes, %v", len(v), err)
			}
		})
		if head == 0 || whole != head+1 {
			t.Errorf("the head needs %d blocks, and the value %d", head, whole)
		}
	})
}

func TestSimilarValuesAreCompressedTogether(t *testing.T) {
	withValues(t, func(t *testing.T, db *DB, _ *vfs.Mem) {
		const keys = 300
		r, now := rand.New(rand.NewPCG(1, 2)), map[string]string{}
		common := noise(r, 1000)
		for n := range 2 * keys { // with short records between them
			now[string(numbered(n))] = string(common[:n%2*len(common)]) + string(noise(r, 100))
			mustSet(t, db, string(numbered(n)), now[string(numbered(n))])
		}
		must(t, db.Flush())
		if compareAll(t, db, now); db.Metrics().Values.Bytes > keys*1100/2 {
			t.Errorf("%d values of 1,100 bytes take %d", keys, db.Metrics().Values.Bytes)
		}
	})
}
