package node

import (
	"context"
	"encoding/binary"
	"slices"
	"testing"

	"kvstore/cluster/replica/engine"
	"kvstore/cluster/ring"
	"kvstore/storage/key"
	"kvstore/storage/vfs"
)

// A node knows after a start of which partitions its incarnation has lost writes.
func TestLostWritesAreKnownAfterAStart(t *testing.T) {
	t.Parallel()
	fs := vfs.NewMem()
	open := func() *Node {
		n, err := Open(aloneOptions(fs))
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	n := open()
	n.Coordination.NoteLostRecords(3)
	n.Coordination.SetFilled(11, false)
	n.Coordination.SetFilled(11, true)
	n.Coordination.NoteLostRecords(3)
	if err := n.Shutdown(context.Background()); err != nil {
		t.Fatal(err)
	}
	n = open()
	defer func() {
		if err := n.Shutdown(context.Background()); err != nil {
			t.Error(err)
		}
	}()
	anew, err := n.lostWrites()
	if want := []ring.Partition{3, 11}; err != nil || !slices.Equal(anew, want) {
		t.Errorf("after a start: %v, %v; want %v", anew, err, want)
	}
	of := key.AppendSystem(nil, spaceLostWrites, []byte{0, 5}) // of another incarnation
	if _, err := n.Storage.Set(of, binary.BigEndian.AppendUint64(nil, n.id.Incarnation+1)); err != nil {
		t.Fatal(err)
	}
	if again, err := n.lostWrites(); err != nil || !slices.Equal(again, anew) {
		t.Errorf("with what an earlier incarnation has lost: %v, %v", again, err)
	}
}

// lostWrites returns the partitions of which the node's incarnation has lost writes.
func (n *Node) lostWrites() ([]ring.Partition, error) {
	return (&lostWrites{incarnation: n.id.Incarnation, store: engine.Store{DB: n.Storage}, log: n.log}).load()
}
