package repository

import (
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"kvstore/storage/vfs"
)

func TestWrittenFileSurvivesAPowerCut(t *testing.T) {
	disk := vfs.NewMem()
	must(t, disk.MkdirAll("/backups"))
	must(t, disk.SyncDir("/"))
	for _, content := range []string{strings.Repeat("first", 4000), strings.Repeat("second", 4000)} {
		must(t, write(disk, "/backups/file", strings.NewReader(content), int64(len(content))))
		for seed := range uint64(20) {
			f, err := disk.CrashClone(rand.New(rand.NewPCG(seed, 0))).Open("/backups/file")
			must(t, err)
			if got, err := io.ReadAll(f); err != nil || string(got) != content {
				t.Fatalf("seed %d: %d bytes that begin with %.10q, want %d of %.10q; %v", seed, len(got), got, len(content), content, err)
			}
		}
	}
}
