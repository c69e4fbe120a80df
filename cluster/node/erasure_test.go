package node

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"kvstore/cluster/owner/journal"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/storage/vfs"
)

func (n *Node) beginErasure(t *testing.T, step string) {
	t.Helper()
	if _, err := n.Erasure.Start(true); err != nil {
		t.Error(err)
	}
	soon(t, step, func() bool { return n.Erasure.Status().Step == step })
}

func (n *Node) awaitErasure(t *testing.T) {
	t.Helper()
	soon(t, "the end of the erasure", func() bool { return n.Erasure.Status().Began.IsZero() })
	if err := n.Erasure.Status().Failure; err != nil {
		t.Error(err)
	}
}

func TestErasureWaitsForAStagedBackup(t *testing.T) {
	t.Parallel()
	disk := vfs.NewMem()
	n, store := openWatched(t, disk)
	begin := sync.OnceFunc(func() { n.beginErasure(t, "waiting for a backup") })
	err := store.backUp(t, n, func(_ context.Context, name string) {
		if strings.Contains(name, ".sst") {
			begin()
			if time.Sleep(50 * time.Millisecond); n.Erasure.Status().Began.IsZero() {
				t.Error("the erasure has ended before the backup")
			}
		}
	})
	if n.awaitErasure(t); err != nil {
		t.Error(err)
	}
}

func TestErasureWaitsForJournalsAndOverflowRecords(t *testing.T) {
	t.Parallel()
	for _, nameOf := range []func(*ring.Ring, ring.Partition) []byte{journal.Name, journal.OverflowName} {
		n := openAlone(t)
		name := nameOf(n.ring.Load(), 0)
		store := func(run uint64) {
			at, err := n.clock.Now()
			entry := journal.Entry{Run: journal.Run{ID: journal.ID{Node: 1, Number: run}}, Effects: []byte("a value")}
			var o vclock.Object
			if err == nil {
				_, err = o.Update(vclock.Dot{Node: 1, Time: at}, nil, vclock.Sibling{Kind: vclock.String, Value: entry.Append(nil)})
			}
			if err != nil {
				t.Fatal(err)
			}
			n.put(t, replica.Journals, string(name), o.Append(nil))
		}
		store(1)
		n.beginErasure(t, "waiting for transactions")
		if time.Sleep(200 * time.Millisecond); n.Erasure.Status().Step != "waiting for transactions" {
			t.Errorf("the erasure has not waited for the record %q", name)
		}
		store(2) // a later run does not hold it up
		n.awaitErasure(t)
	}
}

func TestErasureNoticesDirectoriesThatAreLeft(t *testing.T) {
	t.Parallel()
	disk := vfs.NewMem()
	n := openAloneOn(t, disk)
	if err := errors.Join(disk.MkdirAll("data/flushed-left"), disk.MkdirAll(stagedBackup)); err != nil {
		t.Fatal(err)
	}
	for _, err := range []error{n.Backups.Flushed().DropAll(), n.Backups.AwaitStaged(t.Context())} {
		if !hasText(err, "is left: delete it") {
			t.Errorf("a step of an erasure returns %v", err)
		}
	}
}

func TestErasureDropsTheCheckpointOfAFlushDuringIt(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	n.Backups.Flushed().SetTime(time.Hour)
	snapshot := n.Storage.NewSnapshot()
	n.put(t, 0, "k", nil)
	n.Replica.MarkHoldsData()
	n.beginErasure(t, "waiting for snapshots")
	if err := n.Keyspace.Flush(t.Context(), -1); err != nil {
		t.Fatal(err)
	}
	soon(t, "the checkpoint", func() bool { return len(n.Backups.Flushed().List()) == 1 })
	snapshot.Close()
	if n.awaitErasure(t); n.Backups.Flushed().List() != nil {
		t.Error("the checkpoint has the tables from before the erasure")
	}
}
