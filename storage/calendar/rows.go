package calendar

import (
	"cmp"
	"math"
	"slices"
)

// Row counts the records of the Unix seconds from First to Last.
type Row struct {
	First, Last uint32
	Count       int32
}

const (
	// keptRows suffices for a million different seconds, if they are spread over all slots.
	keptRows = 64
	// MaxRows is the most that Join leaves. It is higher, so that several new rows share the cost of one search.
	MaxRows = keptRows + 8
)

// add appends the sum of sorted rows and of more to an empty dst. Rows that overlap become one. It sorts more.
func add(dst, rows, more []Row) []Row {
	slices.SortFunc(more, func(a, b Row) int { return cmp.Compare(a.First, b.First) })
	for len(rows)+len(more) > 0 {
		var r Row
		if len(more) == 0 || len(rows) > 0 && rows[0].First <= more[0].First {
			r, rows = rows[0], rows[1:]
		} else {
			r, more = more[0], more[1:]
		}
		if n := len(dst) - 1; n >= 0 && r.First <= dst[n].Last {
			dst[n].take(r)
		} else {
			dst = append(dst, r)
		}
	}
	return slices.DeleteFunc(dst, isEmpty)
}

func isEmpty(r Row) bool { return r.Count == 0 }

// take adds a row that begins no earlier.
func (r *Row) take(next Row) { r.Last, r.Count = max(r.Last, next.Last), r.Count+next.Count }

// Join shortens sorted rows in place if there are more than MaxRows. It joins those that are over at the second now,
// and then the neighbours whose combined range is the smallest part of the time until its end.
func Join(rows []Row, now uint32) []Row {
	if len(rows) <= MaxRows {
		return rows
	}
	for len(rows) > keptRows {
		rows = joinSome(rows, min(len(rows)-keptRows, len(rows)/2), now)
	}
	return rows
}

// joinSome joins at least one pair and at most n, none of which has more blur than the best n.
func joinSome(rows []Row, n int, now uint32) []Row {
	var pairs [maxBlur + 1]int32
	for i := 1; i < len(rows); i++ {
		pairs[blur(rows[i-1].First, rows[i].Last, now)]++
	}
	most := 0
	for found := pairs[0]; int(found) < n; found += pairs[most] {
		most++
	}
	out := rows[:1]
	for _, r := range rows[1:] {
		if before := &out[len(out)-1]; n > 0 && blur(before.First, r.Last, now) <= most {
			before.take(r)
			n--
		} else {
			out = append(out, r)
		}
	}
	return out
}

// maxBlur is that of a range which has begun. The blur falls by four whenever a range is halved.
const maxBlur = 4*32 + 1

// blur returns the width of a range over the time until its end, on a logarithmic scale. It is 0 if the range is over.
func blur(first, last, now uint32) int {
	if last <= now {
		return 0
	}
	const shift = 21 // leaves the exponent, and two bits of the fraction
	share := float32(last-first) / float32(last-now)
	return maxBlur - max(int(math.Float32bits(1)>>shift)-int(math.Float32bits(share)>>shift), 0)
}
