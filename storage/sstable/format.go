package sstable

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"slices"

	"kvstore/storage/internal/entry"
)

const (
	// formatPlain is the format of all releases. formatHeads adds head blocks and tags, from 0.3.0 on.
	// formatValues is that of value tables and of tables that refer to them, from 0.5.0 on.
	formatPlain, formatHeads, formatValues = 1, 2, 3

	// The flags in the properties of formatValues.
	flagHeads, flagValues = 1, 2

	magic      = "kvstable"
	footerSize = 52
)

// handle is the offset and length of a block, trailer included.
type handle struct {
	offset uint64
	length uint32
}

func appendHandle(dst []byte, h handle) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, h.offset), uint64(h.length))
}

// parseHandle decodes a handle. ok is false if the block does not end before end.
func parseHandle(data []byte, end uint64) (h handle, ok bool) {
	offset, n := binary.Uvarint(data)
	if n <= 0 {
		return h, false
	}
	length, m := binary.Uvarint(data[n:])
	if m <= 0 || n+m != len(data) {
		return h, false
	}
	h = handle{offset, uint32(length)}
	return h, uint64(h.length) == length && h.within(end)
}

func (h handle) within(end uint64) bool {
	return h.length >= trailerSize && h.offset <= end && uint64(h.length) <= end-h.offset
}

type footer struct {
	properties, top, ranges handle
	format                  uint32
}

func (f *footer) append(dst []byte) []byte {
	start := len(dst)
	for _, h := range []handle{f.properties, f.top, f.ranges} {
		dst = binary.LittleEndian.AppendUint64(dst, h.offset)
		dst = binary.LittleEndian.AppendUint32(dst, h.length)
	}
	dst = binary.LittleEndian.AppendUint32(dst, f.format)
	dst = binary.LittleEndian.AppendUint32(dst, crc32.Checksum(dst[start:], castagnoli()))
	return append(dst, magic...)
}

func (f *footer) isKnown() bool { return formatPlain <= f.format && f.format <= formatValues }

// version returns the format version in a footer. Every version keeps the last 16 bytes of the
// footer, including the checksum.
func version(data []byte) uint32 { return binary.LittleEndian.Uint32(data[36:]) }

// parse decodes a footer. It returns the reason if data is not a valid footer, and "" otherwise. It
// does not decode the handles of another format version.
func (f *footer) parse(data []byte, end uint64) string {
	if string(data[44:]) != magic {
		return "not a table: the magic is missing"
	}
	if binary.LittleEndian.Uint32(data[40:]) != crc32.Checksum(data[:40], castagnoli()) {
		return "the footer's checksum does not match"
	}
	if f.format = version(data); !f.isKnown() {
		return ""
	}
	for i, h := range []*handle{&f.properties, &f.top, &f.ranges} {
		h.offset = binary.LittleEndian.Uint64(data[12*i:])
		h.length = binary.LittleEndian.Uint32(data[12*i+8:])
		if !h.within(end) && !(i == 2 && h.length == 0) {
			return "the footer points outside the file"
		}
	}
	return ""
}

// Info describes a finished table.
type Info struct {
	// Size is the length of the file in bytes.
	Size int64
	// Smallest and Largest are the bounds of all keys and range deletions. The exclusive upper
	// bound of a range deletion counts as a key.
	Smallest, Largest []byte
	// MinSeq and MaxSeq are the smallest and largest sequence number of the records and range
	// deletions.
	MinSeq, MaxSeq uint64
	// Entries counts all records, Deletes the deletions among them, and Ranges the range deletions.
	Entries, Deletes, Ranges uint64
	// Referenced is the sum of the lengths in its records of entry.KindRef.
	Referenced int64
	// IsValues says that it is a value table.
	IsValues bool

	hasHeads bool // the top index has tags and the lengths of head blocks
}

// format returns the oldest format that can hold the table.
func (i *Info) format() uint32 {
	switch {
	case i.IsValues || i.Referenced > 0:
		return formatValues
	case i.hasHeads:
		return formatHeads
	}
	return formatPlain
}

// RangeDel hides the records with Lo <= key < Hi and a sequence number below Seq.
type RangeDel struct {
	Lo, Hi []byte
	Seq    uint64
}

// Covers reports whether the range deletion hides a record.
func (d *RangeDel) Covers(key []byte, seq uint64) bool {
	return seq < d.Seq && bytes.Compare(d.Lo, key) <= 0 && bytes.Compare(key, d.Hi) < 0
}

// sortRanges sorts range deletions in the order of records.
func sortRanges(ranges []RangeDel) {
	slices.SortFunc(ranges, func(a, b RangeDel) int {
		if c := bytes.Compare(a.Lo, b.Lo); c != 0 {
			return c
		}
		return cmp.Compare(b.Seq, a.Seq)
	})
}

func (i *Info) appendTo(dst []byte) []byte {
	for _, x := range []uint64{i.Entries, i.Deletes, i.Ranges, i.MinSeq, i.MaxSeq} {
		dst = binary.AppendUvarint(dst, x)
	}
	for _, key := range [][]byte{i.Smallest, i.Largest} {
		dst = binary.AppendUvarint(dst, uint64(len(key)))
		dst = append(dst, key...)
	}
	if i.format() < formatValues {
		return dst
	}
	flags := byte(0)
	if i.hasHeads {
		flags |= flagHeads
	}
	if i.IsValues {
		flags |= flagValues
	}
	return binary.AppendUvarint(append(dst, flags), uint64(i.Referenced))
}

func (i *Info) parse(data []byte, format uint32) bool {
	for _, x := range []*uint64{&i.Entries, &i.Deletes, &i.Ranges, &i.MinSeq, &i.MaxSeq} {
		v, n := binary.Uvarint(data)
		if n <= 0 {
			return false
		}
		*x, data = v, data[n:]
	}
	for _, key := range []*[]byte{&i.Smallest, &i.Largest} {
		v, n := binary.Uvarint(data)
		if n <= 0 || v > uint64(len(data)-n) {
			return false
		}
		*key, data = bytes.Clone(data[n:n+int(v)]), data[n+int(v):]
	}
	if i.hasHeads = format == formatHeads; format == formatValues && len(data) > 0 {
		v, n := binary.Uvarint(data[1:])
		if n <= 0 || int64(v) < 0 {
			return false
		}
		i.hasHeads, i.IsValues, i.Referenced, data = data[0]&flagHeads != 0, data[0]&flagValues != 0, int64(v), data[1+n:]
	}
	return len(data) == 0 && i.format() == format && i.MaxSeq <= entry.MaxSeq
}
