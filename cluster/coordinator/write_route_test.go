package coordinator

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/op"
	"kvstore/cluster/rpc/wire"
)

// If the disk of the soft primary is full, the write goes to the next replica. It goes to each
// replica once.
func TestWriteGoesToNextReplicaWhenDiskIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, reason := range []error{op.ErrFull, op.ErrShortage, op.ErrReadOnly} {
			for entry := range 3 {
				for full := range 4 {
					tc := newTestCluster(t, 3)
					list := tc.preferenceList("k")
					for _, n := range list[:full] {
						n.store.failWrites(reason)
					}
					w := list[entry].submit("set", "k", "v")
					tc.deliverAll()
					switch {
					case !w.finished():
						t.Errorf("%v at %d, by node %d: the request has not ended", reason, full, entry)
					case full <= 1 && w.Err != nil:
						t.Errorf("%v at %d, by node %d: %v", reason, full, entry, w.Err)
					case full > 1 && !errors.Is(w.Err, reason) && !errors.Is(w.Err, op.ErrTimeout):
						t.Errorf("%v at %d, by node %d: %v", reason, full, entry, w.Err)
					}
					if full == 1 {
						r := list[1].submit("get", "k")
						if tc.deliverAll(); string(r.Out) != "v" {
							t.Errorf("%v, by node %d: the key holds %q", reason, entry, r.Out)
						}
					}
				}
			}
		}
	})
}

func TestWriteEndsAtFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, 3)
		list := tc.preferenceList("k")
		list[0].store.failWrites(op.ErrFull)
		w := list[2].submitAt(op.Levels{W: op.All}, "set", "k", "v")
		tc.deliver(list[2], list[0], wire.Write)
		tc.deliver(list[0], list[2], wire.WriteReply)
		if !w.finished() || !errors.Is(w.Err, op.ErrFull) {
			t.Errorf("the level needs every replica: finished %v, %v", w.finished(), w.Err)
		}
		if e, ok := tc.take(nil, nil, 0); ok {
			t.Errorf("a %v goes to %v", e.kind, e.to)
		}
	})
}

// A write of any size goes to the next replica if the soft primary is about to stop.
func TestLargeWriteIsRoutedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, 3)
		list := tc.preferenceList("k")
		if err := list[0].StopLeading(t.Context()); err != nil {
			t.Fatal(err)
		}
		w := list[2].submit("set", "k", strings.Repeat("v", 2*inflight.MaxKept))
		if tc.deliverUntil(w); w.Err != nil {
			t.Error(w.Err)
		}
	})
}

// A replica with a full disk cannot acknowledge, so the write waits for the third one, which must
// acknowledge at once. This holds when the replica with the full disk would be the soft primary,
// and when it has only forwarded the write.
func TestWriteDoesNotWaitForReplicaWithFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for entry := range 2 {
			tc := newTestCluster(t, 3)
			list := tc.preferenceList("k")
			entry, primary := list[entry], list[1-entry]
			entry.store.failWrites(op.ErrFull)
			if entry == list[1] {
				primary.submit("set", "{k}other", "before") // the entry node finds out that its disk is full
				tc.deliverAll()
			}
			entry.submit("set", "k", "v")
			tc.deliver(entry, primary, wire.Write)
			if tc.awaitCalls(); primary == list[1] { // a new holder of the lead reads a quorum first
				tc.deliver(primary, entry, wire.Read)
				tc.deliver(entry, primary, wire.ReadReply)
			}
			e, ok := tc.take(primary, list[2], wire.Replicate)
			var m wire.Message
			if _, err := m.Decode(e.bytes); !ok || err != nil || m.Flags&wire.Later != 0 {
				t.Errorf("the third replica: %v, %v, flags %b", ok, err, m.Flags)
			}
		}
	})
}

// The caller may reuse the key and the arguments after Submit. The next replica gets the original
// ones.
func TestReroutedWriteIsACopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, 3)
		list := tc.preferenceList("k")
		list[0].store.failWrites(op.ErrFull)
		w := list[2].submit("set", "k", "value")
		for _, b := range append(w.Args, w.Key) {
			clear(b)
		}
		tc.deliverAll()
		if !w.finished() || w.Err != nil {
			t.Fatal(w.Err)
		}
		r := list[1].submit("get", "k")
		if tc.deliverAll(); string(r.Out) != "value" {
			t.Errorf("the key holds %q", r.Out)
		}
	})
}
