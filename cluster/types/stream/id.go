package stream

import (
	"bytes"
	"cmp"
	"math"
	"strconv"
)

// ID is the ID of an entry: Unix milliseconds, and a sequence number.
type ID struct{ Ms, Seq uint64 }

// MaxID returns the highest ID.
func MaxID() ID { return ID{math.MaxUint64, math.MaxUint64} }

// Compare returns the order of two IDs.
func (a ID) Compare(b ID) int {
	if a.Ms != b.Ms {
		return cmp.Compare(a.Ms, b.Ms)
	}
	return cmp.Compare(a.Seq, b.Seq)
}

// Less reports whether a comes before b.
func (a ID) Less(b ID) bool { return a.Compare(b) < 0 }

func later(a, b ID) ID {
	if a.Less(b) {
		return b
	}
	return a
}

// Next returns the following ID, or false for the highest.
func (a ID) Next() (ID, bool) {
	if a.Seq == math.MaxUint64 {
		return ID{a.Ms + 1, 0}, a != MaxID()
	}
	return ID{a.Ms, a.Seq + 1}, true
}

// Previous returns the preceding ID, or false for the lowest.
func (a ID) Previous() (ID, bool) {
	if a.Seq == 0 {
		return ID{a.Ms - 1, math.MaxUint64}, a != ID{}
	}
	return ID{a.Ms, a.Seq - 1}, true
}

// AppendText appends the ID as clients write it.
func (a ID) AppendText(dst []byte) []byte {
	return strconv.AppendUint(append(strconv.AppendUint(dst, a.Ms, 10), '-'), a.Seq, 10)
}

func (a ID) String() string { return string(a.AppendText(nil)) }

// ParseID parses "ms-seq", or "ms" with the given sequence number.
func ParseID(text []byte, seq uint64) (id ID, ok bool) {
	const longest = 127
	before, after, both := bytes.Cut(text, []byte("-"))
	if id.Ms, ok = parseNumber(before); both && ok {
		seq, ok = parseNumber(after)
	}
	return ID{id.Ms, seq}, ok && len(text) <= longest
}

func parseNumber(text []byte) (uint64, bool) {
	n, err := strconv.ParseUint(string(bytes.TrimPrefix(text, []byte("+"))), 10, 64)
	return n, err == nil
}

// The sequence numbers of lane n begin at n × laneSize. They stay below 10^14, which JavaScript holds
// exactly and Lua prints without an exponent.
const laneSize, lanes = 1_000_000, 100_000_000

// nextInLane returns the first ID of a lane after last, and not before a time. last is not MaxID.
func nextInLane(last ID, now, lane uint64) ID {
	switch first := lane * laneSize; {
	case now > last.Ms:
		return ID{now, first}
	case last.Seq < first+laneSize-1 || last.Ms == math.MaxUint64:
		return ID{last.Ms, max(last.Seq+1, first)}
	default:
		return ID{last.Ms + 1, first}
	}
}
