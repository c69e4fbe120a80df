package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"testing"

	"kvstore/storage/key"
	"kvstore/storage/tally"
	"kvstore/storage/vfs"
	"kvstore/tests/need"
)

// testHeads describes a record by its hash. Its tag is that of its first byte.
type testHeads struct{}

func (testHeads) AppendHead(dst, key, value []byte) []byte {
	return binary.BigEndian.AppendUint64(dst, hashOf(key, value))
}

func (testHeads) Tags(_, value []byte) uint32 {
	if len(value) == 0 {
		return 0
	}
	return 1 << (value[0] % 32)
}

// A counted engine has keys in a few slots, and tallies their number.
const countedSlots, slotKeys, keysColumn = 12, 40, 5

func countedKey(n int) []byte {
	return key.AppendUser(nil, uint64(n/slotKeys)<<48|uint64(n%slotKeys)<<42, 0, []byte("k"))
}

func slotOf(k []byte) int { return int(leafOf(k) / tally.SlotLeaves) }

func countedChange(k []byte, delta uint64, keys int64) []byte {
	return (&tally.Row{tally.Check: int64(delta), keysColumn: keys}).Append(nil, slotOf(k))
}

// counted runs writes with tallies and Ingests on an engine and on a map.
type counted struct {
	t             *testing.T
	r             *rand.Rand
	db            *DB
	now           map[string]string
	added, hidden int
}

func openCounted(fs vfs.FS, dir string, policy SyncPolicy) (*DB, error) {
	o := tinyOptions(fs, policy)
	o.Heads, o.MaxOpenTables = testHeads{}, 3
	db, err := Open(dir, o)
	if err == nil {
		db.PatchIf(func(_, value []byte) bool { return value[0]%4 == 0 })
		db.SeparateIf(func(_, value []byte) bool { return len(value) > 500 })
	}
	return db, err
}

func (c *counted) value() []byte {
	size := c.r.IntN(700)
	if c.r.IntN(60) == 0 {
		size = 5000 // a staged write
	}
	return append(binary.BigEndian.AppendUint64(nil, c.r.Uint64()), make([]byte, size)...)
}

func (c *counted) write(k []byte) {
	delta, keys := uint64(0), int64(0)
	if old, ok := c.now[string(k)]; ok {
		delta, keys = hashOf(k, []byte(old)), -1
	}
	var err error
	if v := c.value(); c.r.IntN(5) > 0 {
		delta, c.now[string(k)] = delta^hashOf(k, v), string(v)
		_, err = c.db.SetTallied(k, v, delta, countedChange(k, delta, keys+1))
	} else {
		var b Batch
		b.DeleteSum(k, delta)
		b.Tally(countedChange(k, delta, keys))
		delete(c.now, string(k))
		_, err = c.db.Apply(&b)
	}
	must(c.t, err)
}

func slotBounds(slot int) (lo, hi []byte) {
	return leafKey(leavesOfSlot(slot).Lo), leafKey(leavesOfSlot(slot).Hi)
}

// step does something to a slot.
func (c *counted) step(slot int) {
	switch n := c.r.IntN(100); {
	case n < 80:
		c.write(countedKey(slot*slotKeys + c.r.IntN(slotKeys)))
	case n < 86:
		must(c.t, c.db.Commit())
	case n < 93:
		must(c.t, c.db.Flush())
	case n < 95:
		must(c.t, c.db.Compact())
	default:
		must(c.t, c.db.DropRange(slotBounds(slot)))
		maps.DeleteFunc(c.now, func(k, _ string) bool { return slotOf([]byte(k)) == slot })
	}
}

func (c *counted) ingest(slot int) {
	g, err := c.db.NewIngest(slotBounds(slot))
	if errors.Is(err, ErrNoIngest) {
		return
	}
	must(c.t, err)
	defer g.Close()
	expected := c.added
	for i := range slotKeys {
		k, v := countedKey(slot*slotKeys+i), c.value()
		taken, err := g.Add(k, v, v)
		if must(c.t, err); taken {
			expected++
		}
		if c.r.IntN(5) == 0 {
			c.step(slot)
		}
	}
	if err := g.Commit(c); !errors.Is(err, ErrNoIngest) {
		must(c.t, err)
		c.hidden += expected - c.added
	}
}

func (c *counted) Exclusively(fn func()) bool {
	if c.r.IntN(6) == 0 {
		return false
	}
	fn()
	return true
}

func (c *counted) Added(k, value []byte) (uint64, []byte) {
	if _, has := c.now[string(k)]; has {
		c.t.Errorf("an ingested record replaces %x", k)
	}
	c.now[string(k)] = string(value)
	c.added++
	return hashOf(k, value), countedChange(k, hashOf(k, value), 1)
}

func (c *counted) round() {
	for range c.r.IntN(12) {
		c.step(c.r.IntN(countedSlots))
	}
	c.ingest(c.r.IntN(countedSlots))
}

