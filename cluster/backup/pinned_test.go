package backup

import (
	"errors"
	"testing"
	"time"

	"kvstore/storage/vfs"
	"kvstore/tests/pinned"
)

func TestPinnedManifest(t *testing.T) {
	disk, began := vfs.NewMem(), time.Unix(1e9, 0).UTC()
	m := Manifest{
		Cluster: "c", ClusterID: "1", Node: "n", NodeID: "2", Generation: 3, Epoch: 4, RingHash: "5", Began: began, Ended: began.Add(time.Second),
		Files: []File{{Name: "ring", Size: 6, Sum: "7"}},
	}
	if err := errors.Join(disk.MkdirAll("b"), m.Save(disk, "b")); err != nil {
		t.Fatal(err)
	}
	b, _ := vfs.ReadFile(disk, "b/"+Name)
	pinned.Open(t).Check(Name, b)
}
