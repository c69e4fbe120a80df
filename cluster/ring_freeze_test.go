package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/call"
	"kvstore/cluster/keyspace"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/storage"
	"kvstore/storage/key"
	"kvstore/storage/vfs"
)

// openAlone starts a node that founds a cluster by itself.
func openAlone(t *testing.T, change ...func(*Options)) *Node {
	return openAloneOn(t, vfs.NewMem(), change...)
}

// openAloneOn is openAlone on a disk that may have the directory of an earlier node.
func openAloneOn(t *testing.T, disk vfs.FS, change ...func(*Options)) *Node {
	t.Helper()
	o := Options{
		Dir: "data", Storage: storage.Options{FS: disk, Logger: zerolog.Nop()}, Name: "alone",
		Gossip: "127.0.0.1:0", RPC: "127.0.0.1:0", Client: "127.0.0.1:1", Partitions: 16,
		BootID: "boot", Ops: map[string]*op.Op{}, Logger: zerolog.Nop(),
	}
	for _, fn := range change {
		fn(&o)
	}
	n, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Shutdown(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return n
}

// withAnother returns the ring after n's, with one more member.
func withAnother(t *testing.T, n *Node) *ring.Ring {
	t.Helper()
	r := n.Ring()
	m := n.Self()
	m.ID, m.Name = m.ID+1, "another"
	next, _, err := ring.Build(r, append(slices.Clone(r.Members), m), ring.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return next
}

func (n *Node) isFrozen() bool {
	n.member.freeze.mu.Lock()
	defer n.member.freeze.mu.Unlock()
	return n.member.freeze.frozen
}

// A promise that is neither used nor given back ends by itself. The ring then has another
// successor, so a change that was proposed because of the promise cannot be chosen any more.
func TestAForgottenFreezeEnds(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	epoch := n.ring.epoch()
	if _, err := n.member.freeze.serveFreeze(t.Context(), 1, binary.BigEndian.AppendUint64(nil, uint64(epoch))); err != nil {
		t.Fatal(err)
	}
	if !n.isFrozen() {
		t.Fatal("its time was not over")
	}
	soon(t, "the node to take writes again", func() bool { return !n.isFrozen() })
	if n.ring.epoch() == epoch {
		t.Error("what was proposed may be chosen still, over what is written now")
	}
	body := binary.BigEndian.AppendUint64(nil, uint64(n.ring.epoch()))
	if _, err := n.member.freeze.serveFreeze(t.Context(), 1, body); err != nil || !n.isFrozen() {
		t.Fatal(err)
	}
	if _, err := n.member.freeze.serveThaw(t.Context(), 1, body); err != nil || n.isFrozen() {
		t.Error("it was not taken back")
	}
}

// Two members that add nodes each have the promise. When one gives it back, the other still has
// it.
func TestAFreezeEndsWhenAllGiveItBack(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	body := binary.BigEndian.AppendUint64(nil, uint64(n.ring.epoch()))
	for _, from := range []ring.NodeID{1, 2} {
		if _, err := n.member.freeze.serveFreeze(t.Context(), from, body); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := n.member.freeze.serveThaw(t.Context(), 1, body); err != nil || !n.isFrozen() {
		t.Error("one who gave up ended the promise that another goes by", err)
	}
	if _, err := n.member.freeze.serveThaw(t.Context(), 2, body); err != nil || n.isFrozen() {
		t.Error("it was not taken back", err)
	}
}

// A member does not make a promise for an older ring.
func TestALateFreezeIsRefused(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	body := binary.BigEndian.AppendUint64(nil, uint64(n.ring.epoch()))
	if err := n.member.adopt(withAnother(t, n)); err != nil {
		t.Fatal(err)
	}
	if _, err := n.member.freeze.serveFreeze(t.Context(), 1, body); !errors.Is(err, errThawed) {
		t.Fatal(err)
	}
	if _, err := (&freeze{ring: newRingState()}).serveFreeze(t.Context(), 1, body); !errors.Is(err, errThawed) {
		t.Errorf("a node without a ring: %v", err)
	}
}

// A member that is restarted keeps its promise until the ring has a successor.
func TestAFreezeOutlivesTheProcess(t *testing.T) {
	t.Parallel()
	disk := vfs.NewMem()
	n := openAloneOn(t, disk)
	epoch := n.ring.epoch()
	body := binary.BigEndian.AppendUint64(nil, uint64(epoch))
	if _, err := n.member.freeze.serveFreeze(t.Context(), 1, body); err != nil {
		t.Fatal(err)
	}
	if err := n.Shutdown(context.Background()); err != nil {
		t.Fatal(err)
	}
	n = openAloneOn(t, disk)
	if frozen := n.isFrozen(); !frozen && n.ring.epoch() == epoch { // its time may be over, and then the epoch is another first
		t.Fatal("it takes writes, and the change that was asked for may be chosen")
	}
	soon(t, "the node to take writes again", func() bool { return !n.isFrozen() })
	if n.ring.epoch() == epoch {
		t.Error("what was proposed may be chosen still, over what is written now")
	}
	if err := n.Shutdown(context.Background()); err != nil {
		t.Fatal(err)
	}
	if n = openAloneOn(t, disk); n.isFrozen() {
		t.Error("a promise that has ended is kept")
	}
}

// A ring of a later generation ends the promise, whatever its epoch.
func TestAFreezeEndsWithTheGeneration(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	old := n.Ring()
	for range 3 {
		next, err := ring.Renew(n.Ring())
		if err == nil {
			err = n.member.adopt(next)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if _, err := n.member.freeze.serveFreeze(t.Context(), 1, binary.BigEndian.AppendUint64(nil, uint64(n.ring.epoch()))); err != nil {
		t.Fatal(err)
	}
	forced, _, err := ring.Recover(old, []ring.NodeID{n.id.Node})
	if err != nil {
		t.Fatal(err)
	}
	if err := n.member.adopt(forced); err != nil || n.ring.epoch() >= old.Epoch+3 || n.isFrozen() {
		t.Fatalf("epoch %d, frozen %v: %v", n.ring.epoch(), n.isFrozen(), err)
	}
	if _, err := n.member.freeze.serveFreeze(t.Context(), 1, binary.BigEndian.AppendUint64(nil, uint64(n.ring.epoch()))); !errors.Is(err, errThawed) {
		t.Fatalf("promised by the ring of another generation: %v", err)
	}
}

// A node can join while a member is away. That member may hold data, so partitions move.
func TestANodeJoinsWhileAMemberIsAway(t *testing.T) {
	t.Parallel()
	f := openFleet(t, 3, inMemory)
	f.shut(2)
	o := f.o[2]
	o.Storage.FS, o.Name, o.Gossip, o.RPC = vfs.NewMem(), "n3", "127.0.0.1:0", "127.0.0.1:0"
	n, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Shutdown(context.Background()) })
	select {
	case <-n.Joined():
	case <-time.After(time.Minute):
		t.Fatal("it was not taken in")
	}
	if r := n.Ring(); len(r.Members) != 4 || len(r.Transfers) == 0 {
		t.Errorf("%d members, %d transfers", len(r.Members), len(r.Transfers))
	}
}

// The latest flush holds, in whatever order flushes arrive.
func TestAnEarlierFlushDoesNotReplaceALaterOne(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	flush := func(at uint64) []byte {
		body := binary.BigEndian.AppendUint64([]byte{0, 0}, at)
		if _, err := n.serve(call.Flush, body); err != nil {
			t.Fatal(err)
		}
		return body[2:]
	}
	later := flush(200 << 16)
	flush(100 << 16)
	b, found, err := n.db.Get(nil, key.AppendSystem(nil, keyspace.SpaceFlushed, []byte{0}))
	if err != nil || !found || !slices.Equal(b, later) {
		t.Fatalf("on disk is %x, want %x: %v %v", b, later, found, err)
	}
}
