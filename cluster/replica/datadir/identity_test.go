package datadir

import (
	"math/rand/v2"
	"testing"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/vfs"
)

// The process, and the power, are lost before every change of the disk while a node saves its
// identity and its clock. Both files then have their old or their new content, and are never
// damaged.
func TestIdentityAfterCrashes(t *testing.T) {
	const boot = "boot"
	disk := vfs.NewMem()
	r := rand.New(rand.NewPCG(1, 1))
	// saved is what a loader must find at least.
	var saved struct {
		node  ring.NodeID
		bound hlc.Timestamp
	}
	crashes := 0
	look := func(what string, ruin *vfs.Mem) {
		crashes++
		id, fresh, _, err := Dir{FS: ruin, Path: "/node"}.Start(boot, Location{}, 1)
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		if saved.node != 0 && (fresh || id.Node != saved.node) {
			t.Fatalf("%s: node %d is node %d now", what, saved.node, id.Node)
		}
		if bound, err := (Dir{FS: ruin, Path: "/node"}).Clock(); err != nil || bound < saved.bound {
			t.Fatalf("%s: the clock is at %d, %d was saved: %v", what, bound, saved.bound, err)
		}
	}
	faulty := &vfs.Faulty{FS: disk, Inject: func(op vfs.Op, name string) error {
		if op.Mutates() {
			what := op.String() + " " + name
			look(what+", process killed", disk.Clone())
			for range 4 {
				look(what+", power lost", disk.CrashClone(r))
			}
		}
		return nil
	}}
	if err := disk.MkdirAll("/node"); err != nil {
		t.Fatal(err)
	}
	dir := Dir{FS: faulty, Path: "/node"}
	for round := range 5 {
		id, fresh, reborn, err := dir.Start(boot, Location{}, 1)
		if err != nil || fresh != (round == 0) || reborn {
			t.Fatalf("round %d: fresh %v, reborn %v, %v", round, fresh, reborn, err)
		}
		saved.node = id.Node
		for i := range 3 {
			bound := hlc.Timestamp(1000*round + i + 1)
			if err := dir.SaveClock(bound); err != nil {
				t.Fatal(err)
			}
			saved.bound = bound
		}
		id.Clean = true
		if err := dir.SaveIdentity(id); err != nil {
			t.Fatal(err)
		}
	}
	if crashes < 100 {
		t.Errorf("only %d crashes", crashes)
	}
}

// A directory's location tells a copy from a volume that was mounted again.
func TestLocationOfADirectory(t *testing.T) {
	was := Location{File: "1:2", Born: "5.000000001"}
	for name, c := range map[string]struct {
		was, is Location
		isCopy  bool
	}{
		"the same":                                 {was, was, false},
		"mounted again":                            {was, Location{File: "9:2", Born: was.Born}, false},
		"a snapshot in its place":                  {was, Location{File: "9:2", Born: was.Born}, false},
		"copied":                                   {was, Location{File: "1:3", Born: "6.000000001"}, true},
		"copied, and the inode is used again":      {was, Location{File: "1:2", Born: "6.000000001"}, true},
		"copied to the root of another volume":     {was, Location{File: "9:2", Born: "6.000000001"}, true},
		"inodes say nothing of their birth":        {was, Location{File: "1:2", Born: ""}, false},
		"copied where inodes say nothing of it":    {was, Location{File: "9:3", Born: ""}, true},
		"the release before, upgraded":             {Location{File: "1:2", Born: ""}, was, false},
		"the release before, upgraded and mounted": {Location{File: "1:2", Born: ""}, Location{File: "9:2", Born: was.Born}, false},
		"the release before, copied":               {Location{File: "1:2", Born: ""}, Location{File: "1:3", Born: was.Born}, true},
		"an overlay, mounted again":                {was, Location{File: "9:3", Born: was.Born, Layered: true}, false},
		"copied in an overlay":                     {was, Location{File: "1:3", Born: "6.000000001", Layered: true}, true},
		"nothing was known":                        {Location{}, was, false},
		"nothing is known":                         {was, Location{}, false},
	} {
		if got := c.is.IsCopyOf(c.was); got != c.isCopy {
			t.Errorf("%s: %v, want %v", name, got, c.isCopy)
		}
	}
}
