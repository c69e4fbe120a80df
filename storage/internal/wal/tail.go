package wal

import (
	"bytes"
	"encoding/binary"
	"math/bits"

	"kvstore/storage/vfs"
)

// Tail describes the first damaged record of a log and the bytes after it.
type Tail struct {
	// Offset is where the damage begins.
	Offset int64
	// Records counts the intact records after the damage, in this log.
	Records int
	// Durable is the largest durable field among these records.
	Durable uint64
	// Unfinished reports that the damaged record has the shape of an unfinished write: the end of
	// the file cuts it short, or one of its sectors is unwritten.
	Unfinished bool
	// Headless reports that the damage begins with no record header, not even one with a flipped bit.
	Headless bool
}

// Torn reports whether a killed process or a loss of power explains the damage. All other damage
// is a loss. last is the sequence number of the last intact record before the damage. durable is
// the largest number that is known from elsewhere to have been durable.
func (t Tail) Torn(last, durable uint64) bool {
	return t.Unfinished && max(t.Durable, durable) <= last
}

// scanChunk is the size of the buffer with which findRecord searches the file.
const scanChunk = page

// Tail examines the file from the damaged record at which Next stopped.
func (r *Reader) Tail() (Tail, error) {
	t := Tail{Offset: r.offset}
	next, record, err := r.findRecord(r.offset + 1)
	if err == nil {
		err = r.shape(&t, next)
	}
	for err == nil && next < r.size {
		t.Records++
		t.Durable = max(t.Durable, record.Durable)
		next, record, err = r.findRecord(next + RecordHeaderSize + int64(len(record.Payload)))
	}
	return t, err
}

// shape sets the fields of t that describe the damaged record. next is the offset of the next
// intact record, or the file's size.
func (r *Reader) shape(t *Tail, next int64) (err error) {
	end, isLast := r.offset+RecordHeaderSize, next == r.size
	if end > r.size {
		t.Unfinished = true
		return nil
	}
	var header [RecordHeaderSize]byte
	if err := r.readAt(header[:], r.offset); err != nil {
		return err
	}
	wrongBits := bits.OnesCount32(binary.LittleEndian.Uint32(header[4:]) ^ r.tag)
	if t.Headless = wrongBits > 1; wrongBits == 0 { // otherwise the length means nothing
		length := payloadLength(header[:])
		if isWhole, err := r.hasFlippedLength(length); isWhole || err != nil {
			return err
		}
		end += length
	}
	if t.Unfinished = isLast && end > r.size; !t.Unfinished {
		t.Unfinished, err = r.hasUnwrittenSector(r.offset, min(end, next))
	}
	return err
}

// hasFlippedLength reports whether the damaged record is the last one, and intact but for one bit
// of its length. It would seem to run past the end of the file, or into the zeros before that.
func (r *Reader) hasFlippedLength(stored int64) (bool, error) {
	for bit := range 32 {
		length := stored &^ (1 << bit)
		end := r.offset + RecordHeaderSize + length
		if length == stored || end > r.size {
			continue
		}
		isLast, err := r.isZero(end, r.size)
		if err != nil {
			return false, err
		}
		if !isLast {
			continue
		}
		r.buffer = resize(r.buffer[:0], int(end-r.offset))
		if err := r.readAt(r.buffer, r.offset); err != nil {
			return false, err
		}
		binary.LittleEndian.PutUint32(r.buffer[8:], uint32(length))
		if _, reason := unseal(r.buffer, r.tag); reason == "" {
			return true, nil
		}
	}
	return false, nil
}

// hasUnwrittenSector reports whether the bytes in [from, to) have never reached one of their sectors.
// A log only grows, so such a sector is zero from its first one of these bytes to its own end.
func (r *Reader) hasUnwrittenSector(from, to int64) (bool, error) {
	for from < to {
		end := min((from/vfs.SectorSize+1)*vfs.SectorSize, r.size)
		if isUnwritten, err := r.isZero(from, end); isUnwritten || err != nil {
			return isUnwritten, err
		}
		from = end
	}
	return false, nil
}

// findRecord returns the offset of the first intact record that begins at or after from, or the
// file's size if there is none.
func (r *Reader) findRecord(from int64) (int64, Record, error) {
	var tag [4]byte
	binary.LittleEndian.PutUint32(tag[:], r.tag)
	var chunk [scanChunk]byte
	for from+RecordHeaderSize <= r.size {
		part := chunk[:min(scanChunk, r.size-from)]
		if err := r.readAt(part, from); err != nil {
			return 0, Record{}, err
		}
		for i := 4; ; i++ {
			next := bytes.Index(part[min(i, len(part)):], tag[:])
			if next < 0 {
				break
			}
			i += next
			at := from + int64(i) - 4
			record, reason, err := r.recordAt(at)
			if err != nil {
				return 0, Record{}, err
			}
			if reason == "" {
				return at, record, nil
			}
		}
		// The last bytes of the chunk may begin a record whose tag is in the next chunk.
		from += max(1, int64(len(part))-7)
	}
	return r.size, Record{}, nil
}
