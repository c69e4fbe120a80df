package member

import (
	"fmt"
	"slices"
	"testing"

	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/vfs"
)

// A start that ended before the other members were asked does not hide a loss from before it.
func TestAnUnprovenStartIsRemembered(t *testing.T) {
	disk := vfs.NewMem()
	if err := disk.MkdirAll("data"); err != nil {
		t.Fatal(err)
	}
	dir, id := datadir.Dir{FS: disk, Path: "data"}, datadir.Identity{Node: 1, Incarnation: 1}
	for i, c := range []struct {
		reserved hlc.Timestamp
		isFilled bool
		start    hlc.Timestamp
	}{
		{100, false, 100}, {200, false, 100}, {400, true, hlc.MaxTimestamp}, {500, false, 500},
	} {
		b := &rollback{shared: &shared{dir: dir, id: &id}}
		if err := b.open(c.reserved, c.isFilled); err != nil {
			t.Fatal(err)
		}
		if b.start != c.start {
			t.Errorf("start %d counts from %d, want %d", i, b.start, c.start)
		}
		saved, found, err := dir.Identity()
		if err != nil || !found || saved.Unproven != b.unproven() {
			t.Errorf("start %d: the identity says %d, %v", i, saved.Unproven, err)
		}
		id.Unproven = saved.Unproven
	}
}

func TestWitnessesAreFewAndNeverNone(t *testing.T) {
	var members []ring.Member
	for id := range ring.NodeID(100) {
		members = append(members, ring.Member{ID: id + 1, Name: fmt.Sprint("n", id), Weight: 1, DC: "dc", Rack: "rack"})
	}
	r, _, err := ring.Build(nil, members, ring.Options{ClusterID: 1, Partitions: 16, N: 3}) // half of them hold nothing
	must(t, err)
	for _, m := range members {
		ids := witnesses(r, m.ID)
		lacks := slices.ContainsFunc(r.CoReplicas(m.ID), func(id ring.NodeID) bool { return !slices.Contains(ids, id) })
		if len(ids) != leastWitnesses || lacks || slices.Contains(ids, m.ID) {
			t.Errorf("node %v has the witnesses %v", m.ID, ids)
		}
	}
}
