package storage

import (
	"fmt"
	"sync/atomic"
	"testing"

	"kvstore/storage/vfs"
)

// uncacheCounter counts the files that are dropped from the page cache.
type uncacheCounter struct {
	vfs.FS
	drops *atomic.Int64
}

func (c uncacheCounter) Open(name string) (vfs.File, error) {
	f, err := c.FS.Open(name)
	return countedFile{f, c.drops}, err
}

type countedFile struct {
	vfs.File
	drops *atomic.Int64
}

func (f countedFile) Uncache() { f.drops.Add(1) }

func TestMergesBeyondMemoryLeaveThePageCache(t *testing.T) {
	// The first merge has an output. The second one has that as an input too.
	const beyond = 3
	for memory, want := range map[int64]int64{0: 0, 1 << 20: 0, 10 << 10: beyond} {
		var drops atomic.Int64
		d, err := Open("db", Options{FS: uncacheCounter{vfs.NewMem(), &drops}, Memory: memory, Compression: "none"})
		if err != nil {
			t.Fatal(err)
		}
		for round := range 2 {
			// Two tables overlap, so neither can move as it is.
			for range 2 {
				for i := range 100 {
					if _, err := d.Set(fmt.Append(nil, i), make([]byte, 1000+round)); err != nil {
						t.Fatal(err)
					}
				}
				if err := d.Flush(); err != nil {
					t.Fatal(err)
				}
			}
			if err := d.Compact(); err != nil {
				t.Fatal(err)
			}
		}
		if err := d.Close(); err != nil || drops.Load() != want {
			t.Errorf("with %d bytes of memory %d tables have left the page cache, want %d: %v", memory, drops.Load(), want, err)
		}
	}
}
