package calendar

import (
	"encoding/binary"
	"iter"
	"slices"
)

// AppendClear appends the change that removes all rows of a slot.
func AppendClear(dst []byte, slot int) []byte {
	return append(binary.AppendUvarint(dst, uint64(slot)), 0, 0)
}

// AppendChange appends the change that adds rows to a group. They may have any order, and negative counts.
func AppendChange(dst []byte, slot int, group uint8, rows ...Row) []byte {
	if len(rows) == 0 {
		return dst
	}
	dst = append(AppendClear(dst, slot), group)
	body, previous := len(dst)-1, int64(0)
	for _, r := range rows {
		if step := (int64(r.First) - previous) << 1; r.First == r.Last {
			dst = binary.AppendVarint(dst, step)
		} else {
			dst = binary.AppendVarint(binary.AppendVarint(dst, step|1), int64(r.Last-r.First))
		}
		dst, previous = binary.AppendVarint(dst, int64(r.Count)), int64(r.First)
	}
	var length [binary.MaxVarintLen64]byte
	if n := binary.PutUvarint(length[:], uint64(len(dst)-body)); n > 1 {
		return slices.Replace(dst, body-1, body, length[:n]...)
	}
	dst[body-1] = length[0]
	return dst
}

// cut returns the first change of a list, and its size. That is 0 if the change does not decode.
func cut(changes []byte) (slot int, body []byte, size int) {
	s, n := binary.Uvarint(changes)
	hasMark := n > 0 && n < len(changes) && changes[n] == 0
	if !hasMark || s >= Slots {
		return 0, nil, 0
	}
	length, m := binary.Uvarint(changes[n+1:])
	if size = n + 1 + m; m <= 0 || length > uint64(len(changes)-size) {
		return 0, nil, 0
	}
	return int(s), changes[size:][:length], size + int(length)
}

// Size returns the length of the first change of a list, or 0 if it does not decode.
func Size(changes []byte) int {
	_, _, size := cut(changes)
	return size
}

// Valid reports whether changes is a list of changes.
func Valid(changes []byte) bool {
	for size := Size(changes); size > 0; size = Size(changes) {
		changes = changes[size:]
	}
	return len(changes) == 0
}

// each yields the slot and the body of each change.
func each(changes []byte) iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		for {
			slot, body, size := cut(changes)
			if size == 0 || !yield(slot, body) {
				return
			}
			changes = changes[size:]
		}
	}
}

// decodeRows appends the rows of a body, which begins with its group. A row that does not decode counts nothing.
func decodeRows(dst []Row, body []byte) []Row {
	rest, first := body[1:], uint32(0)
	next := func() int64 {
		v, n := binary.Varint(rest)
		if n <= 0 {
			n = len(rest)
		}
		rest = rest[n:]
		return v
	}
	for len(rest) > 0 {
		step := next()
		first += uint32(step >> 1)
		last := first
		if step&1 != 0 {
			last = max(first, first+uint32(next()))
		}
		dst = append(dst, Row{first, last, int32(next())})
	}
	return dst
}
