package replica_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/replica"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/ring"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage"
	"kvstore/storage/key"
	"kvstore/storage/vfs"
)

var theKey = replica.Key{Token: ring.TokenOf(0, []byte("k")), Name: []byte("k")}

// node is a replica of one sorted set on a real engine.
type node struct {
	testing.TB
	*replica.Replica
	store engine.Store
	dot   vclock.Dot // of its last event
	moved int        // bytes that it has served as a peer
	stop  func()
}

func openNode(t testing.TB, fs vfs.FS, id vclock.Incarnation) *node {
	db, err := storage.Open("data", storage.Options{FS: fs, Logger: zerolog.Nop(), MemtableSize: 256 << 10, CacheSize: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	n := &node{TB: t, store: engine.Store{DB: db}, dot: vclock.Dot{Node: id, Time: hlc.FromTime(time.Now())}}
	n.Replica = replica.New(n.store, replica.Options{Workers: 1, Corrupt: engine.IsDamage})
	n.stop = sync.OnceFunc(func() { n.Close(); n.must(db.Close()) })
	t.Cleanup(n.stop)
	return n
}

func (n *node) must(err error) {
	if n.Helper(); err != nil {
		n.Fatal(err)
	}
}

func (n *node) NextDot(seen hlc.Timestamp) (vclock.Dot, error) {
	n.dot.Time = max(n.dot.Time, seen) + 1
	return n.dot, nil
}

func (n *node) Alone() bool { return false }

func (n *node) Situation() collection.Situation { return collection.Situation{Self: n.dot.Node} }

func (n *node) peer(request []byte) ([]byte, error) {
	answer, err := n.ServeElements(request, replica.MergeRule{})
	n.moved += len(request) + len(answer)
	return answer, err
}

type step struct {
	apply func(*replica.Scratch) ([]byte, error)
	done  chan error
}

func (step) Key() replica.Key                           { return theKey }
func (step) Keep()                                      {}
func (t step) Apply(s *replica.Scratch) ([]byte, error) { return t.apply(s) }
func (t step) Done(err error)                           { t.done <- err }

func (n *node) do(apply func(*replica.Scratch) ([]byte, error)) {
	t := step{apply, make(chan error, 1)}
	n.Do(t)
	n.must(<-t.done)
}

// edit runs a command, and returns its part.
func (n *node) edit(command func(c *collection.Copy)) (part []byte) {
	n.do(func(s *replica.Scratch) ([]byte, error) {
		c := n.Collection(s, theKey, &s.Object, n)
		if err := collection.Try(func() { c.Select(vclock.TypeSortedSet, true); command(c); c.Seal() }); err != nil {
			return nil, err
		}
		part = c.AppendPart(nil)
		return n.Encode(s, theKey, &s.Object)
	})
	return part
}

func (n *node) merge(part []byte) {
	n.do(func(s *replica.Scratch) ([]byte, error) {
		if err := s.Other.Decode(part); err != nil {
			return nil, err
		}
		return n.MergeCollection(s, theKey)
	})
}

// Many edits of a new collection read no page, but would hold up an event loop all the same.
func TestManyEditsRunOnAWorker(t *testing.T) {
	for edits, want := range map[int]bool{100: false, 2500: true} {
		n, onWorker := openNode(t, vfs.NewMem(), 1), false
		n.do(func(s *replica.Scratch) ([]byte, error) {
			c := n.Collection(s, theKey, &s.Object, n)
			onWorker = s.MayBlock
			return nil, collection.Try(func() { c.Select(vclock.TypeSortedSet, true); adds(0, edits)(c) })
		})
		if onWorker != want {
			t.Errorf("%d edits: on a worker: %v", edits, onWorker)
		}
	}
}

func member(i int) []byte { return fmt.Appendf(nil, "member %06d", i) }

func adds(from, to int) func(*collection.Copy) {
	return func(c *collection.Copy) {
		for i := from; i < to; i++ {
			c.SetScore(member(i), float64(to-i))
		}
	}
}

func removes(from, to int) func(*collection.Copy) {
	return func(c *collection.Copy) {
		for i := from; i < to; i++ {
			c.Remove(member(i))
		}
	}
}

func listed(c *collection.Copy) (members []string) {
	c.Select(vclock.TypeSortedSet, true)
	for e := range c.Range(0, c.Len(), false) {
		score, _ := c.Score(e.Name)
		members = append(members, fmt.Sprintf("%s %v %v", e.Name, e.Score, score))
	}
	return members
}

func (n *node) members() (members []string) {
	v := n.NewView(theKey)
	defer v.Close()
	o, err := v.Load()
	n.must(err)
	n.must(collection.Try(func() { members = listed(v.Collection(o)) }))
	return members
}

func (n *node) head() []byte {
	object, err := n.Load(theKey)
	n.must(err)
	return object
}

// swept checks that only the key's own records are left after a sweep, and that the sums are right.
// It returns the number of records.
func (n *node) swept() (records int) {
	n.must(n.Sweep(func() bool { return true }))
	sum, own := uint64(0), collection.TreeOf(n.head())
	n.must(n.store.ScanAll(nil, nil, func(k, value []byte) bool {
		if key.IsPage(k) {
			if _, tree := key.ParsePage(k); tree != own {
				n.Errorf("page %x has no head", k)
			}
		}
		records, sum = records+1, sum^replica.Sum(k, value)
		return !n.Failed()
	}))
	if got := n.store.DB.Sum(0, storage.SumLeaves); got != sum {
		n.Errorf("the sum is %x, that of the records %x", got, sum)
	}
	return records
}

// The twin merges all parts into one object in memory. Before each change of the disk, a copy of the
// disk is taken, as a kill would leave it. It must hold what the twin held before or after that step.
func TestCollectionAgainstTwin(t *testing.T) {
	var mu sync.Mutex
	var kills []*vfs.Mem
	disk, r := vfs.NewMem(), rand.New(rand.NewPCG(1, 2))
	n, other := openNode(t, &vfs.Faulty{FS: disk, Inject: func(op vfs.Op, _ string) error {
		if op == vfs.OpWrite || op == vfs.OpCreate || op == vfs.OpRename || op == vfs.OpRemove {
			mu.Lock()
			defer mu.Unlock()
			kills = append(kills, disk.Clone())
		}
		return nil
	}}, 1), openNode(t, vfs.NewMem(), 2)
	twin, after := new(vclock.Object), []string(nil)
	for i := range 48 {
		from := r.IntN(200)
		command := []func(*collection.Copy){adds(from, from+r.IntN(120)), removes(from, from+r.IntN(120))}[r.IntN(3)/2]
		if i%10 == 9 {
			command = (*collection.Copy).Clear
		}
		writer := []*node{n, other}[r.IntN(2)]
		part := writer.edit(command)
		if n.merge(part); r.IntN(2) == 0 {
			other.merge(part)
		}
		if n.must(n.store.DB.Sync()); i%12 == 0 {
			n.swept()
			n.must(n.store.DB.Flush())
		}
		var sent, sum vclock.Object
		var c collection.Copy
		n.must(sent.Decode(part))
		vclock.Merge(&sum, twin, &sent)
		c.Open(sum.Clone(), collection.Env{})
		before := after
		if twin, after = &sum, listed(&c); !slices.Equal(n.members(), after) {
			t.Fatalf("step %d:\n got %q\nwant %q", i, n.members(), after)
		}
		mu.Lock()
		disks := kills
		kills = nil
		mu.Unlock()
		for _, disk := range disks {
			killed := openNode(t, disk, 1)
			if got := killed.members(); !slices.Equal(got, before) && !slices.Equal(got, after) {
				t.Fatalf("step %d: a kill leaves %q", i, got)
			}
			killed.swept()
			killed.stop()
		}
	}
}

// pair returns two replicas with the same members.
func pair(t *testing.T, members int) (a, b *node) {
	a, b = openNode(t, vfs.NewMem(), 1), openNode(t, vfs.NewMem(), 2)
	a.edit(adds(0, members))
	a.must(a.Push(theKey, b.peer, 0))
	return a, b
}

func wantEqual(a, b *node, members int) {
	a.Helper()
	if x, y := a.members(), b.members(); len(x) != members || !slices.Equal(x, y) || !bytes.Equal(vclock.Head(a.head()), vclock.Head(b.head())) {
		a.Errorf("the replicas have %d and %d members, want %d and equal heads", len(x), len(y), members)
	}
}

func TestExchangeMovesOnlyDifferences(t *testing.T) {
	a, b := pair(t, 8000)
	wantEqual(a, b, 8000)
	all := b.moved
	a.edit(removes(10, 11))
	b.edit(adds(8000, 8002))
	a.must(a.Pull(theKey, b.peer, replica.MergeRule{}))
	a.must(a.Push(theKey, b.peer, 0))
	if wantEqual(a, b, 8001); b.moved-all > all/10 {
		t.Errorf("three differences took %d bytes, the whole collection %d", b.moved-all, all)
	}
}

func (n *node) collect() hlc.Timestamp {
	slot := theKey.Token.Slot()
	n.SetDeathHorizon(slot, slot, n.dot.Time)
	_, err := n.Collect(slot, slot, func(int) bool { return true })
	n.must(err)
	return n.dot.Time
}

// An old copy has members whose tombstones are collected. It does not spread them, and gives them up
// when it is filled. What it has got since stays.
func TestCollectedMembersDoNotReturn(t *testing.T) {
	for _, left := range []int{1, 700} {
		for later := range 2 {
			a, old := pair(t, 2000)
			a.edit(removes(left, 2000))
			horizon := a.collect()
			if vclock.PeekRemoved(a.head()) != 0 || a.swept() > 1+left/4 {
				t.Errorf("tombstones are left; %d members take %d records", left, a.swept())
			}
			if old.dot.Time = horizon; later > 0 {
				old.edit(adds(5000, 5001))
			}
			a.must(old.Push(theKey, a.peer, 0))
			at := key.AppendUser(nil, uint64(theKey.Token), 0, theKey.Name)
			if a.must(old.Repair([]replica.Record{{Key: at, Value: a.head()}}, horizon)); vclock.IsPaged(a.head()) {
				a.must(old.Pull(theKey, a.peer, replica.MergeRule{Whole: true, ReplaceUpTo: horizon}))
			}
			wantEqual(a, old, left+later)
			old.swept()
		}
	}
}

func TestPagesGoWithTheirKey(t *testing.T) {
	for name, end := range map[string]func(n *node){
		"cleared": func(n *node) { n.edit((*collection.Copy).Clear); n.collect() },
		"emptied": func(n *node) { n.edit(removes(1, 500)); n.edit(removes(0, 1)); n.collect() },
		"expired": func(n *node) { n.edit(func(c *collection.Copy) { c.Expire(n.dot.Time.Millis() - 5000) }); n.collect() },
		"flushed": func(n *node) {
			n.Flush(0, n.dot.Time)
			_, err := n.Purge(func() bool { return false })
			n.must(err)
		},
	} {
		n := openNode(t, vfs.NewMem(), 1)
		n.edit(adds(0, 500))
		before, _ := n.Count(t.Context(), 0, 0, ring.Slots-1)
		end(n)
		after, _ := n.Count(t.Context(), 0, 0, ring.Slots-1)
		if records := n.swept(); records != 0 || before.Living != 1 || after.Living != 0 {
			t.Errorf("%s: %d records are left; %d keys before, %d after", name, records, before.Living, after.Living)
		}
	}
}

// A write can overtake a flush. Its members stay, and the older ones go with their deadline.
func TestFlushWithinCollection(t *testing.T) {
	n := openNode(t, vfs.NewMem(), 1)
	n.edit(func(c *collection.Copy) { adds(0, 500)(c); c.Expire(4e12) })
	flush := n.dot.Time
	n.edit(adds(500, 502))
	n.Flush(0, flush)
	if _, _, deadline, _ := vclock.PeekNewest(n.head()); len(n.members()) != 2 || deadline != 0 {
		t.Errorf("%d members and the deadline %d are left", len(n.members()), deadline)
	}
	if _, err := n.Purge(func() bool { return false }); err != nil || n.swept() != 1 {
		t.Errorf("%d records are left after the purge, %v", n.swept(), err)
	}
}

// In a further database a head follows its pages.
func TestSalvageKeepsThePagesBeforeAHead(t *testing.T) {
	defer func(usual replica.Key) { theKey = usual }(theKey)
	theKey.DB, theKey.Token = 200, ring.TokenOf(200, theKey.Name)
	a, b := pair(t, 200)
	b.must(b.SalvageCollections(0, ring.TokenEnd))
	b.swept()
	wantEqual(a, b, 200)
}

// Damage has cost a copy a whole collection that was last written before the horizon. Its head alone
// counts as dead, so the key stays unreadable until the first elements arrive.
func TestLostCollectionIsPulled(t *testing.T) {
	disk := vfs.NewMem()
	a, b := openNode(t, vfs.NewMem(), 1), openNode(t, disk, 2)
	b.merge(a.edit(adds(0, 100)))
	b.must(b.store.DB.Flush())
	names, _ := disk.List("data")
	for _, name := range names {
		if strings.HasSuffix(name, ".sst") {
			b.must(disk.Flip("data/"+name, 40, 0))
		}
	}
	b.stop()
	b = openNode(t, disk, 2)
	b.must(b.store.DB.Scrub(t.Context()))
	b.must(b.store.DB.AwaitSalvaged(t.Context()))
	if _, err := b.Load(theKey); !engine.IsDamage(err) {
		t.Fatalf("the damaged head reads with %v", err)
	}
	b.SetDeathHorizon(0, ring.Slots-1, a.dot.Time)
	b.must(b.SalvageCollections(0, ring.TokenEnd))
	b.must(b.Pull(theKey, a.peer, replica.MergeRule{Whole: true, ReplaceUpTo: a.dot.Time}))
	wantEqual(a, b, 100)
}

// Replicas learn of a horizon at different times. One has collected an expired collection and begins
// a new one, whose deadline must not revive the members that the other still holds.
func TestNewDeadlineRevivesNoCollectedMembers(t *testing.T) {
	for _, members := range []int{3, 200} {
		for _, begin := range []func(*collection.Copy){func(*collection.Copy) {}, (*collection.Copy).Clear} {
			a, late := pair(t, members)
			a.merge(late.edit(adds(members, 2*members)))
			late.merge(a.edit(func(c *collection.Copy) { c.Expire(a.dot.Time.Millis() - 5000) }))
			expired := late.head()
			a.collect()
			late.merge(a.edit(func(c *collection.Copy) { begin(c); adds(1000, 1001)(c) }))
			late.merge(a.edit(func(c *collection.Copy) { c.Expire(4e12) }))
			late.merge(expired)
			a.must(a.Pull(theKey, late.peer, replica.MergeRule{Whole: true}))
			wantEqual(a, late, 1)
			late.swept()
		}
	}
}

// A list grows faster than it is copied. The exchange ends with the items that it had at the start.
func TestPullDoesNotChaseAGrowingList(t *testing.T) {
	a, b := openNode(t, vfs.NewMem(), 1), openNode(t, vfs.NewMem(), 2)
	items := 0
	grow := func(c *collection.Copy) {
		c.Select(vclock.TypeList, true)
		for range 8 {
			c.Push(false, make([]byte, collection.PartSize/4))
		}
		items = c.Len()
	}
	a.edit(grow)
	b.must(b.Pull(theKey, func(request []byte) ([]byte, error) {
		if items > 200 {
			t.Fatal("the exchange does not end")
		}
		answer, err := a.peer(request)
		b.merge(a.edit(grow))
		return answer, err
	}, replica.MergeRule{}))
	if !bytes.Equal(vclock.Head(a.head()), vclock.Head(b.head())) {
		t.Error("the replicas differ")
	}
}

// An old copy gives up the items behind the end of the trusted list.
func TestCollectedItemsDoNotReturn(t *testing.T) {
	a, old := openNode(t, vfs.NewMem(), 1), openNode(t, vfs.NewMem(), 2)
	old.merge(a.edit(func(c *collection.Copy) {
		c.Select(vclock.TypeList, true)
		for i := range 1000 {
			c.Push(false, member(i))
		}
	}))
	a.edit(func(c *collection.Copy) { c.Select(vclock.TypeList, true); c.RemoveRange(200, 800) })
	old.must(old.Pull(theKey, a.peer, replica.MergeRule{Whole: true, ReplaceUpTo: a.collect()}))
	if !bytes.Equal(vclock.Head(a.head()), vclock.Head(old.head())) {
		t.Error("the replicas differ")
	}
}
