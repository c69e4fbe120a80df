package values

import "slices"

// Ruler estimates how many bytes of values lie between two tokens, from the tables of the levels that refer to them.
// The zero Ruler has no levels.
type Ruler struct{ levels []rulerLevel }

type rulerLevel struct {
	smallest, largest []uint64
	before            []int64 // the bytes to which the tables before each one refer, and at last those of all
}

// AddLevel adds tables that do not overlap, in order: their first and last tokens, and the bytes to which they refer.
func (r *Ruler) AddLevel(smallest, largest []uint64, referenced func(table int) int64) {
	before := make([]int64, len(largest)+1)
	for i := range largest {
		before[i+1] = before[i] + referenced(i)
	}
	if before[len(largest)] > 0 {
		r.levels = append(r.levels, rulerLevel{smallest, largest, before})
	}
}

// Between returns the bytes between two tokens. Those of adjacent ranges add up.
func (r *Ruler) Between(lo, hi uint64) (bytes int64) {
	for _, l := range r.levels {
		bytes += l.upTo(hi) - l.upTo(lo)
	}
	return bytes
}

// upTo takes the keys of one table as evenly spread, because tokens are hashes.
func (l rulerLevel) upTo(token uint64) int64 {
	i, _ := slices.BinarySearch(l.largest, token)
	if i == len(l.largest) || token <= l.smallest[i] {
		return l.before[i]
	}
	part := float64(token-l.smallest[i]) / float64(l.largest[i]-l.smallest[i])
	return l.before[i] + int64(part*float64(l.before[i+1]-l.before[i]))
}
