package node

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"kvstore/cluster/replica"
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
		o.Partitions, o.Profile.Own, o.Testing.ReplicatedLog, o.Repair.Delay = 1, profile.Redis, true, time.Millisecond
	}), t, make([]bool, 3)}
	for _, n := range f.nodes {
		soon(t, "a log", func() bool { return n.Logs.Of(0) != nil })
	}
	return f
}

func TestPartitionWithALogKeepsItsReplicas(t *testing.T) {
	t.Parallel()
	f := openGrownLogFleet(t)
	f.setMany("key", 10)
	f.expectEqual(10)
	n := f.nodes[0]
	if err := n.Doubling.Grow(t.Context(), 2); !errors.Is(err, ErrHasLog) {
		t.Errorf("a doubling ends with %v", err)
	}
	_, err := n.Members.Change(t.Context(), func(r *ring.Ring) (*ring.Ring, error) {
		next, _, err := ring.Replan(r, ring.Remove{ID: f.nodes[2].id.Node})
		return next, err
	})
	if !errors.Is(err, ErrHasLog) {
		t.Errorf("a removal ends with %v", err)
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

func TestRepairLeavesStrictDatabasesToTheLog(t *testing.T) {
	need.Long(t)
	t.Parallel()
	f := openGrownLogFleet(t)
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
	soon(t, "the repair and the collection in the sloppy database", func() bool {
		for _, n := range f.nodes {
			n.Repair.Round(t.Context(), []ring.Partition{0})
			n.Repair.CollectNow(t.Context())
		}
		return has(1, sloppy) && has(2, sloppy) && !has(0, sloppyTombstone)
	})
	if has(1, strict) || has(2, strict) {
		t.Error("anti-entropy has stored a strict record past the log")
	}
	if !has(0, strictTombstone) {
		t.Error("a strict tombstone was collected")
	}
	if err := f.nodes[1].Replica.Repair([]replica.Record{strict}, 0); !errors.Is(err, replica.ErrOnlyByLog) {
		t.Errorf("the merge of a strict record ends with %v", err)
	}
}

func TestDamageOpensAHoleInTheLog(t *testing.T) {
	t.Parallel()
	fs := &rotting{FS: vfs.NewMem()}
	f := openLogFleet(t, 1, func(o *Options) { o.Storage.FS = fs })
	f.setMany("key", 100)
	f.expectEqual(100)
	n := f.nodes[0]
	if err := n.Storage.Flush(); err != nil {
		t.Fatal(err)
	}
	fs.rot(t, n)
	soon(t, "a hole", func() bool { return n.Logs.Of(0).Status().HasHole })
	if n.Logs.Of(0).Status().IsServing {
		t.Error("the log serves from a damaged store")
	}
}
