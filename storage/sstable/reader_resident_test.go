package sstable

import (
	"errors"
	"fmt"
	"testing"

	"kvstore/storage/corrupt"
	"kvstore/storage/internal/cache"
	"kvstore/storage/internal/entry"
	"kvstore/storage/vfs"
)

// pageCache is a file that is completely in the page cache, or not at all.
type pageCache struct {
	vfs.File
	has    bool
	damage bool // reads return a flipped bit
	asked  int
}

// ReadResident implements the optional method that vfs.ReadResident uses.
func (p *pageCache) ReadResident(b []byte, offset int64) bool {
	p.asked++
	if !p.has {
		return false
	}
	n, err := p.ReadAt(b, offset)
	if p.damage {
		b[0] ^= 1
	}
	return n == len(b) && err == nil
}

// TestTryGetReadsPageCache calls TryGet with a cold block cache, with and without the file
// in the page cache.
func TestTryGetReadsPageCache(t *testing.T) {
	var records []record
	for i := range 1000 {
		size := 100
		if i == 500 {
			size = 2 * maxResident
		}
		records = append(records, record{fmt.Sprintf("\x01key %04d", i), uint64(i + 1), entry.KindSet, string(make([]byte, size))})
	}
	fs, info := build(t, records, nil, WriterOptions{Compression: "none"})
	c := cache.New(1 << 20)
	defer c.Close()
	f, err := fs.Open("table")
	if err != nil {
		t.Fatal(err)
	}
	file := &pageCache{File: f}
	table, err := Open(file, info.Size, ReaderOptions{Cache: c, FileNum: 7, Name: "table"})
	if err != nil {
		t.Fatal(err)
	}
	defer table.Close()
	try := func(i int) (found, ready bool, err error) {
		value, _, _, found, ready, err := table.TryGet(nil, []byte(records[i].key), entry.MaxSeq)
		if found && string(value) != records[i].value {
			t.Errorf("key %d has another value", i)
		}
		return found, ready, err
	}
	if found, ready, err := try(3); found || ready || err != nil || file.asked == 0 {
		t.Errorf("on the disk only: found %v, ready %v, %v, asked %d times", found, ready, err, file.asked)
	}
	file.has = true
	for i := range records {
		if found, ready, err := try(i); err != nil || found != ready || ready != (i != 500) {
			t.Fatalf("key %d in the page cache: found %v, ready %v, %v", i, found, ready, err)
		}
	}
	asked := file.asked
	if found, ready, err := try(3); !found || !ready || err != nil || file.asked != asked {
		t.Errorf("read before: found %v, ready %v, %v, asked %d times more", found, ready, err, file.asked-asked)
	}
	table.options.FileNum++ // makes every block a cache miss
	file.damage = true
	_, ready, err := try(700)
	if _, ok := errors.AsType[*corrupt.Error](err); !ready || !ok {
		t.Errorf("damaged: ready %v, %v", ready, err)
	}
}

// TestTryGetDecodesNoHugeBlock reads a value that is small in the file but takes long to
// decompress.
func TestTryGetDecodesNoHugeBlock(t *testing.T) {
	for _, compression := range []string{"s2", "zstd"} {
		r := record{"\x01key", 1, entry.KindSet, string(make([]byte, 8<<20))}
		fs, info := build(t, []record{r}, nil, WriterOptions{Compression: compression})
		c := cache.New(32 << 20)
		defer c.Close()
		f, err := fs.Open("table")
		if err != nil {
			t.Fatal(err)
		}
		table, err := Open(&pageCache{File: f, has: true}, info.Size, ReaderOptions{Cache: c, FileNum: 7, Name: "table"})
		if err != nil {
			t.Fatal(err)
		}
		defer table.Close()
		if _, _, _, found, ready, err := table.TryGet(nil, []byte(r.key), entry.MaxSeq); found || ready || err != nil {
			t.Errorf("%s: found %v, ready %v, %v", compression, found, ready, err)
		}
		if _, _, _, found, err := table.Get(nil, []byte(r.key), entry.MaxSeq); !found || err != nil {
			t.Errorf("%s: found %v, %v", compression, found, err)
		}
	}
}

// A full cache takes only some of the blocks that TryGet reads. All of them are verified.
func TestTryGetSparesAFullCache(t *testing.T) {
	var records []record
	for i := range 4000 {
		records = append(records, record{fmt.Sprintf("\x01key %04d", i), uint64(i + 1), entry.KindSet, fmt.Sprintf("%1000d", i)})
	}
	for _, compression := range []string{"none", "s2"} {
		fs, info := build(t, records, nil, WriterOptions{Compression: compression})
		c := cache.New(256 << 10)
		defer c.Close()
		f, err := fs.Open("table")
		if err != nil {
			t.Fatal(err)
		}
		file := &pageCache{File: f, has: true}
		table, err := Open(file, info.Size, ReaderOptions{Cache: c, FileNum: 7, Name: "table"})
		if err != nil {
			t.Fatal(err)
		}
		defer table.Close()
		for i := range records {
			r := records[i*997%len(records)]
			if value, _, _, _, _, err := table.TryGet(nil, []byte(r.key), entry.MaxSeq); err != nil || string(value) != r.value {
				t.Fatalf("%s: %q: wrong value, error %v", compression, r.key, err)
			}
		}
		if m := c.Metrics(); m.Evictions == 0 || m.Evictions > m.Misses/3 {
			t.Errorf("%s: %d evictions for %d misses", compression, m.Evictions, m.Misses)
		}
		file.damage = true
		for _, r := range records {
			asked := file.asked
			if _, _, _, _, _, err := table.TryGet(nil, []byte(r.key), entry.MaxSeq); file.asked > asked && err == nil {
				t.Fatalf("%s: %q was read from a damaged block", compression, r.key)
			}
		}
	}
}
