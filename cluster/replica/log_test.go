package replica_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/replica"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/budget"
	"kvstore/storage/key"
)

var otherKey = keyIn(0, "other")

func openLogPair(t testing.TB) (leader, follower *logNode) {
	return openLogNode(t, 0), openLogNode(t, 0)
}

func TestRunsSeeTheOverlayAndNameTheirEntries(t *testing.T) {
	n := openLogNode(t, 0)
	n.run(theKey, incrBy(1))
	n.run(theKey, incrBy(1))
	n.run(otherKey, zadd(0, 200))
	check := func(first, second uint64) {
		t.Helper()
		read, group := n.read(theKey), n.runGroup(false, n.command(otherKey, zadd(0, 0)), n.command(theKey, zadd(0, 1)))
		if read != (outcome{"2", first, nil}) || group != (outcome{"200;WRONGTYPE;", second, nil}) || n.last() != 3 {
			t.Errorf("the read gives %v, and the group %v, with %d entries", read, group, n.last())
		}
	}
	check(2, 3)
	n.must(n.applyUpTo(2))
	check(0, 3)
	n.follow(n)
	check(0, 0)
}

func TestProposeRunsUnderTheLocksOfTheKeys(t *testing.T) {
	for _, isLong := range []bool{false, true} {
		n := openLogNode(t, 0)
		n.onPropose = func() {
			for _, k := range []replica.Key{theKey, otherKey} {
				rival := n.NewGroup()
				if !rival.TryLock(keyIn(0, "third").Token) || rival.TryLock(k.Token) {
					t.Errorf("another run can take %s before the entry has its index", k.Name)
				}
				rival.Unlock()
			}
		}
		n.must(n.runGroup(isLong, n.command(theKey, setTo("1")), n.command(otherKey, setTo("2"))).err)
	}
}

func TestOnlyTheLogSeesTheOverlay(t *testing.T) {
	n := openLogNode(t, 0)
	n.run(theKey, zadd(0, 200))
	n.follow(n)
	before := n.contents()
	n.run(theKey, zadd(200, 400))
	n.run(otherKey, setTo("new"))
	if after := n.contents(); after != before || len(n.members()) != 200 || timeAt(n, otherKey) != 0 {
		t.Errorf("the store shows an entry that is not committed:\n%.300s", after)
	}
}

func TestARefusalLeavesNothing(t *testing.T) {
	refused := errors.New("not the leader")
	for name, c := range map[string]struct {
		prepare func(n *logNode)
		want    error
	}{
		"by the log": {func(n *logNode) { n.refusal = refused }, refused},
		"frozen":     {func(n *logNode) { n.Seal() }, replica.ErrFrozen},
		"memory":     {func(*logNode) { budget.Set(func() int64 { return 1 }) }, replica.ErrBusy},
		"not strict": {func(n *logNode) { n.term = 0 }, replica.ErrNotLoggable},
	} {
		t.Run(name, func(t *testing.T) {
			defer budget.Set(nil)
			n := openLogNode(t, 0)
			n.run(theKey, setTo("1"))
			mark, bytes := n.MarkOf(theKey), n.log.OverlayBytes()
			c.prepare(n)
			task, group := n.runTask(n.command(theKey, incrBy(1))), n.runGroup(false, n.command(otherKey, zadd(0, 99)), n.command(theKey, del))
			if !errors.Is(task.err, c.want) || !errors.Is(group.err, c.want) {
				t.Errorf("the task ends with %v, and the group with %v", task.err, group.err)
			}
			isUnchanged := n.MarkOf(theKey) == mark && n.log.OverlayBytes() == bytes && n.last() == 1
			if !isUnchanged || n.read(theKey) != (outcome{"1", 1, nil}) || n.read(otherKey) != (outcome{}) {
				t.Errorf("the keys show %v and %v, with %d entries", n.read(theKey), n.read(otherKey), n.last())
			}
		})
	}
}

func TestMarksEndWhenEffectsEnterAndAreDropped(t *testing.T) {
	n := openLogNode(t, 0)
	n.run(theKey, setTo("decided"))
	n.follow(n)
	for i, step := range []func(){func() { n.run(theKey, setTo("pending")) }, func() { n.cut(1) }} {
		mark, moment, g := n.MarkOf(theKey), n.NewMoment(), n.NewGroup()
		if step(); g.IsUnchangedSince(theKey.Token, moment) || g.IsUnchanged(theKey, mark) {
			t.Errorf("after step %d the old value is confirmed", i)
		}
		g.Unlock()
	}
	if got := n.read(theKey); got != (outcome{reply: "decided"}) || n.log.OverlayBytes() != 0 {
		t.Errorf("after the drop the key shows %v, and the overlay has %d bytes", got, n.log.OverlayBytes())
	}
}

