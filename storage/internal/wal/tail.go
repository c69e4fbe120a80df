package wal

import (
	"bytes"
	"encoding/binary"
)

// Tail describes the first damaged record of a log and the bytes after it.
type Tail struct {
	// Offset is where the damage begins.
	Offset int64
	// Records counts the intact records after the damage, in this log.
	Records int
	// Durable is the largest durable field among these records.
	Durable uint64
	// Short reports that the damaged record runs past the end of the file and that no intact record
	// follows it.
	Short bool
	// Hole reports that zeros end at a page boundary, or at the end of the file, between the damage
	// and the next intact record.
	Hole bool
}

// Torn reports whether a killed process or a loss of power explains the damage. last is the
// sequence number of the last intact record before the damage. durable is the largest durable field
// of any record after it, in this log and later ones. followed reports whether later logs hold
// records.
//
// Damage at or below a later durable field is lost data. Without such a field, a hole of zeros is
// an unsynced page. A truncated record at the end of the last log is an unfinished write. No crash
// leaves any other damage, such as a wrong byte in a record with intact records after it.
func (t Tail) Torn(last, durable uint64, followed bool) bool {
	if durable > last || t.Durable > last {
		return false
	}
	if t.Records > 0 {
		return t.Hole
	}
	return !followed || t.Hole || t.Short
}

// page is the unit in which the kernel writes back the page cache.
const page = 4096

// scanChunk is the size of the buffer with which findRecord searches the file.
const scanChunk = 1 << 20

// Tail examines the file from the damaged record at which Next stopped.
func (r *Reader) Tail() (Tail, error) {
	t := Tail{Offset: r.offset}
	for from := r.offset; from < r.size; {
		at, record, err := r.findRecord(from + 1)
		if err != nil {
			return Tail{}, err
		}
		hole, err := r.holeIn(from, at)
		if err != nil {
			return Tail{}, err
		}
		// Only the gap before the first intact record decides between torn and damaged.
		if t.Records == 0 {
			t.Hole = hole
		}
		if at == r.size {
			break
		}
		t.Records++
		t.Durable = max(t.Durable, record.Durable)
		// The next search starts at the end of this record, so that a record directly after it is
		// found.
		from = at + RecordHeaderSize + int64(len(record.Payload)) - 1
	}
	if t.Records == 0 {
		_, reason, err := r.recordAt(r.offset)
		if err != nil {
			return Tail{}, err
		}
		t.Short = reason == reasonShort
	}
	return t, nil
}

// findRecord returns the offset of the first intact record that begins at or after from, or the
// file's size if there is none.
func (r *Reader) findRecord(from int64) (int64, Record, error) {
	var tag [4]byte
	binary.LittleEndian.PutUint32(tag[:], r.tag)
	chunk := make([]byte, min(scanChunk, max(0, r.size-from)))
	for from+RecordHeaderSize <= r.size {
		part := chunk[:min(int64(len(chunk)), r.size-from)]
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

// holeIn reports whether zeros end at a page boundary or at the end of the file within [from, to).
// A record may itself contain a few zeros, so holeIn requires eight, or all bytes between from and
// the boundary if they are fewer.
func (r *Reader) holeIn(from, to int64) (bool, error) {
	const enough = 8
	var zeros, got [enough]byte
	// Bytes of got that are not read stay zero.
	for boundary := (from/page + 1) * page; ; boundary += page {
		end := min(boundary, to)
		if end == to && to != r.size && end != boundary {
			return false, nil
		}
		n := min(end-from, enough)
		if err := r.readAt(got[:n], end-n); err != nil {
			return false, err
		}
		if got == zeros {
			return true, nil
		}
		if end == to {
			return false, nil
		}
	}
}
