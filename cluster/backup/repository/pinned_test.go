package repository

import (
	"testing"
	"testing/synctest"

	"kvstore/cluster/backup"
	"kvstore/tests/pinned"
)

// Release 0.4.0 has written these names and bytes. Every later release reads them.
func TestPinnedRepository(t *testing.T) {
	store := newMemory()
	store.objects["backups/20300131T140300.000Z-05ded7fa2d7d8643.json"] = stored{content: []byte(`{"format":1,"dc":"east","absent":["w1"],"minority":true,` +
		`"parts":[{"format":1,"cluster":"c","node":"n1","node_id":"0a","ended":"2030-01-31T14:03:00Z","files":[{"name":"a.sst","size":1,"xxh64":"d24ec4f1a98c6e5b"}]}]}`)}
	store.objects["files/0a/a.sst-1-d24ec4f1a98c6e5b"] = stored{content: []byte("a")}
	_, b, err := New(store).Choose(t.Context(), Choice{DC: "east"})
	must(t, err)
	if got := contents(t, New(store)); got != "a" || !b.Minority || len(b.Absent) != 1 {
		t.Errorf("%q in %+v", got, b)
	}
}

// Nodes of two releases share a repository during an upgrade, so they write the same names and bytes. The
// earlier one ignores the catalog.
func TestPinned040Objects(t *testing.T) {
	p := pinned.Open(t)
	synctest.Test(t, func(t *testing.T) {
		store, u := newMemory(), uploadOf(t, "ab")
		u.Manifest.ClusterID, u.Manifest.Ended = "", u.Manifest.Ended.UTC()
		l, err := New(store).Lock(t.Context(), "n1", "a backup")
		must(t, err)
		defer l.Release()
		must(t, New(store).Upload(l.Context(), u))
		must(t, l.Commit(&Backup{DC: "east", Absent: []string{"w1"}, Minority: true, Parts: []*backup.Manifest{u.Manifest}}))
		delete(store.objects, catalogName)
		for _, name := range store.names("") {
			p.Check(name, store.objects[name].content)
		}
	})
}

// Release 0.5.0 writes these bytes. Every later release reads them.
func TestCatalogOf050(t *testing.T) {
	const want = `{"format":1,"xxh64":"367897d3f6e1d039","catalog":{"last":2,"places":{` +
		`"backups/20000101T000000.001Z-8324a217e81ca0ff.json":{"sequence":1,"lineage":"A"},` +
		`"backups/20000101T010001.001Z-1ac88e8c91fe65f1.json":{"sequence":2,"lineage":"B"}},"follows":{"B":{"A":1}}}}`
	synctest.Test(t, func(t *testing.T) {
		store := newMemory()
		tell(t, New(store), made{table: "a"}, made{table: "b", lineage: "B"})
		if got := string(store.objects[catalogName].content); got != want {
			t.Errorf("the catalog is\n%s", got)
		}
	})
}