func TestNoVersionIsNotedUnderTheOverlay(t *testing.T) {
	n, now := openLogNode(t, 0), time.Now().UnixMilli()
	n.run(theKey, setTo("decided"))
	n.follow(n)
	s, _, _ := n.TryRead(theKey)
	defer n.Release(s)
	for _, isNewest := range []bool{true, false} {
		if n.SeemsWarm(theKey, now); n.HasVersion(theKey, replica.Version(s), n.term, now) != isNewest {
			t.Errorf("the stored version is confirmed: %v", !isNewest)
		}
		n.run(theKey, setTo("pending"))
	}
}

// Each case makes a stored record due, and returns the work that would remove or replace it.
func TestOtherWritesPutOffKeysInTheOverlay(t *testing.T) {
	slot, tombstone := theKey.Token.Slot(), put(vclock.Sibling{Kind: vclock.Tombstone})
	for name, c := range map[string]struct {
		work func(n *logNode, written hlc.Timestamp) error
		want error
	}{
		"collection": {func(n *logNode, written hlc.Timestamp) error {
			n.SetDeathHorizon(slot, slot, written+hlc.FromMillis(1))
			return n.tidy()
		}, nil},
		"purge": {func(n *logNode, written hlc.Timestamp) error { n.Flush(0, written); return n.tidy() }, replica.ErrPending},
		"clean-up": {func(n *logNode, written hlc.Timestamp) error {
			n.Flush(0, written)
			return n.CleanUp(engineKey(theKey))
		}, nil},
		"damage repair": {func(n *logNode, written hlc.Timestamp) error {
			_, err := n.DropOld(engineKey(theKey), written)
			return err
		}, replica.ErrPending},
		"a task": {func(n *logNode, _ hlc.Timestamp) error {
			return n.unlogged().runTask(n.command(theKey, setTo("v"))).err
		}, replica.ErrPending},
		"a group": {func(n *logNode, _ hlc.Timestamp) error {
			return n.unlogged().runGroup(false, n.command(theKey, setTo("v"))).err
		}, replica.ErrPending},
		"abandonment": {func(n *logNode, _ hlc.Timestamp) error {
			return n.Abandon(slot, slot, func() error { return n.store.DB.DropRange(engineKey(theKey), append(engineKey(theKey), 0)) })
		}, replica.ErrPending},
	} {
		t.Run(name, func(t *testing.T) {
			n := openLogNode(t, 0)
			n.run(theKey, tombstone)
			n.follow(n)
			written, record := timeAt(n, theKey), func() string {
				record, _, err := n.store.Get(nil, engineKey(theKey))
				n.must(err)
				return string(record)
			}
			before := record()
			n.dot.Time += hlc.FromMillis(10)
			n.run(theKey, setTo("pending"))
			if err := c.work(n, written); err != c.want || record() != before {
				t.Fatalf("%v; the record has changed: %v", err, record() != before)
			}
			n.cut(1)
			if err := c.work(n, written); err != nil || record() == before {
				t.Errorf("after the drop: %v; the record has changed: %v", err, record() != before)
			}
		})
	}
}

func TestPurgeIsNotOverWhileTheOverlayHasFlushedRecords(t *testing.T) {
	n := openLogNode(t, 0)
	n.run(theKey, setTo("new"))
	if n.Flush(0, n.dot.Time+1); n.tidy() != replica.ErrPending {
		t.Error("the purge is over before the store has the record")
	}
	n.follow(n)
	n.must(n.tidy())
	wantSame(openDirectNode(t), n)
}

func TestViewWaitsForTheEntriesOfItsKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := openLogNode(t, 0)
		n.run(otherKey, setTo("v"))
		n.run(theKey, zadd(0, 200))
		n.run(theKey, zadd(200, 300))
		var members atomic.Int64
		view := func(ctx context.Context) {
			if v, err := n.log.NewView(ctx, theKey); err == nil {
				defer v.Close()
				o, _ := v.Load()
				members.Store(int64(len(listed(v.Collection(o)))))
			}
		}
		want := func(count int64) {
			t.Helper()
			if synctest.Wait(); members.Swap(0) != count {
				t.Fatalf("the view does not show %d members", count)
			}
		}
		brief, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		view(brief)
		go view(t.Context())
		want(0)
		n.run(theKey, zadd(300, 400))
		n.must(n.applyUpTo(2))
		want(0)
		n.must(n.applyUpTo(3))
		want(300)
		go view(t.Context())
		want(0)
		n.cut(3)
		want(300)
	})
}

