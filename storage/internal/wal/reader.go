package wal

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"

	"kvstore/storage/corrupt"
	"kvstore/storage/vfs"
)

// Reader reads a log's records in order.
type Reader struct {
	name   string
	number uint64
	tag    uint32
	file   vfs.File
	size   int64
	// offset is where the next record begins. Next does not advance it past a damaged record.
	offset int64
	buffer []byte
	// window holds the file's bytes from windowAt on, so that a small record does not cost two
	// reads.
	window   []byte
	windowAt int64
	// unreadable is the error of the last page that could not be read.
	unreadable error
}

const (
	// windowSize is the size of one read.
	windowSize = 256 << 10
	// page is the unit of the page cache.
	page = 4096
)

// Open opens a log for reading. A log whose creation was interrupted reads as empty: it is shorter
// than its header or all zero.
func Open(fsys vfs.FS, name string) (*Reader, error) {
	f, err := fsys.Open(name)
	if err != nil {
		return nil, err
	}
	r, err := newReader(f, name)
	if err != nil {
		f.Close()
		return nil, err
	}
	return r, nil
}

func newReader(f vfs.File, name string) (*Reader, error) {
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	r := &Reader{name: name, file: f, size: size, offset: HeaderSize}
	if size < HeaderSize {
		r.offset = size
		return r, nil
	}
	zero, err := r.isZero(0, size)
	if err != nil {
		return nil, err
	}
	if zero {
		r.offset = size
		return r, nil
	}
	var header [HeaderSize]byte
	if err := r.readAt(header[:], 0); err != nil {
		return nil, err
	}
	if r.number, err = parseHeader(header[:], name); err != nil {
		return nil, r.damage(err)
	}
	r.tag = tagOf(r.number)
	return r, nil
}

// Number returns the log's number, or 0 if the creation of the log was interrupted.
func (r *Reader) Number() uint64 { return r.number }

// Offset returns where the next record begins.
func (r *Reader) Offset() int64 { return r.offset }

// Size returns the file's size.
func (r *Reader) Size() int64 { return r.size }

// Close closes the file.
func (r *Reader) Close() error { return r.file.Close() }

// Next returns the next record. It returns io.EOF at the end of the file and before zeros that
// reach up to the end. If the bytes are not an intact record, it returns a *corrupt.Error, and Tail
// describes the damage.
func (r *Reader) Next() (Record, error) {
	if r.offset >= r.size {
		return Record{}, io.EOF
	}
	record, reason, err := r.recordAt(r.offset)
	if err != nil {
		return Record{}, err
	}
	if reason != "" {
		zero, err := r.isZero(r.offset, r.size)
		if err != nil {
			return Record{}, err
		}
		if zero {
			return Record{}, io.EOF
		}
		return Record{}, r.damage(corrupt.New(r.name, r.offset, "%s", reason))
	}
	r.offset += RecordHeaderSize + int64(len(record.Payload))
	return record, nil
}

// recordAt decodes the record at offset. If there is no intact record, reason says why. err reports
// a failed read.
func (r *Reader) recordAt(offset int64) (record Record, reason string, err error) {
	if r.size-offset < RecordHeaderSize {
		return Record{}, reasonShort, nil
	}
	r.buffer = resize(r.buffer, RecordHeaderSize)
	if err := r.readAt(r.buffer, offset); err != nil {
		return Record{}, "", err
	}
	if binary.LittleEndian.Uint32(r.buffer[4:]) != r.tag {
		return Record{}, "no record begins here", nil
	}
	length := payloadLength(r.buffer)
	if length > MaxPayload || offset+RecordHeaderSize+length > r.size {
		return Record{}, reasonShort, nil
	}
	r.buffer = resize(r.buffer, RecordHeaderSize+int(length))
	if err := r.readAt(r.buffer[RecordHeaderSize:], offset+RecordHeaderSize); err != nil {
		return Record{}, "", err
	}
	record, reason = unseal(r.buffer, r.tag)
	return record, reason, nil
}

const reasonShort = "the record is cut short"

// isZero reports whether all bytes in [from, to) are zero.
func (r *Reader) isZero(from, to int64) (bool, error) {
	var chunk [page]byte
	for ; from < to; from += page {
		part := chunk[:min(page, to-from)]
		if err := r.readAt(part, from); err != nil || !bytes.Equal(part, zeros[:len(part)]) {
			return false, err
		}
	}
	return true, nil
}

func (r *Reader) readAt(p []byte, offset int64) error {
	if len(p) >= windowSize {
		return r.readFile(p, offset)
	}
	if offset < r.windowAt || offset+int64(len(p)) > r.windowAt+int64(len(r.window)) {
		r.window = resize(r.window[:0], int(max(int64(len(p)), min(windowSize, r.size-offset))))
		if err := r.readFile(r.window, offset); err != nil {
			r.window = r.window[:0]
			return err
		}
		r.windowAt = offset
	}
	copy(p, r.window[offset-r.windowAt:])
	return nil
}

// readFile reads from the file. After a read error it tries each page once more. An unreadable page
// is damage like any other, so it reads as bytes that are neither a record nor zero.
func (r *Reader) readFile(p []byte, offset int64) error {
	err := r.readFull(p, offset)
	if !vfs.IsUnreadable(err) {
		return err
	}
	for len(p) > 0 {
		part := p[:min(page-offset%page, int64(len(p)))]
		if err := r.readFull(part, offset); vfs.IsUnreadable(err) {
			r.unreadable = err
			copy(part, bytes.Repeat([]byte{0xff}, len(part)))
		} else if err != nil {
			return err
		}
		p, offset = p[len(part):], offset+int64(len(part))
	}
	return nil
}

func (r *Reader) readFull(p []byte, offset int64) error {
	if n, err := r.file.ReadAt(p, offset); n < len(p) {
		return fmt.Errorf("read log %s at %d: %w", r.name, offset, err)
	}
	return nil
}

// damage returns the error for damage that was found, or for the failed read that may have caused it.
func (r *Reader) damage(found error) error {
	if r.unreadable != nil && corrupt.Is(found) {
		return corrupt.Unreadable(r.name, r.offset, r.unreadable)
	}
	return found
}

func resize(b []byte, n int) []byte {
	if cap(b) < n {
		grown := make([]byte, n)
		copy(grown, b)
		return grown
	}
	return b[:n]
}
