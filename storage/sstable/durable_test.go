package sstable

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"kvstore/storage/corrupt"
	"kvstore/storage/vfs"
)

func TestFinishedTableSurvivesALossOfPower(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	disk, _ := build(t, randomRecords(r, 40, keyShapes["system"]), nil, WriterOptions{})
	if err := disk.SyncDir("."); err != nil {
		t.Fatal(err)
	}
	written, err := vfs.ReadFile(disk, "table")
	if err != nil {
		t.Fatal(err)
	}
	for range 20 {
		if left, err := vfs.ReadFile(disk.(*vfs.Mem).CrashClone(r), "table"); err != nil || !bytes.Equal(left, written) {
			t.Fatalf("the table has changed: %d of %d bytes, %v", len(left), len(written), err)
		}
	}
}

// A damaged version must not pass for a later format, and a damaged handle must not drop the range deletions.
func TestDamagedFooterIsRefused(t *testing.T) {
	data, _ := smallTable(t, "none")
	for bit := (len(data) - footerSize) * 8; bit < len(data)*8; bit++ {
		damaged := bytes.Clone(data)
		damaged[bit/8] ^= 1 << (bit % 8)
		if _, err := openBytes(damaged, nil); !corrupt.Is(err) {
			t.Fatalf("bit %d of byte %d of %d: %v", bit%8, bit/8, len(data), err)
		}
	}
}
