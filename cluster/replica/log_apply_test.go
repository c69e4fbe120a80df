package replica_test

import (
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/rs/zerolog"

	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage"
	"kvstore/storage/invariant"
	"kvstore/storage/key"
	"kvstore/storage/vfs"
)

// use gives the node another replica and another log, which use a store.
func (n *logNode) use(store replica.Store) {
	n.reopen(store, replica.Options{Workers: 1, Corrupt: engine.IsDamage})
	n.log = replica.NewLog(n.Replica, replica.LogOptions{Stream: stream, Applied: n.store.DB.Streams()[stream].Applied})
}

// hookedStore calls a function before each batch of the applier, which may refuse the batch.
type hookedStore struct {
	engine.Store
	before func() error
}

func (s hookedStore) ApplyEntries(stream uint16, applied uint64, c *replica.Change) error {
	if err := s.before(); err != nil {
		return err
	}
	return s.Store.ApplyEntries(stream, applied, c)
}

func TestEqualFollowersStoreBatchesWithoutALookup(t *testing.T) {
	leader, follower := openLogPair(t)
	var lookups atomic.Int64
	follower.use(watchedStore{follower.store, &lookups})
	later := leader.dot.Time.Millis() + 3_600_000
	neighbour := replica.Key{Token: theKey.Token + 1, Name: []byte("in the same leaf")}
	writes := []func(*execution) (string, bool){setTo("new"), setUntil("brief", later), del, incrBy(1), incrBy(2), del, zadd(0, 3), zadd(3, 4)}
	for i, write := range writes {
		leader.run(theKey, write)
		leader.must(leader.runGroup(false, leader.command(neighbour, setTo("v")), leader.command(theKey, write)).err)
		if i%3 == 0 { // proofs have the changes of the overlay, however much of it is left
			leader.must(leader.applyUpTo(leader.last() - 1))
		}
	}
	effects := 0
	for _, e := range leader.logged(0) {
		effects += len(slices.Collect(replica.TokensOf(e.Payload)))
	}
	follower.follow(leader)
	if hasLooked := lookups.Load() > 0; hasLooked != invariant.Enabled || follower.Proved() != uint64(effects) {
		t.Errorf("%d proofs for %d effects have taken %d lookups", follower.Proved(), effects, lookups.Load())
	}
	leader.follow(leader)
	wantSame(leader, follower)
}

// countingStore counts the records that the applier stores.
type countingStore struct {
	engine.Store
	stored map[string]int
}

func (s countingStore) ApplyEntries(stream uint16, applied uint64, first *replica.Change) error {
	for c := first; c != nil; c = c.Next {
		for _, r := range append(slices.Clip(c.Beside), replica.Record{Key: c.Key, Value: c.Value}) {
			if r.Value != nil {
				s.stored[string(r.Key)]++
			}
		}
	}
	return s.Store.ApplyEntries(stream, applied, first)
}

func TestTheRecordsOfHotKeysAreStoredOnce(t *testing.T) {
	leader, follower := openLogPair(t)
	stores := map[*logNode]countingStore{leader: {leader.store, map[string]int{}}, follower: {follower.store, map[string]int{}}}
	for n, store := range stores {
		n.use(store)
	}
	leader.run(theKey, zadd(0, 200))
	for n, store := range stores {
		n.follow(leader)
		clear(store.stored)
	}
	// The second part removes what the first has added, while those edits still wait in the queue of a bulk.
	for _, write := range []func(*execution) (string, bool){zadd(200, 240), edit(vclock.TypeSortedSet, removes(210, 240)), zadd(238, 239)} {
		leader.run(theKey, write)
		leader.run(otherKey, incrBy(1))
	}
	for n, store := range stores {
		n.follow(leader)
		if counts := slices.Collect(maps.Values(store.stored)); len(counts) < 3 || slices.Max(counts) > 1 {
			t.Errorf("the records were stored %v times", counts)
		}
	}
	if wantSame(leader, follower); len(follower.members()) != 211 {
		t.Errorf("%d members", len(follower.members()))
	}
}

