package datadir

import (
	"errors"
	"testing"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/ring/forming"
	"kvstore/storage/vfs"
	"kvstore/tests/pinned"
)

func TestPinnedFiles(t *testing.T) {
	p, d := pinned.Open(t), Dir{FS: vfs.NewMem(), Path: "data"}.Shared()
	check := func(name, suffix string) {
		b, err := vfs.ReadFile(d.FS, "data/"+name)
		if err != nil {
			t.Fatal(err)
		}
		p.Check(name+suffix, b)
	}
	id := Identity{Node: 1, Incarnation: 2, Since: 3, Boot: "boot", Clean: true, Left: true, AutoRemoved: true, Location: Location{File: "4:5", Born: "6"}, Unproven: 7, Restored: true}
	if err := errors.Join(d.FS.MkdirAll("data"), d.SaveIdentity(id), d.SaveClock(8), d.NoteMember(), d.SavePromise(forming.Promise{Cluster: 9, Founder: 10}),
		d.SaveFrozen(11), d.SavePlanned(12, 13), d.SaveReceipts([]byte("receipts")), d.SaveUsers([]byte("users")), d.BeginRestore()); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"node.json", "clock", "member", "promise", "frozen", "planned", "receipts", "users", "restoring"} {
		check(name, "")
	}
	id.Format = FormatCollections
	if err := d.SaveIdentity(id); err != nil {
		t.Fatal(err)
	}
	check("node.json", " with collections")
}

func TestPinned020Files(t *testing.T) {
	p, d := pinned.Open(t), Dir{FS: vfs.NewMem(), Path: "data"}.Shared()
	if err := errors.Join(d.FS.MkdirAll("data"), d.SaveIdentity(Identity{Node: 1, Incarnation: 2, Since: 3, Boot: "boot"}), d.AdoptFormat(3),
		d.SaveKey([]byte("key")), d.SaveFunctions([]byte("functions")), d.SaveRevoked("revoked")); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"node.json", "key", "functions", "revoked"} {
		b, err := vfs.ReadFile(d.FS, "data/"+name)
		if err != nil {
			t.Fatal(err)
		}
		p.Check(name, b)
	}
}

func TestPinned030Files(t *testing.T) {
	p, d := pinned.Open(t), Dir{FS: vfs.NewMem(), Path: "data"}.Shared()
	if err := errors.Join(d.FS.MkdirAll("data"), d.SaveIdentity(Identity{Node: 1, Incarnation: 2, Since: 3, Boot: "boot"}), d.AdoptFormat(4),
		d.SavePrefixes([]byte("prefixes"))); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"node.json", "prefixes"} {
		b, err := vfs.ReadFile(d.FS, "data/"+name)
		if err != nil {
			t.Fatal(err)
		}
		p.Check(name, b)
	}
}

// The way back to release 0.3.0 does not begin with the upgrade to it.
func TestPinned030OpenUpgrade(t *testing.T) {
	d := Dir{FS: vfs.NewMem(), Path: "data"}
	written := pinned.File(t, "not-final.json", func() []byte {
		if err := errors.Join(d.FS.MkdirAll("data"), d.SaveIdentity(Identity{Format: 3, Node: 1, Incarnation: 2, Upgraded: 3})); err != nil {
			t.Fatal(err)
		}
		b, _ := vfs.ReadFile(d.FS, "data/node.json")
		return b
	})
	if err := errors.Join(d.FS.MkdirAll("data"), vfs.WriteFile(d.FS, "data/node.json", written)); err != nil {
		t.Fatal(err)
	}
	if id, _, err := d.Identity(); err != nil || id != (Identity{Format: 3, Node: 1, Incarnation: 2}) {
		t.Errorf("%s is read as %+v, %v", written, id, err)
	}
}

func TestPinned040Files(t *testing.T) {
	p, d := pinned.Open(t), Dir{FS: vfs.NewMem(), Path: "data"}.Shared()
	if err := errors.Join(d.FS.MkdirAll("data"), d.SaveIdentity(Identity{Node: 1, Incarnation: 2, Since: 3, Boot: "boot"}), d.AdoptFormat(5),
		d.SaveMet(4, []ring.NodeID{5, 6}), d.SetUnrestored(true), d.SaveSums(2, []byte("sums")), d.SaveBackedUp(time.Unix(1e9, 0))); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"node.json", "met", "unrestored", "sums", "backedup"} {
		b, err := vfs.ReadFile(d.FS, "data/"+name)
		if err != nil {
			t.Fatal(err)
		}
		p.Check(name, b)
	}
}

func TestPinned050Files(t *testing.T) {
	p, d := pinned.Open(t), Dir{FS: vfs.NewMem(), Path: "data"}.Shared()
	if err := errors.Join(d.FS.MkdirAll("data"), d.SaveIdentity(Identity{Node: 1, Incarnation: 2, Since: 3, Boot: "boot"}), d.AdoptFormat(6),
		d.SaveBackupExpected(time.Unix(1e9, 0))); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"node.json", "expected"} {
		b, err := vfs.ReadFile(d.FS, "data/"+name)
		if err != nil {
			t.Fatal(err)
		}
		p.Check(name, b)
	}
}

func TestPinned060Files(t *testing.T)  { checkPinnedIdentity(t, 7) }
func TestPinned070Files(t *testing.T)  { checkPinnedIdentity(t, 8) }
func TestPinned080Files(t *testing.T)  { checkPinnedIdentity(t, 9) }
func TestPinned090Files(t *testing.T)  { checkPinnedIdentity(t, 10) }
func TestPinned0100Files(t *testing.T) { checkPinnedIdentity(t, 11) }

func checkPinnedIdentity(t *testing.T, format int) {
	d := Dir{FS: vfs.NewMem(), Path: "data"}.Shared()
	if err := errors.Join(d.FS.MkdirAll("data"), d.SaveIdentity(Identity{Node: 1, Incarnation: 2, Since: 3, Boot: "boot"}), d.AdoptFormat(format)); err != nil {
		t.Fatal(err)
	}
	b, err := vfs.ReadFile(d.FS, "data/node.json")
	if err != nil {
		t.Fatal(err)
	}
	pinned.Open(t).Check("node.json", b)
}

func TestPinned080Skew(t *testing.T) {
	d := Dir{FS: vfs.NewMem(), Path: "data"}
	if err := errors.Join(d.FS.MkdirAll("data"), d.SaveSkew([]byte("memory"))); err != nil {
		t.Fatal(err)
	}
	file, err := vfs.ReadFile(d.FS, "data/skew")
	if err != nil {
		t.Fatal(err)
	}
	pinned.Open(t).Check("skew", file)
}

func TestPinned0100Debts(t *testing.T) {
	d := Dir{FS: vfs.NewMem(), Path: "data"}
	if err := errors.Join(d.FS.MkdirAll("data"), d.SaveDebts([]byte("list"))); err != nil {
		t.Fatal(err)
	}
	file, err := vfs.ReadFile(d.FS, "data/debts")
	if err != nil {
		t.Fatal(err)
	}
	pinned.Open(t).Check("debts", file)
}
