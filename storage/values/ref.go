package values

import (
	"encoding/binary"

	"kvstore/storage/entry"
)

// Ref stands for a value in the tree. It is encoded as three uvarints and the head. For example, 07 e807 01 61 is
// a value of 1,000 bytes with origin 7, tags 1 and the head "a".
type Ref struct {
	Origin uint64
	// Length is that of the value before compression. It is not 0.
	Length int
	// Tags and Head describe the record; see sstable.Heads.
	Tags uint32
	Head []byte
}

// Append appends the encoding to dst.
func (r Ref) Append(dst []byte) []byte {
	for _, n := range [...]uint64{r.Origin, uint64(r.Length), uint64(r.Tags)} {
		dst = binary.AppendUvarint(dst, n)
	}
	return append(dst, r.Head...)
}

// ParseRef decodes a Ref, whose Head points into data. For other bytes it returns the zero Ref, whose origin no
// table has.
func ParseRef(data []byte) Ref {
	var fields [3]uint64
	for i := range fields {
		n, size := binary.Uvarint(data)
		if size <= 0 {
			return Ref{}
		}
		fields[i], data = n, data[size:]
	}
	return Ref{Origin: fields[0], Length: int(uint32(fields[1])), Tags: uint32(fields[2]), Head: data}
}

// Length returns the length of a record's value, wherever that is.
func Length(kind entry.Kind, value []byte) int {
	if kind == entry.KindRef {
		return ParseRef(value).Length
	}
	return len(value)
}