// Writers move units between counters, and add to one large collection, while appliers, readers and background work run.
func TestLogUnderConcurrency(t *testing.T) {
	const writers, rounds = 3, 60
	leader, follower := openLogPair(t)
	first, second, began := keyIn(0, "first"), keyIn(0, "second"), leader.dot.Time
	var writing, others sync.WaitGroup
	var isOver atomic.Bool
	check := func(err error) {
		if err != nil {
			t.Error(err)
		}
	}
	repeat := func(step func()) {
		others.Go(func() {
			for ; !isOver.Load(); time.Sleep(100 * time.Microsecond) {
				step()
			}
		})
	}
	for w := range writers {
		writing.Go(func() {
			for i := range rounds {
				check(leader.runGroup(i%3 == 0, command{first, began, incrBy(1)}, command{second, began, incrBy(1)}).err)
				check(leader.runTask(command{theKey, began, zadd(5*(w*rounds+i), 5*(w*rounds+i+1))}).err)
				check(leader.runTask(command{otherKey, began, setTo(strings.Repeat("v", i%8*10_000))}).err)
			}
		})
	}
	for _, pair := range [][2]replica.Key{{first, second}, {second, first}} {
		repeat(func() {
			earlier, _ := strconv.Atoi(leader.read(pair[0]).reply)
			if later, _ := strconv.Atoi(leader.read(pair[1]).reply); later < earlier {
				t.Errorf("a reader sees half an entry: %d, and then %d", earlier, later)
			}
		})
	}
	repeat(func() { check(leader.read(otherKey).err) })
	repeat(func() { check(leader.applyUpTo(leader.last())) })
	repeat(func() { follower.receive(leader); check(follower.applyUpTo(follower.last())) })
	repeat(func() { check(errors.Join(leader.tidy(), leader.store.DB.Flush())) })
	writing.Wait()
	isOver.Store(true)
	others.Wait()
	leader.follow(leader)
	follower.follow(leader)
	if got := leader.stored(first); got != strconv.Itoa(writers*rounds) || len(leader.members()) != 5*writers*rounds {
		t.Errorf("the counter is %s, and the collection has %d members", got, len(leader.members()))
	}
	wantSame(leader, follower)
}

// A reader that begins once another replica could have the entry must not miss it, although its run is not over.
func TestReadersWaitForAnEntryThatHasItsIndex(t *testing.T) {
	n, read := openLogNode(t, 0), make(chan outcome, 1)
	n.onPropose = func() {
		go func() { read <- n.read(otherKey) }()
		time.Sleep(10 * time.Millisecond) // a reader that does not wait is mostly done by then
	}
	n.must(n.runGroup(false, n.command(theKey, setTo("1")), n.command(otherKey, setTo("2"))).err)
	if got := <-read; got != (outcome{"2", 1, nil}) {
		t.Errorf("the reader gets %v", got)
	}
}

func TestALoggedRunWritesNothingBesideItsKey(t *testing.T) {
	for name, more := range map[string]func(s *replica.Scratch){
		"a hint":    func(s *replica.Scratch) { s.Beside = append(s.Beside, replica.Record{Key: []byte{key.FirstSpace}}) },
		"a removal": func(s *replica.Scratch) { s.Remove = true },
	} {
		n := openLogNode(t, 0)
		got := n.runTask(n.command(theKey, func(x *execution) (string, bool) { more(x.s); return setTo("v")(x) }))
		if got.err != replica.ErrNotLoggable || n.last() != 0 {
			t.Errorf("%s: %v, with %d entries", name, got.err, n.last())
		}
	}
}

// peeking has the beginnings of all records in memory.
type peeking struct{ engine.Store }

func (s peeking) PeekAt(dst, key []byte, _, _ int) (first []byte, length int) {
	record, _, _ := s.Get(dst, key)
	return record[:min(len(record), 100)], len(record)
}

// An event loop does not copy a huge value, and must not take the outline of the stored one in its place.
func TestAWorkerReadsAHugePendingValue(t *testing.T) {
	const size = 9 << 20
	n := openLogNode(t, 0)
	n.use(peeking{n.store})
	n.run(theKey, setTo(strings.Repeat("s", 100_000)))
	if n.follow(n); !n.HasOutline(theKey) {
		t.Fatal("the stored value has no outline")
	}
	n.run(theKey, setTo(strings.Repeat("p", size)))
	s, ready, err := n.log.TryRead(theKey)
	defer n.Release(s)
	if ready || err != nil || n.TryOutline(s, theKey) {
		t.Errorf("the read does not wait: %v, %v", ready, err)
	}
	if got := n.read(theKey); len(got.reply) != size || got.pending != 2 {
		t.Errorf("%d bytes from entry %d: %v", len(got.reply), got.pending, got.err)
	}
}

func TestTokensOfAnEntry(t *testing.T) {
	n := openLogNode(t, 0)
	n.must(n.runGroup(false, n.command(theKey, zadd(0, 99)), n.command(keyIn(0, "read"), get), n.command(otherKey, setTo("v"))).err)
	if got := slices.Collect(replica.TokensOf(n.logged(0)[0].Payload)); !slices.Equal(got, []ring.Token{theKey.Token, otherKey.Token}) {
		t.Errorf("the tokens are %x", got)
	}
}