// In each case the follower has the sum that the proof names, and has to merge all the same.
func TestAFinishedEffectObeysTheFollower(t *testing.T) {
	slot := theKey.Token.Slot()
	for name, forbid := range map[string]func(n *logNode, at hlc.Timestamp){
		"its flush":               func(n *logNode, at hlc.Timestamp) { n.Flush(0, at) },
		"the horizon of its fill": func(n *logNode, at hlc.Timestamp) { n.SetTakenHorizon(slot, slot, at) },
	} {
		leader, follower := openLogPair(t)
		leader.run(theKey, setTo("gone since"))
		forbid(follower, leader.dot.Time+1)
		if follower.follow(leader); follower.store.DB.Sum(0, storage.SumLeaves) != 0 {
			t.Errorf("the follower stores a record from before %s", name)
		}
	}
	t.Run("its pages", func(t *testing.T) {
		leader, follower := openLogPair(t)
		direct := follower.unlogged()
		direct.run(theKey, zadd(0, 60))
		for i := 1; i < 60; i += 4 {
			direct.run(theKey, edit(vclock.TypeSortedSet, removes(i, i+3)))
		}
		if leader.must(leader.repair(follower, theKey)); leader.hasPages() || !follower.hasPages() {
			t.Fatal("the collection has the same shape at both")
		}
		leader.run(theKey, setTo("v"))
		follower.follow(leader)
		follower.swept()
	})
}

func TestAValueIsLoggedOnce(t *testing.T) {
	const size = 50_000
	leader, equal := openLogPair(t)
	differing := openLogNode(t, 0)
	differing.unlogged().run(replica.Key{Token: theKey.Token, DB: key.Sloppy}, setTo("in the same leaf"))
	leader.run(theKey, setTo(strings.Repeat("v", size)))
	for i, n := range []*logNode{leader, equal, differing} {
		n.receive(leader)
		n.must(n.store.DB.Sync())
		before := n.store.DB.Metrics().LogBytes
		n.follow(leader)
		if n.must(n.store.DB.Sync()); n.store.DB.Metrics().LogBytes-before > size/10 || len(n.stored(theKey)) != size {
			t.Errorf("node %d logs %d bytes to apply the entry", i, n.store.DB.Metrics().LogBytes-before)
		}
	}
}

// Each entry adds 1 to two counters and a member to a large collection. So all three must show the applied index, after
// a crash before any batch, and after the store has refused a batch.
func TestEntriesAreStoredWholeWithTheirIndex(t *testing.T) {
	const entries = 12
	leader, follower := openLogPair(t)
	r, first, second := rand.New(rand.NewPCG(1, 2)), keyIn(0, "first"), keyIn(0, "second")
	check := func(n *logNode) {
		t.Helper()
		applied := n.store.DB.Streams()[stream].Applied
		if want := strconv.FormatUint(applied, 10); applied > 0 && (n.stored(first) != want || n.stored(second) != want) || len(n.members()) != 20*int(applied) {
			t.Fatalf("at index %d the counters are %s and %s, beside %d members", applied, n.stored(first), n.stored(second), len(n.members()))
		}
	}
	for _, n := range []*logNode{leader, follower} {
		batches := 0
		n.use(hookedStore{n.store, func() error {
			n.must(n.store.DB.Commit())
			crashed := &logNode{node: openNode(t, n.disk.CrashClone(r), 1)}
			defer crashed.stop()
			if check(crashed); batches%3 == 0 {
				n.must(n.store.DB.Sync())
			}
			if batches++; batches%2 == 1 {
				return op.ErrShortage
			}
			return nil
		}})
	}
	for i := range entries {
		leader.must(leader.runGroup(false, leader.command(first, incrBy(1)), leader.command(theKey, zadd(20*i, 20*i+20)), leader.command(second, incrBy(1))).err)
	}
	follower.receive(leader)
	for _, n := range []*logNode{leader, follower} {
		for n.log.Applied() < entries {
			if err := n.applyUpTo(min(n.log.Applied()+4, entries)); err != nil && !errors.Is(err, op.ErrShortage) {
				t.Fatal(err)
			}
			check(n)
		}
	}
	wantSame(leader, follower)
}

// jumpOverBase returns a follower that has left out an edit of a large collection. Entry 3 is harmless, entry 4 has
// another key and a part, and entry 5 has a part.
func jumpOverBase(t *testing.T, without replica.LogRule) (leader, follower *logNode) {
	leader, follower = openLogNode(t, 0), openLogNode(t, without)
	leader.run(theKey, zadd(0, 200))
	follower.follow(leader)
	leader.run(theKey, zadd(200, 210))
	follower.jump(leader)
	leader.run(otherKey, setTo("before"))
	leader.must(leader.runGroup(false, leader.command(otherKey, setTo("with the part")), leader.command(theKey, zadd(210, 220))).err)
	leader.run(theKey, zadd(220, 230))
	follower.receive(leader)
	return leader, follower
}

func (n *logNode) wantMissingBase(index uint64, cause error) {
	n.Helper()
	err := n.applyUpTo(n.last())
	missing, ok := errors.AsType[*replica.MissingBase](err)
	if !ok || missing.Index != index || string(missing.Key.Name) != "k" || !errors.Is(err, cause) || n.log.Applied() != index-1 {
		n.Fatalf("the applier stops at %d with %v", n.log.Applied(), err)
	}
}

