package node

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"kvstore/cluster/replica"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/config/profile"
	"kvstore/storage/key"
	"kvstore/storage/vfs"
	"kvstore/tests/need"
)

// openGrownLogFleet is openLogFleet for nodes that join one after the other.
func openGrownLogFleet(t *testing.T) *logFleet {
	f := &logFleet{openFleet(t, 3, func(int) vfs.FS { return vfs.NewMem() }, func(o *Options) {
		o.Partitions, o.Profile.Own, o.Repair.Delay = 1, profile.Redis, time.Millisecond
	}), t, make([]bool, 3)}
	for _, n := range f.nodes {
		soon(t, "a log", func() bool { return n.Logs.Of(0) != nil })
	}
	return f
}

func TestDoublingGivesEachLogAnHeir(t *testing.T) {
	t.Parallel()
	f := openGrownLogFleet(t)
	f.setMany("key", 10)
	f.expectEqual(10)
	if err := f.nodes[0].Doubling.Grow(t.Context(), 4); err != nil {
		t.Fatal(err)
	}
	hasNotBegun := func(l *replog.Log) bool { return l.Status().AwaitsOrigin || l.Status().HasHole }
	for _, n := range f.nodes {
		soon(t, "four whole logs", func() bool { return len(n.Logs.All()) == 4 && !slices.ContainsFunc(n.Logs.All(), hasNotBegun) })
	}
}

// plant stores a record at one node only.
func plant(t *testing.T, n *Node, k replica.Key, term vclock.Term, kind vclock.Kind) (record replica.Record) {
	t.Helper()
	now, _ := n.clock.Now()
	var o vclock.Object
	if _, err := o.Update(vclock.Dot{Node: 1, Time: now}, nil, vclock.Sibling{Kind: kind}); err != nil {
		t.Fatal(err)
	}
	o.Term = term
	w := &planted{k, o.Append(nil), make(chan error, 1)}
	if n.Replica.Do(w); <-w.done != nil {
		t.Fatal("the record was not stored")
	}
	return replica.Record{Key: key.AppendUser(nil, uint64(k.Token), k.DB, k.Name), Value: w.record}
}

type planted struct {
	key    replica.Key
	record []byte
	done   chan error
}

func (w *planted) Key() replica.Key                       { return w.key }
func (w *planted) Keep()                                  {}
func (w *planted) Apply(*replica.Scratch) ([]byte, error) { return w.record, nil }
func (w *planted) Done(err error)                         { w.done <- err }

func TestRepairServesAllDatabasesBesideALog(t *testing.T) {
	need.Long(t)
	t.Parallel()
	f := openGrownLogFleet(t)
	f.setMany("key", 1)
	plantIn := func(db uint8, term vclock.Term, kind vclock.Kind) replica.Record {
		name := fmt.Append(nil, "key", kind)
		return plant(t, f.nodes[0], replica.Key{Token: ring.TokenOf(db, name), DB: db, Name: name}, term, kind)
	}
	has := func(node int, r replica.Record) bool {
		_, found, _ := f.nodes[node].Storage.Get(nil, r.Key)
		return found
	}
	strict, strictTombstone := plantIn(0, 1, vclock.String), plantIn(0, 1, vclock.Tombstone)
	sloppy, sloppyTombstone := plantIn(key.Sloppy, 0, vclock.String), plantIn(key.Sloppy, 0, vclock.Tombstone)
	soon(t, "the repair and the collection", func() bool {
		for _, n := range f.nodes {
			n.Repair.Round(t.Context(), []ring.Partition{0})
			n.Repair.CollectNow(t.Context())
		}
		isRepaired := has(1, sloppy) && has(2, sloppy) && has(1, strict) && has(2, strict)
		return isRepaired && !has(0, sloppyTombstone) && !has(0, strictTombstone)
	})
}

func TestDamagedLeaderIsRepaired(t *testing.T) {
	need.Long(t)
	t.Parallel()
	var disks []*rotting
	f := openLogFleet(t, 3, func(o *Options) {
		disks = append(disks, &rotting{FS: vfs.NewMem()})
		o.Storage.FS = disks[len(disks)-1]
	})
	f.setMany("key", 100)
	f.expectEqual(100)
	damaged := f.leader()
	n := f.nodes[damaged]
	if err := n.Storage.Flush(); err != nil {
		t.Fatal(err)
	}
	disks[damaged].rot(t, n)
	soon(t, "the repair", func() bool { return len(n.Storage.Lost()) == 0 && !n.Logs.Of(0).Status().HasHole })
	f.setMany("later", 10)
	f.expectEqual(110)
}
