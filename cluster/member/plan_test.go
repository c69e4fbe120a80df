package member

import (
	"testing"

	"github.com/rs/zerolog"

	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/ring"
	"kvstore/cluster/ring/ringtest"
	"kvstore/storage/vfs"
)

// A node knows after a start how many transfers the plan gave it. With another plan or a damaged
// file it counts those that are left.
func TestAPlanIsRemembered(t *testing.T) {
	members := []ring.Member{{ID: 1, Name: "n1", Weight: 1}, {ID: 2, Name: "n2", Weight: 1}}
	r, _, err := ring.Build(nil, members[:1], ring.Options{ClusterID: 1, ClusterName: "c", Partitions: 8, N: 1})
	if err != nil {
		t.Fatal(err)
	}
	disk := vfs.NewMem()
	if err := disk.MkdirAll("data"); err != nil {
		t.Fatal(err)
	}
	dir := datadir.Dir{FS: disk, Path: "data"}
	start := func() *planned { return &planned{shared: &shared{self: 2, dir: dir, log: zerolog.Nop()}} }
	p := start()
	planned, err := ring.Join(r, members[1], true)
	if err != nil {
		t.Fatal(err)
	}
	p.follow(planned)
	moved := planned
	for _, step := range []func(*ring.Ring, ring.NodeID, []ring.Partition) (*ring.Ring, error){ringtest.Begin, ringtest.Switch, ringtest.Finish} {
		if moved, err = step(moved, 2, []ring.Partition{planned.Transfers[0].Partition}); err != nil {
			t.Fatal(err)
		}
		p.follow(moved)
	}
	if got := p.transfers.Load(); got != 4 || len(moved.Transfers) != 3 {
		t.Fatalf("%d were planned, %d are left", got, len(moved.Transfers))
	}
	p = start()
	if p.load(moved); p.transfers.Load() != 4 {
		t.Errorf("started again, it knows of %d", p.transfers.Load())
	}
	another, err := ring.Abort(moved)
	if err != nil {
		t.Fatal(err)
	}
	p = start()
	if p.load(another); p.transfers.Load() != 0 {
		t.Errorf("of another plan it knows of %d", p.transfers.Load())
	}
	if err := vfs.WriteFile(disk, "data/"+datadir.PlannedName, []byte("nonsense of twenty-four.")); err != nil {
		t.Fatal(err)
	}
	p = start()
	if p.load(moved); p.transfers.Load() != 3 {
		t.Errorf("from a damaged file it knows of %d", p.transfers.Load())
	}
}