func TestApplierStopsBeforeAPartWithoutItsBase(t *testing.T) {
	for _, sourceAt := range []uint64{2, 4, 5} {
		leader, follower := jumpOverBase(t, 0)
		if follower.wantMissingBase(4, replica.ErrGap); follower.stored(otherKey) != "before" || len(follower.members()) != 200 {
			t.Fatal("a part of the entry is stored")
		}
		leader.must(leader.applyUpTo(1))
		follower.must(follower.repair(leader, theKey))
		follower.wantMissingBase(4, replica.ErrGap) // the source was behind too
		leader.must(leader.applyUpTo(sourceAt))
		follower.must(follower.repair(leader, theKey))
		follower.follow(leader)
		leader.follow(leader)
		leader.must(errors.Join(leader.tidy(), follower.tidy()))
		wantSame(leader, follower)
	}
}

func TestApplierLeavesOutThePartsOfAnAbsentKey(t *testing.T) {
	_, follower := jumpOverBase(t, 0)
	follower.log.LeaveOut(otherKey, 5)
	follower.wantMissingBase(4, replica.ErrGap)
	follower.log.LeaveOut(theKey, 4)
	if follower.wantMissingBase(5, replica.ErrGap); follower.stored(otherKey) != "with the part" {
		t.Error("the rest of the entry is left out too")
	}
}

// The leader no longer sees a collection that the follower still holds, and makes a new one.
func TestANewCollectionNeedsNoBase(t *testing.T) {
	leader, follower := openLogPair(t)
	leader.run(theKey, zadd(0, 200))
	leader.Flush(0, leader.dot.Time+hlc.FromMillis(1)-1)
	leader.run(theKey, zadd(300, 400))
	if follower.follow(leader); len(follower.members()) != 100 {
		t.Errorf("%d members", len(follower.members()))
	}
	follower.swept()
}

func TestApplierKeepsLaterRecordsOfRepair(t *testing.T) {
	leader, follower := openLogPair(t)
	for i := range 3 {
		leader.run(theKey, zadd(100*i, 100*i+100))
		leader.run(otherKey, incrBy(1))
	}
	leader.follow(leader)
	follower.must(follower.repair(leader, theKey, otherKey))
	follower.receive(leader)
	for index := range leader.last() {
		follower.must(follower.applyUpTo(index + 1))
		wantSame(leader, follower)
	}
}

func TestApplierMeetsDamage(t *testing.T) {
	t.Run("a whole effect replaces the record", func(t *testing.T) {
		leader, follower := openLogPair(t)
		repaired := 0
		follower.OnRepaired(func(replica.Key) { repaired++ })
		follower.must(follower.store.Set(engineKey(theKey), []byte("\xff\xff"), 1))
		leader.run(theKey, setTo("v"))
		if follower.follow(leader); follower.stored(theKey) != "v" || repaired != 1 {
			t.Errorf("the key shows %q after %d repairs", follower.stored(theKey), repaired)
		}
	})
	t.Run("a part needs the record", func(t *testing.T) {
		leader, follower := openLogPair(t)
		leader.run(theKey, zadd(0, 200))
		follower.follow(leader)
		follower.must(follower.store.Set(engineKey(theKey), []byte("\xff\xff"), 0))
		leader.run(theKey, zadd(200, 201))
		follower.receive(leader)
		follower.wantMissingBase(2, vclock.ErrCorrupt)
		leader.follow(leader)
		follower.must(follower.Pull(theKey, leader.serve, replica.MergeRule{Whole: true}))
		if follower.follow(leader); len(follower.members()) != 201 {
			t.Errorf("%d members", len(follower.members()))
		}
	})
	t.Run("a part needs its pages", func(t *testing.T) {
		leader, follower := openLogPair(t)
		leader.run(theKey, zadd(0, 200))
		follower.follow(leader)
		token := uint64(theKey.Token)
		follower.onStream(func(b *storage.Batch) {
			b.DeleteRange(key.AppendPage(nil, token, 0, 0), key.AppendPagesEnd(nil, token))
		})
		leader.run(theKey, zadd(100, 101))
		follower.receive(leader)
		if follower.wantMissingBase(2, collection.ErrPage); len(follower.Broken()) != 1 {
			t.Error("the collection is not noted for a salvage")
		}
	})
}

