package stream

import (
	"encoding/binary"
	"iter"
	"math/bits"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/pieces"
)

// An ID is two numbers that sort like their bytes: each has its length in one byte, and its bytes without
// leading zeros. Other numbers are varints. A text is its length and its bytes. Prev is the distance of its
// milliseconds, and its sequence number. The key of the entry 1700000000005-0 after 1700000000000-2:
//
//	06 04 | 018bcfe568000007 000000a1 | 06 018bcfe56805 00 | 05 02
//	entry   writer                      ID                   prev

// writerName is the time of a dot, and the lower half of its incarnation.
type writerName [collection.WriterSize]byte

func nameOf(dot vclock.Dot) (name writerName) {
	binary.BigEndian.PutUint64(name[:], uint64(dot.Time))
	binary.BigEndian.PutUint32(name[8:], uint32(dot.Node))
	return name
}

func appendID(dst []byte, id ID) []byte {
	for _, n := range [...]uint64{id.Ms, id.Seq} {
		size := (bits.Len64(n) + 7) / 8
		for dst = append(dst, byte(size)); size > 0; size-- {
			dst = append(dst, byte(n>>(8*size-8)))
		}
	}
	return dst
}

func appendText(dst, text []byte) []byte {
	return pieces.Append(binary.AppendUvarint(dst, uint64(len(text))), text)
}

func appendNumbers(dst []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		dst = binary.AppendVarint(dst, n)
	}
	return dst
}

// pastAll is a byte that sorts after the first byte of every ID.
const pastAll = 0xff

// section appends the beginning of the keys of a section.
func section(dst []byte, which byte) []byte { return append(dst, byte(vclock.TypeStream), which) }

// reader reads encodings. After an error it returns zeros.
type reader struct{ codec.Reader }

func (r *reader) number() int64 {
	n := r.Uvarint()
	return int64(n>>1) ^ -int64(n&1)
}

func (r *reader) id() ID { return ID{r.Uint(r.Uint(1)), r.Uint(r.Uint(1))} }

func (r *reader) writer() (name writerName) {
	copy(name[:], r.Take(uint64(len(name))))
	return name
}

func (r *reader) dot() vclock.Dot {
	return vclock.Dot{Node: vclock.Incarnation(r.Uint(8)), Time: hlc.Timestamp(r.Uint(8))}
}

// afterSection returns a reader for the rest of a key.
func afterSection(key []byte) reader { return reader{codec.NewReader(key[min(2, len(key)):])} }

// Fields are the names and values of an entry in turn: their number, and a text for each.
type Fields []byte

// AppendFields appends the encoding of names and values.
func AppendFields(dst []byte, words [][]byte) Fields {
	dst = binary.AppendUvarint(dst, uint64(len(words)))
	for _, word := range words {
		dst = appendText(dst, word)
	}
	return dst
}

// Len returns the number of names and values.
func (f Fields) Len() int { return int((&reader{codec.NewReader(f)}).Uvarint()) }

// All yields the names and values.
func (f Fields) All() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		r := reader{codec.NewReader(f)}
		for n := r.Uvarint(); n > 0 && !r.Failed() && yield(r.Bytes()); n-- {
		}
	}
}

// isValid reports whether f has at least one pair, and nothing but pairs.
func (f Fields) isValid() bool {
	r := reader{codec.NewReader(f)}
	count := r.Uvarint()
	for n := count; n > 0 && !r.Failed(); n-- {
		r.Bytes()
	}
	return count > 0 && count%2 == 0 && !r.Failed() && len(r.Rest()) == 0
}
