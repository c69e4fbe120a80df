package vclock

import (
	"encoding/binary"
	"math"

	"github.com/cespare/xxhash/v2"

	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/pieces"
)

// PeekNewest returns dot, kind and deadline of the newest sibling of an encoded object, without
// decoding the rest. It checks only the bytes that it reads. Kind and deadline are those of
// Object.Front, and with a collection those of Object.Shown: Edit if elements show, and Tombstone if nothing does.
func PeekNewest(b []byte) (dot Dot, kind Kind, deadline int64, err error) {
	var s Sibling
	if len(b) == 0 {
		return Dot{}, 0, 0, corrupt("no bytes")
	}
	switch b[0] & formMask {
	case formPlain:
		_, err = s.decodeHead(b[0]&^formMask, b[1:])
	case formFull, formDotted:
		err = s.decodeFront(b[1:], b[0]&formMask == formDotted)
	case formCollection:
		return peekCollection(b)
	case formStrict:
		if _, b, err = cutStrict(b); err == nil {
			return PeekNewest(b)
		}
	default:
		err = unknownForm(b[0])
	}
	if err != nil {
		return Dot{}, 0, 0, err
	}
	return s.Dot, s.Kind, s.Deadline, nil
}

// PeekBytes returns Summary.Bytes of an encoded object with a collection. It reads the head from its end,
// where two varints precede the fields of fixed size. Only the last byte of a varint is below 0x80.
func PeekBytes(b []byte) int {
	head := Head(b)
	from := len(head) - 8 - removalsSize
	for range 2 {
		for from--; from > 0 && head[from-1] >= 0x80; {
			from--
		}
	}
	if from < headStart {
		return 0
	}
	n, _ := binary.Uvarint(head[from:])
	return int(min(n, math.MaxInt))
}

// IsStrict reports whether an encoded object has a term.
func IsStrict(b []byte) bool { return siblingsTag(b)&formMask == formStrict }

// IsStrictOnPurpose is IsStrict, except for an object that is Strict.Incidental.
func IsStrictOnPurpose(b []byte) bool { return siblingsTag(b)&(formMask|incidentalBit) == formStrict }

// siblingsTag returns the first byte of the siblings of an encoded object, or 0.
func siblingsTag(b []byte) byte {
	if HasCollection(b) {
		f := fields{rest: b}
		_, _, b = f.front()
	}
	if len(b) == 0 {
		return 0
	}
	return b[0]
}

// PeekStrict returns the term of an encoded strict object, and when it was last written. For any other bytes
// the term is 0.
func PeekStrict(b []byte) (Term, hlc.Timestamp) {
	if !IsStrict(b) {
		return 0, 0
	}
	if HasCollection(b) {
		f := fields{rest: b}
		_, _, b = f.front()
	}
	s, rest, _ := cutStrict(b) // rest is empty after an error
	newest, _, _, err := PeekNewest(rest)
	if err != nil {
		return 0, 0
	}
	return s.Term, max(s.Carried, newest.Time)
}

// decodeFront reads the last sibling of the full or the dotted form, with the kind and the deadline of Object.Front.
func (s *Sibling) decodeFront(b []byte, dotted bool) error {
	count, rest, err := skipContext(b, dotted)
	if err != nil {
		return err
	}
	if count == 0 {
		return corrupt("no siblings")
	}
	hasNotes := false
	for range count {
		*s = Sibling{}
		if rest, err = s.decode(rest); err != nil {
			return err
		}
		hasNotes = hasNotes || s.Notes != Notes{}
	}
	if hasNotes && count > 1 {
		var o Object
		err = o.decodeFull(b, dotted)
		s.Kind, s.Deadline = o.Front()
	}
	return err
}

// skipContext returns the number of siblings of the full or the dotted form, and their bytes.
func skipContext(b []byte, dotted bool) (count int, siblings []byte, err error) {
	if len(b) < 8 {
		return 0, nil, corrupt("context cut short")
	}
	count, b, err = decodeCount(b[8:], MaxDecodeEntries, dotSize)
	if err != nil {
		return 0, nil, err
	}
	b = b[count*dotSize:]
	if dotted {
		if count, b, err = decodeCount(b, MaxDecodeEntries, dotSize); err != nil {
			return 0, nil, err
		}
		b = b[count*dotSize:]
	}
	return decodeCount(b, MaxDecodeSiblings, plainSize)
}

// Digest returns the xxhash64 of the encoding, so equal objects have equal digests. DigestOf
// computes the same from an existing encoding.
func (o *Object) Digest() uint64 {
	var stack [512]byte
	if o.Collection.Used {
		return DigestOf(o.appendHead(stack[:0]))
	}
	if !o.plain() || o.Term != 0 || o.Siblings[0].hasFraction() {
		return pieces.Hash(o.Append(stack[:0]))
	}
	s := &o.Siblings[0]
	head := s.appendHead(append(stack[:0], formPlain|s.tag()))
	var d xxhash.Digest
	d.Reset()
	d.Write(head)
	pieces.Write(&d, s.Value)
	return d.Sum64()
}

// DigestOf returns the Digest of an encoded object.
func DigestOf(encoded []byte) uint64 { return pieces.Hash(Visible(encoded)) }
