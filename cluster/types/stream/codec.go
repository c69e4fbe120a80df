package stream

import (
	"encoding/binary"
	"iter"
	"math/bits"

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
type reader struct {
	rest []byte
	bad  bool
}

func (r *reader) take(n uint64) (b []byte) {
	if n > uint64(len(r.rest)) {
		r.rest, r.bad = nil, true
		return nil
	}
	b, r.rest = r.rest[:n:n], r.rest[n:]
	return b
}

func (r *reader) fixed(size uint64) (n uint64) {
	for _, b := range r.take(size) {
		n = n<<8 | uint64(b)
	}
	return n
}

func (r *reader) unsigned() uint64 {
	n, size := binary.Uvarint(r.rest)
	if size <= 0 {
		r.rest, r.bad = nil, true
		return 0
	}
	r.rest = r.rest[size:]
	return n
}

func (r *reader) number() int64 {
	n := r.unsigned()
	return int64(n>>1) ^ -int64(n&1)
}

func (r *reader) id() ID       { return ID{r.fixed(r.fixed(1)), r.fixed(r.fixed(1))} }
func (r *reader) text() []byte { return r.take(r.unsigned()) }

func (r *reader) writer() (name writerName) {
	copy(name[:], r.take(uint64(len(name))))
	return name
}

func (r *reader) dot() vclock.Dot {
	return vclock.Dot{Node: vclock.Incarnation(r.fixed(8)), Time: hlc.Timestamp(r.fixed(8))}
}

// afterSection returns a reader for the rest of a key.
func afterSection(key []byte) reader { return reader{rest: key[min(2, len(key)):]} }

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
func (f Fields) Len() int { return int((&reader{rest: f}).unsigned()) }

// All yields the names and values.
func (f Fields) All() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		r := reader{rest: f}
		for n := r.unsigned(); n > 0 && !r.bad && yield(r.text()); n-- {
		}
	}
}

// isValid reports whether f has at least one pair, and nothing but pairs.
func (f Fields) isValid() bool {
	r := reader{rest: f}
	count := r.unsigned()
	for n := count; n > 0 && !r.bad; n-- {
		r.text()
	}
	return count > 0 && count%2 == 0 && !r.bad && len(r.rest) == 0
}
