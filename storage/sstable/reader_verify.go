package sstable

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"sync"

	"kvstore/storage/internal/entry"
	"kvstore/storage/vfs"
)

// scanWindow is the size of one read of a scan.
const scanWindow = 256 << 10

// scan reads blocks in file order without the cache. Each block overwrites the previous one in
// memory.
type scan struct {
	r *Reader
	// probe, if set, confirms read errors; see confirming.
	probe func() error
	// noReadAhead disables the read-ahead: only the requested block is read.
	noReadAhead bool
	window      []byte
	start       uint64 // of the window in the file
	part, data  []byte
	spare       []byte // the window of aside
}

// longWindows lends scans the memory for a stored block that is longer than scanWindow. A merge has a scan for
// each input. With a window of its own, each would hold its longest value twice.
var longWindows = sync.Pool{New: func() any { return new([]byte) }}

// file returns the table's file as the scan reads it.
func (s *scan) file() io.ReaderAt {
	if s.probe == nil {
		return s.r.file
	}
	return confirming{s.r.file, s.probe}
}

// block reads a block and decodes it into *buf.
func (s *scan) block(h handle, buf *[]byte) ([]byte, error) {
	if h.length > scanWindow {
		own, long := s.window[:0], longWindows.Get().(*[]byte)
		s.window = (*long)[:0]
		defer func() {
			*long, s.window = s.window, own
			longWindows.Put(long)
		}()
	}
	if h.offset < s.start || h.offset+uint64(h.length) > s.start+uint64(len(s.window)) {
		n := uint64(h.length)
		if !s.noReadAhead {
			n = max(n, min(scanWindow, s.r.size-h.offset))
		}
		if uint64(cap(s.window)) < n {
			s.window = make([]byte, n)
		}
		s.window, s.start = s.window[:n], h.offset
		err := s.r.readAt(s.file(), s.window, h.offset)
		if vfs.IsUnreadable(err) { // perhaps only a later block is, and a device takes long for each failure
			s.window, s.noReadAhead = s.window[:h.length], true
			err = s.r.readAt(s.file(), s.window, h.offset)
		}
		if err != nil {
			s.window = s.window[:0]
			return nil, err
		}
		if !s.noReadAhead {
			vfs.ReadAhead(s.r.file, int64(h.offset+n), scanWindow)
		}
	}
	stored, kind, length, err := unseal(h.offset, s.window[h.offset-s.start:][:h.length])
	if err != nil {
		return nil, s.r.damage(h.offset, err.Error())
	}
	if cap(*buf) < length {
		if length > max(scanWindow, 2*cap(*buf)) { // rare, so that a merge waits only a few times
			_ = awaitMemory(length) // it refuses nothing
		}
		*buf = make([]byte, max(length, 2*DefaultBlockSize))
	}
	*buf = (*buf)[:length]
	if err := s.r.decode(h, *buf, stored, kind); err != nil {
		return nil, err
	}
	return *buf, nil
}

// aside is block for one that lies ahead of the data that it describes. It keeps the window.
func (s *scan) aside(h handle, buf *[]byte) ([]byte, error) {
	one := scan{r: s.r, probe: s.probe, noReadAhead: true, window: s.spare[:0]}
	contents, err := one.block(h, buf)
	s.spare = one.window
	return contents, err
}

// Verify reads the whole table. It checks every block, the order of the records, that the indexes
// and the filter lead to each record, the heads, and the properties.
func (r *Reader) Verify() error { return r.VerifyAt(nil) }

// VerifyAt is Verify at the caller's pace. If pace is not nil, it is called after each data block
// with the number of bytes verified since the last call. An error of pace ends the verification.
func (r *Reader) VerifyAt(pace func(bytes int) error) error {
	if r.openError != nil {
		return r.openError
	}
	f, err := r.readFooter()
	if err != nil {
		return err
	}
	s := &scan{r: r}
	for _, h := range []handle{f.properties, f.top, f.ranges} {
		if h.length > 0 {
			if _, err := s.block(h, &s.data); err != nil {
				return err
			}
		}
	}
	i := r.newIter()
	i.scan = s
	defer i.Close()
	var entries uint64
	var last []byte
	lastSeq := uint64(0)
	verified := handle{}
	var heads headCheck
	for ok := i.First(); ok; ok = i.Next() {
		if pace != nil && verified != i.dataAt {
			verified = i.dataAt
			if err := pace(int(verified.length)); err != nil {
				return err
			}
		}
		if c := bytes.Compare(last, i.key); entries > 0 && (c > 0 || c == 0 && lastSeq <= i.row.seq) {
			return r.damage(i.dataAt.offset, "records are not in order")
		}
		if !i.part.mayHave(keyHash(i.key)) {
			return r.damage(i.partAt.offset, "the filter lacks a key")
		}
		if i.row.seq < r.info.MinSeq || i.row.seq > r.info.MaxSeq {
			return r.damage(i.dataAt.offset, "a sequence number is not within the properties' bounds")
		}
		if !i.underSeparator() {
			return r.damage(i.partAt.offset, "a key is outside the bounds of its separator")
		}
		if err := heads.next(i); err != nil {
			return err
		}
		last, lastSeq = append(last[:0], i.key...), i.row.seq
		entries++
	}
	if i.err != nil {
		return i.err
	}
	if entries != r.info.Entries {
		return r.damage(r.footer.properties.offset, fmt.Sprintf("%d entries, but the properties say %d", entries, r.info.Entries))
	}
	return nil
}

// underSeparator reports whether a search for the current key finds its block, or an earlier one
// that ends with another version of the key.
func (i *Iter) underSeparator() bool {
	at, ok := i.part.index.search(i.key, entry.MaxSeq)
	if !ok || at > i.inPart {
		return false
	}
	if at == i.inPart {
		return true
	}
	v, ok := i.part.index.row(at)
	return ok && bytes.Equal(i.key, slices.Concat(i.part.index.prefix, v.suffix))
}
