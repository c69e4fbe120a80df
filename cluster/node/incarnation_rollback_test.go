package node

import (
	"bytes"
	"context"
	"encoding/binary"
	"path/filepath"
	"testing"
	"time"

	"kvstore/cluster/hints"
	"kvstore/cluster/member"
	"kvstore/cluster/replica"
	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/vfs"
)

// besideAt returns a node that runs beside n, in a directory with a location, and the options
// that it was opened with.
func besideAt(t *testing.T, n *Node, at datadir.Location) (*Node, Options) {
	t.Helper()
	disk := vfs.NewMem()
	o := aloneOptions(disk)
	o.Name, o.Join, o.Client, o.Testing.location = "beside", []string{n.Members.Gossip().Self().Gossip}, "127.0.0.1:2", at
	m := openAt(t, o)
	soon(t, "both to be connected", func() bool {
		return m.ring.Epoch() != 0 && m.ring.Epoch() == n.ring.Epoch() && n.rpc.Connected(m.id.Node) && m.rpc.Connected(n.id.Node)
	})
	o.RPC, o.Gossip = m.o.RPC, m.Members.Gossip().Self().Gossip
	return m, o
}

func shut(t *testing.T, n *Node) {
	t.Helper()
	if err := n.Shutdown(context.Background()); err != nil {
		t.Error(err)
	}
}

// A volume that is mounted again has another device number. The node keeps its promises, its
// hints, its data and its votes.
func TestARemountedVolumeIsNoCopy(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	m, o := besideAt(t, n, datadir.Location{File: "1:2", Born: "5.1"})
	soon(t, "its votes", func() bool { return len(m.Ring().Transfers)+len(m.Terms().Abstaining()) == 0 })
	id := m.id
	owed := hints.AppendKey(nil, ring.NodeID(77), replica.Key{Token: ring.TokenOf(0, []byte("k")), Name: []byte("k")})
	if _, err := m.Storage.Set(owed, make([]byte, 9)); err != nil {
		t.Fatal(err)
	}
	shut(t, m)
	promised, err := vfs.ReadFile(o.Storage.FS, filepath.Join(o.Dir, datadir.RegisterName))
	if err != nil {
		t.Fatal(err)
	}
	o.Testing.location.File = "9:2"
	m = openAt(t, o)
	defer shut(t, m)
	if _, owes, err := m.Storage.Get(nil, owed); !owes || err != nil {
		t.Errorf("the hint is gone: %v", err)
	}
	const head = 1 + 8 // the version, and the incarnation that votes; behind them, a proposal of the other node may raise the promise
	now, err := vfs.ReadFile(o.Storage.FS, filepath.Join(o.Dir, datadir.RegisterName))
	if err != nil || !bytes.HasPrefix(now, promised[:head]) || bytes.Compare(now, promised) < 0 {
		t.Errorf("it promised %x and promises %x: %v", promised, now, err)
	}
	if m.id.Node != id.Node || m.id.Incarnation != id.Incarnation {
		t.Errorf("it was %+v and is %+v", id, m.id)
	}
	if without := m.Terms().Abstaining(); len(without) > 0 {
		t.Errorf("it has no vote in %v", without)
	}
	if e := &m.Repair.Metrics; e.Filling.Load() != 0 || e.Filled.Load() != 0 {
		t.Error("it is filled as a copy is")
	}
	select {
	case err := <-m.Members.Refused():
		t.Error(err)
	default:
	}
}

// The other members notice a snapshot that is put in the place of its volume, wherever it is
// mounted. The node then starts as with any old copy.
func TestASnapshotPutBackIsOld(t *testing.T) {
	for name, file := range map[string]string{"rolled back in place": "1:2", "mounted in its place": "9:2"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := openAlone(t)
			m, o := besideAt(t, n, datadir.Location{File: "1:2", Born: "5.1"})
			disk := m.dir.FS.(*vfs.Mem).Clone()
			snapshot, err := (datadir.Dir{FS: disk, Path: o.Dir}).Clock()
			if err != nil {
				t.Fatal(err)
			}
			soon(t, "a trace of later writes", func() bool {
				_, err := m.clock.Now()
				trace, lost := m.calls.Ask(t.Context(), n.id.Node, call.Recall, make([]byte, 16))
				return err == nil && lost == nil && hlc.Timestamp(binary.BigEndian.Uint64(trace[8:])) > snapshot
			})
			id := m.id
			shut(t, m)
			o.Storage.FS, o.Testing.location.File = disk, file
			m = openAt(t, o)
			ends(t, m, member.ErrOldPlace)
			shut(t, m)
			m = openAt(t, o)
			defer shut(t, m)
			if m.id.Node != id.Node || m.id.Incarnation == id.Incarnation {
				t.Errorf("it was %+v and is %+v", id, m.id)
			}
			soon(t, "filling", func() bool { return m.Repair.Metrics.Filled.Load() > 0 && m.Repair.Metrics.Filling.Load() == 0 })
			select {
			case err := <-m.Members.Refused():
				t.Error(err)
			case <-time.After(100 * time.Millisecond):
			}
		})
	}
}