// checkCounted compares heads, tags, exact sums and exact tallies with the records. It returns these, and
// whether all tallies are exact.
func checkCounted(t *testing.T, db *DB) (records map[string]string, allExact bool) {
	t.Helper()
	must(t, auditValues(db))
	records, allExact = map[string]string{}, true
	var rows [countedSlots]tally.Row
	it, err := db.NewIter(IterOptions{})
	must(t, err)
	for ok := it.First(); ok; ok = it.Next() {
		records[string(it.Key())] = string(it.Value())
		rows[slotOf(it.Key())][keysColumn]++
		rows[slotOf(it.Key())][tally.Check] ^= int64(hashOf(it.Key(), it.Value()))
	}
	must(t, errors.Join(it.Err(), it.Close()))
	for slot, want := range rows {
		got, exact := db.Tally(slot)
		if allExact = allExact && exact; exact && got != want {
			t.Errorf("slot %d has the tally %v, want %v", slot, got, want)
		}
		checkLeafSums(t, db, leavesOfSlot(slot))
		if r := leavesOfSlot(slot); db.SumsExact(r.Lo, r.Hi) && db.Sum(r.Lo, r.Hi) != uint64(want[tally.Check]) {
			t.Errorf("slot %d has a wrong sum that counts as exact", slot)
		}
	}
	for _, tags := range []uint32{0, 1 << 7} {
		heads := headsOf(t, db, IterOptions{}, tags)
		for k, v := range records {
			if isSelected := tags == 0 || tags&(testHeads{}).Tags(nil, []byte(v)) != 0; isSelected && heads[k] != hashOf([]byte(k), []byte(v)) {
				t.Errorf("a scan for the tags %x misses the head of %x", tags, k)
			}
		}
		if tags == 0 && len(heads) != len(records) {
			t.Errorf("%d heads of %d records", len(heads), len(records))
		}
	}
	return records, allExact
}

func headsOf(t *testing.T, db *DB, o IterOptions, tags uint32) map[string]uint64 {
	t.Helper()
	heads := map[string]uint64{}
	it, err := db.NewHeadIter(o, testHeads{}, tags)
	must(t, err)
	for ok := it.First(); ok; ok = it.Next() {
		heads[string(it.Key())] = binary.BigEndian.Uint64(it.Head())
	}
	must(t, it.Close())
	return heads
}

func TestIngestsHeadsAndTalliesAgainstAMap(t *testing.T) {
	need.Long(t)
	added, hidden := 0, 0
	eachSeed(t, 3, func(t *testing.T, seed uint64) {
		disk, c := vfs.NewMem(), &counted{t: t, r: rand.New(rand.NewPCG(seed, 5)), now: map[string]string{}}
		check := func(db *DB) {
			t.Helper()
			digest, err := digestOf(db)
			if got, exact := checkCounted(t, db); !exact || !maps.Equal(got, c.now) || digest != digestMap(c.now) {
				t.Fatalf("%d records, want %d; exact: %v; %v", len(got), len(c.now), exact, err)
			}
		}
		for start := range 5 {
			db, err := openCounted(disk.View(), "/db", SyncPolicy(seed%3))
			must(t, err)
			c.db = db
			for range 6 {
				check(db)
				c.round()
			}
			dir := fmt.Sprint("/copy", start)
			must(t, db.Checkpoint(t.Context(), dir))
			other, err := openCounted(disk.View(), dir, SyncNever)
			must(t, err)
			check(other)
			c.round()
			must(t, errors.Join(other.Close(), db.Commit()))
			disk.Kill()
			db.Close()
		}
		added, hidden = added+c.added, hidden+c.hidden
	})
	if added == 0 || hidden == 0 {
		t.Errorf("%d records were ingested, and %d hidden", added, hidden)
	}
}

// Wherever the power fails, the counts that are called exact are right, and so are all after a rebuild.
func TestIngestsAndTalliesAtEveryCrash(t *testing.T) {
	need.Long(t)
	eachSeed(t, 2, func(t *testing.T, seed uint64) {
		var mu sync.Mutex
		var crashes []*vfs.Mem
		disk, luck := vfs.NewMem(), rand.New(rand.NewPCG(seed, 6))
		db, err := openCounted(&vfs.Faulty{FS: disk, Inject: func(op vfs.Op, _ string) error {
			mu.Lock()
			defer mu.Unlock()
			if op.Mutates() {
				crashes = append(crashes, disk.CrashClone(luck))
			}
			return nil
		}}, "/db", SyncPolicy(2*seed%3))
		must(t, err)
		c := &counted{t: t, r: rand.New(rand.NewPCG(seed, 7)), db: db, now: map[string]string{}}
		for c.hidden < 4 {
			c.round()
		}
		must(t, db.Close())
		for _, crashed := range crashes {
			db, err := openCounted(crashed, "/db", SyncNever)
			must(t, err)
			checkCounted(t, db)
			must(t, db.RebuildSums(t.Context(), 0, countedSlots*tally.SlotLeaves, hashOf))
			checkCounted(t, db)
			must(t, db.Close())
		}
	})
}

func TestAWriteWithoutATallyIsNoticed(t *testing.T) {
	db, err := openCounted(vfs.NewMem(), "/db", SyncNever)
	must(t, err)
	defer db.Close()
	k, v := countedKey(0), []byte("v")
	_, err = db.SetSum(k, v, hashOf(k, v))
	if _, exact := db.Tally(0); exact || err != nil {
		t.Fatalf("exact: %v, %v", exact, err)
	}
	var b Batch
	b.Tally(countedChange(k, hashOf(k, v), 1))
	_, err = db.Apply(&b)
	if _, exact := checkCounted(t, db); !exact || err != nil {
		t.Errorf("after the correction, exact: %v, %v", exact, err)
	}
	if _, err := db.SetTallied(k, v, 0, []byte{1, 1}); !errors.Is(err, errTally) {
		t.Errorf("a change that is cut short: %v", err)
	}
}
