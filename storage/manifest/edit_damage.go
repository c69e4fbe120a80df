package manifest

import "encoding/binary"

// Mark is a range of keys that lost records to damage: the keys from Lo up to and excluding Hi, and
// sequence numbers up to Seq. A remaining record of such a key is valid only if it is newer than
// Seq. A mark stays until the lost records are repaired from other replicas.
type Mark struct {
	// ID identifies the mark. It is a file number that no file has, perhaps with ValueMark.
	ID, Seq uint64
	Lo, Hi  []byte
}

// ValueMark is the bit of an ID that says that only one value is lost: that of the key Lo with the sequence number
// Seq. Release 0.5.0 sees a range of one key in such a mark, so it too gives an error there.
const ValueMark = 1 << 62

// IsValue reports whether the mark has ValueMark.
func (m Mark) IsValue() bool { return m.ID&ValueMark != 0 }

// The tags of the fields about damage; see the package comment.
const (
	tagMark     byte = 16
	tagUnmark   byte = 17
	tagRepaired byte = 18
)

// Repair is the part of an edit that says whether the store was repaired.
type Repair byte

// The values of Repair. The zero Repair does not change the state.
const (
	// Mended means that the store was repaired and may have lost writes that clients have seen.
	Mended Repair = 1
	// Known means that the user of the store has acknowledged the repair.
	Known Repair = 2
)

// appendDamage appends the fields about damage.
func (e *Edit) appendDamage(dst []byte) []byte {
	for _, m := range e.Marks {
		dst = binary.AppendUvarint(append(dst, tagMark), m.ID)
		dst = binary.AppendUvarint(dst, m.Seq)
		dst = appendBytes(appendBytes(dst, m.Lo), m.Hi)
	}
	for _, n := range e.Unmarked {
		dst = binary.AppendUvarint(append(dst, tagUnmark), n)
	}
	if e.Repair != 0 {
		dst = append(dst, tagRepaired, byte(e.Repair))
	}
	return dst
}

// decodeDamage decodes a field about damage. It returns false for a tag or value that this release
// does not know.
func (e *Edit) decodeDamage(tag byte, d *decoder) bool {
	switch tag {
	case tagMark:
		e.Marks = append(e.Marks, Mark{ID: d.uvarint(), Seq: d.uvarint(), Lo: d.bytes(), Hi: d.bytes()})
	case tagUnmark:
		e.Unmarked = append(e.Unmarked, d.uvarint())
	case tagRepaired:
		n := d.uvarint()
		if n > uint64(Known) {
			return false // defined by a newer release
		}
		e.Repair = Repair(n)
		d.failed = d.failed || n == 0
	default:
		return false
	}
	return true
}
