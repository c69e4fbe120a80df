package wal

import (
	"encoding/binary"
	"math"
)

// The Key of OpEntry, OpCut, OpRestart, OpApplied and OpJoin is a Position. The Value of OpSetFrom and OpSetFromSum is a
// Span, and that of OpJoin is Pieces. All their numbers are uvarints:
//
//	position  stream | index | term, which is 0 except in OpEntry and OpJoin
//	span      stream | index | offset | length
//	pieces    stream | length
//
// For example, entry 5 of stream 1 with term 2 and the payload "abc" is 08 03 03 01 05 02 61 62 63. The operation
// that sets "k" to the last two bytes of that payload is 0c 01 04 6b 01 05 01 02.

// Position names an entry of a stream.
type Position struct {
	Stream      uint16
	Index, Term uint64
}

// Span names Length bytes of an entry's payload, from Offset on.
type Span struct {
	Stream         uint16
	Index          uint64
	Offset, Length int
}

// Pieces names the unapplied entries of a stream, whose payloads have Length bytes together.
type Pieces struct {
	Stream uint16
	Length int
}

// Append appends the encoding of p to dst.
func (p Pieces) Append(dst []byte) []byte {
	return appendNumbers(dst, uint64(p.Stream), uint64(p.Length))
}

// Pieces decodes the Value of OpJoin.
func (op *Op) Pieces() (_ Pieces, ok bool) {
	var n [2]uint64
	ok = decodeNumbers(n[:], op.Value) && n[0] <= math.MaxUint16 && n[1] <= MaxPayload
	return Pieces{uint16(n[0]), int(n[1])}, ok
}

// MaxNumbers bounds the encoded size of a Position or a Span.
const MaxNumbers = 4 * binary.MaxVarintLen64

// Append appends the encoding of p to dst.
func (p Position) Append(dst []byte) []byte {
	return appendNumbers(dst, uint64(p.Stream), p.Index, p.Term)
}

// Append appends the encoding of s to dst.
func (s Span) Append(dst []byte) []byte {
	return appendNumbers(dst, uint64(s.Stream), s.Index, uint64(s.Offset), uint64(s.Length))
}

// AppendStreamOp appends an operation whose Key is a position. Only OpEntry and OpJoin have a value.
func AppendStreamOp(dst []byte, kind OpKind, at Position, payload []byte) []byte {
	var key [MaxNumbers]byte
	return AppendOp(dst, kind, at.Append(key[:0]), payload)
}

// IsOnStream reports whether the operation changes streams, and no key.
func (op *Op) IsOnStream() bool {
	return op.Kind >= OpEntry && op.Kind <= OpApplied || op.Kind >= OpCutAll
}

// AppendsEntry reports whether the operation adds an entry to a stream.
func (k OpKind) AppendsEntry() bool { return k == OpEntry || k == OpJoin }

// IsSetFrom reports whether Value is a Span.
func (op *Op) IsSetFrom() bool { return op.Kind == OpSetFrom || op.Kind == OpSetFromSum }

// Position decodes the Key of OpEntry, OpCut, OpRestart, OpApplied or OpJoin.
func (op *Op) Position() (_ Position, ok bool) {
	var n [3]uint64
	ok = decodeNumbers(n[:], op.Key) && n[0] <= math.MaxUint16
	return Position{uint16(n[0]), n[1], n[2]}, ok
}

// Span decodes the Value of OpSetFrom or OpSetFromSum.
func (op *Op) Span() (_ Span, ok bool) {
	var n [4]uint64
	ok = decodeNumbers(n[:], op.Value) && n[0] <= math.MaxUint16 && max(n[2], n[3]) <= MaxPayload
	return Span{uint16(n[0]), n[1], int(n[2]), int(n[3])}, ok
}

// AsSet returns the ordinary set that does the same as an OpSetFrom or OpSetFromSum whose span has these bytes.
func (op *Op) AsSet(value []byte) Op {
	if op.Kind == OpSetFromSum {
		return Op{Kind: OpSetSum, Key: op.Key, Value: value, Delta: op.Delta}
	}
	return Op{Kind: OpSet, Key: op.Key, Value: value}
}

func appendNumbers(dst []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

// decodeNumbers fills numbers, and reports whether b has exactly so many.
func decodeNumbers(numbers []uint64, b []byte) bool {
	for i := range numbers {
		n, size := binary.Uvarint(b)
		if size <= 0 {
			return false
		}
		numbers[i], b = n, b[size:]
	}
	return len(b) == 0
}
