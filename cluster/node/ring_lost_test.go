package node

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"testing"

	"kvstore/cluster/op"
	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/ring/consensus"
	"kvstore/cluster/rpc/call"
	"kvstore/storage/vfs"
	"kvstore/tests/need"
)

// loseRing removes the ring of a directory, and its promises as a voter.
func loseRing(t *testing.T, disk vfs.FS) {
	t.Helper()
	for _, name := range []string{datadir.RingName, datadir.RegisterName} {
		if err := disk.Remove(filepath.Join("data", name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			t.Fatal(err)
		}
	}
}

// A member that has lost the ring and its promises gets the ring from the others, whatever it is
// configured to join. It does not vote in an incarnation in which it may have voted already.
func TestAMemberThatLostItsRingComesBack(t *testing.T) {
	need.Long(t)
	t.Parallel()
	disks := []vfs.FS{vfs.NewMem(), vfs.NewMem(), vfs.NewMem()}
	f := openFleet(t, 3, func(i int) vfs.FS { return disks[i] })
	base, life := f.nodes[0].Ring(), f.nodes[0].id.Incarnation
	cluster, voter := base.ClusterID, base.Member(f.nodes[0].id.Node)
	if voter.Incarnation != life {
		t.Fatal("it had no vote")
	}
	f.shut(0)
	loseRing(t, disks[0])
	f.open(0) // its cluster.join is empty
	n := f.nodes[0]
	if r := n.Ring(); n.id.Incarnation == life || r != nil && r.ClusterID != cluster {
		t.Fatalf("life %x is %x, ring %v", life, n.id.Incarnation, r)
	}
	ask := consensus.Request{Kind: consensus.Prepare, Base: consensus.BaseOf(base), Ballot: consensus.Ballot{Counter: 1 << 20, Node: 1}}
	var answer consensus.Answer
	if b, err := n.serve(call.Consensus, ask.Encode()); err != nil || answer.Decode(b) != nil || answer.Verdict == consensus.Yes {
		t.Fatalf("it votes on what follows a ring in which it may have voted already: %+v, %v", answer, err)
	}
	soon(t, "the ring to be heard", f.whole)
	if r := n.Ring(); r.ClusterID != cluster || len(r.Members) != 3 {
		t.Fatalf("cluster %x of %d members", r.ClusterID, len(r.Members))
	}
	soon(t, "the ring to know the new life", func() bool {
		m := n.Ring().Member(voter.ID)
		return m.Incarnation == n.id.Incarnation
	})
	if _, err := f.nodes[1].Members.Change(t.Context(), heavier(voter.ID)); err != nil {
		t.Fatal(err)
	}
}

// The only member of a cluster founds no other cluster when it has lost the ring.
func TestTheOnlyMemberThatLostItsRingFoundsNone(t *testing.T) {
	t.Parallel()
	disk := vfs.NewMem()
	n := openAloneOn(t, disk)
	if err := n.Shutdown(context.Background()); err != nil {
		t.Fatal(err)
	}
	loseRing(t, disk)
	n = openAloneOn(t, disk)
	if err := n.Ready(); n.Ring() != nil || !errors.Is(err, op.ErrNotReady) {
		t.Fatalf("ring %v: %v", n.Ring(), err)
	}
	if _, err := n.Members.Change(t.Context(), heavier(n.id.Node)); !errors.Is(err, consensus.ErrNoRing) {
		t.Fatal(err)
	}
}
