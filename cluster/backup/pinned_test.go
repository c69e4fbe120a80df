package backup

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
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

// The headers of an archive depend on the version of Go, so it is only read.
func TestPinned020Archive(t *testing.T) {
	a, err := OpenArchive(bytes.NewReader(pinned.File(t, "two.tar", func() []byte {
		var b bytes.Buffer
		var parts []*Manifest
		for i, node := range []string{"a", "b"} {
			parts = append(parts, &Manifest{
				Format: format, Cluster: "c", ClusterID: "1", Node: node, NodeID: fmt.Sprint(2 + i), Epoch: 4, RingHash: "5", Ended: time.Unix(1e9, 0).UTC(),
				Files: []File{{Name: "ring", Size: 3, Sum: "44bc2cf5ad770999"}},
			})
		}
		if err := WriteArchive(&b, parts, func(int, File) io.Reader { return strings.NewReader("abc") }); err != nil {
			t.Fatal(err)
		}
		return b.Bytes()
	})))
	if err != nil {
		t.Fatal(err)
	}
	part, err := a.Part("b")
	disk := vfs.NewMem()
	if err := errors.Join(err, disk.MkdirAll("b"), a.Extract(t.Context(), disk, part, "b", passes)); err != nil {
		t.Fatal(err)
	}
	if b, err := vfs.ReadFile(disk, "b/ring"); string(b) != "abc" || part.NodeID != "3" {
		t.Errorf("node %s has %q, %v", part.NodeID, b, err)
	}
}

func TestPinned040Checkpoint(t *testing.T) {
	disk, at := vfs.NewMem(), time.Unix(1e9, 0).UTC()
	m := Manifest{Cluster: "c", ClusterID: "1", Node: "n", NodeID: "2", Began: at, Ended: at, Files: []File{{Name: "ring", Size: 6}}, Flush: &Flush{Keys: 7}}
	if err := errors.Join(disk.MkdirAll("b"), m.Save(disk, "b")); err != nil {
		t.Fatal(err)
	}
	b, _ := vfs.ReadFile(disk, "b/"+Name)
	pinned.Open(t).Check(Name, b)
	if again, err := Load(disk, "b"); err != nil || *again.Flush != *m.Flush {
		t.Errorf("it is read as %+v, %v", again, err)
	}
}
