package manifest

import (
	"encoding/binary"
	"fmt"

	"kvstore/storage/internal/values"
)

// ValueLevel is the Level of a value table. It is no level of the tree.
const ValueLevel = Levels

// Release says that the tree has dropped references to so many bytes of a value table.
type Release struct {
	Number uint64
	Bytes  int64
}

// The tags of the fields about value tables; see the package comment.
const (
	tagAddReferring byte = 12
	tagAddValues    byte = 13
	tagRelease      byte = 14
)

// appendField appends the field that adds the table.
func (t *Table) appendField(dst []byte) []byte {
	switch {
	case t.Level == ValueLevel:
		v, holed := t.Values, uint64(0)
		if v.Holed {
			holed = 1
		}
		dst = t.append(append(dst, tagAddValues))
		for _, n := range [...]uint64{v.First, v.Last, uint64(v.Bytes), uint64(v.Live), holed} {
			dst = binary.AppendUvarint(dst, n)
		}
		return dst
	case t.Referenced > 0:
		return binary.AppendUvarint(t.append(append(dst, tagAddReferring)), uint64(t.Referenced))
	}
	return t.append(append(dst, tagAdd))
}

// table decodes a field that adds a table.
func (d *decoder) table(tag byte) Table {
	var n [7]uint64
	for i := range n {
		n[i] = d.uvarint()
	}
	t := Table{
		Level: int(n[0]), Number: n[1], Size: int64(n[2]), MinSeq: n[3], MaxSeq: n[4], Entries: n[5], Deletes: n[6],
		Smallest: d.bytes(), Largest: d.bytes(),
	}
	isPlaced := n[0] < Levels
	switch tag {
	case tagAddReferring:
		t.Referenced = d.size()
	case tagAddValues:
		t.Values = values.Extent{First: d.uvarint(), Last: d.uvarint(), Bytes: d.size(), Live: d.size(), Holed: d.uvarint() != 0}
		isPlaced = n[0] == ValueLevel
	}
	d.failed = d.failed || !isPlaced || t.Size < 0
	return t
}

func (d *decoder) size() int64 {
	n := int64(d.uvarint())
	d.failed = d.failed || n < 0
	return n
}

// release applies the releases of an edit.
func (s *State) release(all []Release) error {
	for _, r := range all {
		t, ok := s.Tables[r.Number]
		if !ok {
			return fmt.Errorf("the edit releases values of table %d, which does not exist", r.Number)
		}
		t.Values.Live = max(t.Values.Live-r.Bytes, 0)
		s.Tables[r.Number] = t
	}
	return nil
}
