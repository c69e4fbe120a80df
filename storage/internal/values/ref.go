package values

import (
	"encoding/binary"

	"kvstore/storage/internal/entry"
)

// Ref stands for a value in the tree. It is encoded as five uvarints and the head. For example,
// 07 00 9008 e807 01 61 has origin 7, a block of 1,040 bytes at offset 0, a value of 1,000, tags 1 and the head "a".
type Ref struct {
	Origin uint64
	// Block is where the value lies in the table Origin. In a table that has inherited it, the index finds it.
	Block Block
	// Length is that of the value before compression. It is not 0.
	Length int
	// Tags and Head describe the record; see sstable.Heads.
	Tags uint32
	Head []byte
}

// Block is the position of a data block in its file, in bytes.
type Block struct {
	Offset uint64
	Length uint32
}

// Append appends the encoding to dst.
func (r Ref) Append(dst []byte) []byte {
	for _, n := range [...]uint64{r.Origin, r.Block.Offset, uint64(r.Block.Length), uint64(r.Length), uint64(r.Tags)} {
		dst = binary.AppendUvarint(dst, n)
	}
	return append(dst, r.Head...)
}

// ParseRef decodes a Ref, whose Head points into data. For other bytes it returns the zero Ref, whose origin no
// table has.
func ParseRef(data []byte) Ref {
	var fields [5]uint64
	for i := range fields {
		n, size := binary.Uvarint(data)
		if size <= 0 {
			return Ref{}
		}
		fields[i], data = n, data[size:]
	}
	return Ref{Origin: fields[0], Block: Block{fields[1], uint32(fields[2])}, Length: int(uint32(fields[3])), Tags: uint32(fields[4]), Head: data}
}

// Length returns the length of a record's value, wherever that is.
func Length(kind entry.Kind, value []byte) int {
	if kind == entry.KindRef {
		return ParseRef(value).Length
	}
	return len(value)
}