func TestApplierStopsAtEntriesThatDoNotFit(t *testing.T) {
	other := openLogNode(t, 0)
	other.run(theKey, setTo("of another leader"))
	foreign := other.logged(0)[0].Payload
	for name, c := range map[string]struct {
		entry     replica.Entry
		isDropped bool
	}{
		"a gap":                        {replica.Entry{Index: 3}, true},
		"a payload that is cut short":  {replica.Entry{Index: 2, Payload: foreign[:len(foreign)-1]}, true},
		"a record that is no object":   {replica.Entry{Index: 2, Payload: []byte("\x01\x07\x00\x00\x00\x00\x00\x00\x00\x01\x00\x01k\x01\xff")}, true},
		"an effect before the drop":    {replica.Entry{Index: 2, Payload: foreign}, false},
		"an empty one before the drop": {replica.Entry{Index: 2}, false},
	} {
		n := openLogNode(t, 0)
		n.run(theKey, setTo("committed"))
		if n.run(theKey, setTo("of a deposed leader")); c.isDropped {
			n.log.Drop(1)
		}
		if applied, err := n.log.Apply([]replica.Entry{n.logged(0)[0], c.entry}); applied != 1 || err == nil || n.stored(theKey) != "committed" {
			t.Errorf("%s: %d entries are applied, with %v", name, applied, err)
		}
	}
}

func TestAFrozenReplicaAppliesNothing(t *testing.T) {
	leader, follower := openLogPair(t)
	if leader.run(theKey, setTo("v")); leader.Freeze() || !follower.Freeze() {
		t.Fatal("only a replica without effects may freeze")
	}
	follower.receive(leader)
	if err := follower.applyUpTo(1); err != replica.ErrFrozen || follower.log.Applied() != 0 {
		t.Fatalf("%v at index %d", err, follower.log.Applied())
	}
	follower.Thaw()
	if follower.follow(leader); follower.Freeze() {
		t.Error("a replica freezes after it has applied an entry")
	}
}

func TestAFullDiskTakesCommittedEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader, disk := openLogNode(t, 0), vfs.NewMem()
		db, err := storage.Open("data", storage.Options{FS: disk, Logger: zerolog.Nop(), MemtableSize: 64 << 10, Reserve: 512 << 10})
		leader.must(err)
		follower := &logNode{node: &node{TB: t, store: engine.Store{DB: db}}}
		follower.Replica = replica.New(follower.store, replica.Options{})
		defer func() { follower.Close(); leader.must(db.Close()) }()
		follower.use(follower.store)
		synctest.Wait() // for the reserve
		disk.SetCapacity(disk.Used())
		for i := 0; !follower.RefusesGrowth(); i++ {
			_, _ = db.Set([]byte("system key "+strconv.Itoa(i)), make([]byte, 200)) // it fails in the end
			_ = db.Commit()
			synctest.Wait() // for the release of the reserve
		}
		leader.run(theKey, setTo("v"))
		if follower.follow(leader); follower.stored(theKey) != "v" {
			t.Error("the entry is not stored")
		}
	})
}

// storesSeen is an Observer.
type storesSeen struct{ reported []bool }

func (o *storesSeen) Stored(_ replica.Key, reported bool) { o.reported = append(o.reported, reported) }
func (o *storesSeen) Expired(replica.Key, bool)           {}

func TestObserversHearOfEntriesWhenTheyAreApplied(t *testing.T) {
	leader, follower := openLogPair(t)
	var seen storesSeen
	for _, n := range []*logNode{leader, follower} {
		n.SetObserver(&seen)
		n.ObserveStores(true)
	}
	leader.run(theKey, setTo("1"))
	leader.run(theKey, setTo("2"))
	follower.receive(leader)
	follower.entries[1].IsInherited = true
	follower.follow(leader)
	if leader.follow(leader); !slices.Equal(seen.reported, []bool{true, false, true, true}) {
		t.Errorf("reported: %v", seen.reported)
	}
}

// The entries are larger than a round: one by its value, and one by the number of its keys.
func TestLargeEntries(t *testing.T) {
	leader, follower := openLogPair(t)
	direct := openDirectNode(t)
	var many []command
	for i := range 2000 {
		many = append(many, leader.command(keyIn(0, "{tag}"+strconv.Itoa(i)), incrBy(1)))
	}
	long := leader.command(theKey, setTo(strings.Repeat("v", 300_000)))
	for _, n := range []*logNode{direct, leader} {
		n.must(errors.Join(n.runTask(many[0]).err, n.runGroup(true, many...).err, n.runTask(long).err, n.runTask(many[1]).err))
	}
	if got := leader.read(theKey); len(got.reply) != 300_000 || got.pending != 3 || leader.log.OverlayBytes() < 300_000 {
		t.Errorf("%d bytes from entry %d, in an overlay of %d", len(got.reply), got.pending, leader.log.OverlayBytes())
	}
	leader.follow(leader)
	follower.follow(leader)
	wantSame(direct, leader, follower)
}
