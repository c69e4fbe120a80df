// Package entry defines the records that the layers of the engine pass to each other: their kinds,
// and the interface of an internal iterator.
//
// A record is (key, sequence number, kind, value). Records are ordered by key ascending and, within
// one key, by sequence number descending, so that the newest record of a key comes first. Sequence
// numbers are unique within a key, so the order is total. The memtable, the tables and the
// merging iterator all present this order through Iterator.
package entry

// Kind is the effect of a record on its key. The values are written to log and table files and must
// not change.
type Kind uint8

const (
	// KindDelete hides every older record of the key. Its value is empty.
	KindDelete Kind = 0
	// KindSet gives the key its value.
	KindSet Kind = 1
	// KindRef gives the key a value that lies in another table (package values). Only tables have it.
	KindRef Kind = 2
)

// String returns the kind's name for messages.
func (k Kind) String() string {
	switch k {
	case KindDelete:
		return "delete"
	case KindSet:
		return "set"
	case KindRef:
		return "reference"
	}
	return "unknown"
}

// MaxSeq is the largest sequence number of a record: 56 bits, so that the kind fits into the same
// 64-bit word.
const MaxSeq = 1<<56 - 1

// Iterator walks records in (key ascending, sequence number descending) order. It returns every
// record, including superseded ones and deletions; the caller hides them.
//
// A positioning call reports whether the iterator is at a record. After false, Err is nil at the
// end of the records and the error otherwise. The next call must then be an absolute one (SeekGE,
// SeekLT, First or Last). Key and Value are valid until the next positioning call or Close. An
// Iterator must not be used concurrently.
type Iterator interface {
	// SeekGE moves to the newest record of the first key at or after key.
	SeekGE(key []byte) bool
	// SeekLT moves to the oldest record of the last key before key.
	SeekLT(key []byte) bool
	First() bool
	Last() bool
	Next() bool
	Prev() bool
	Key() []byte
	Seq() uint64
	Kind() Kind
	Value() []byte
	Err() error
	Close() error
}
