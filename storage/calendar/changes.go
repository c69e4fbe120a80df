package calendar

import "slices"

// Changes collects changes. A writer only copies their bytes; Append does the rest for many at once. It joins no
// rows, because the removal of a record has to find the row that counts it. The zero value and nil are empty.
type Changes struct {
	pages [Slots / pageSlots][]byte
}

// Add adds a valid list of changes of one slot.
func (c *Changes) Add(slot int, change []byte) {
	p := &c.pages[slot/pageSlots]
	if len(*p)+len(change) > cap(*p) {
		*p = slices.Grow(*p, len(*p)+len(change)) // append would copy a long page more often
	}
	*p = append(*p, change...)
}

// Append appends a list with the effect of all changes. It is sorted, and so takes about three bytes for each record.
func (c *Changes) Append(dst []byte) []byte {
	if c == nil {
		return dst
	}
	var steps [pageSlots][]step
	var rows []Row
	for at, page := range &c.pages {
		for slot, body := range each(page) {
			s := &steps[slot%pageSlots]
			if len(body) == 0 {
				dst, *s = AppendClear(dst, slot), (*s)[:0]
			} else if rows = decodeRows(rows[:0], body); slices.ContainsFunc(rows, isNoStep) {
				dst = AppendChange(dst, slot, body[0], rows...)
			} else {
				for _, r := range rows {
					*s = append(*s, step(body[0])<<40|step(r.First)<<8|step(uint8(r.Count)))
				}
			}
		}
		for i := 0; len(page) > 0 && i < pageSlots; i++ {
			slices.Sort(steps[i])
			for left := steps[i]; len(left) > 0; {
				group := left[0].group()
				rows, left = cutGroup(rows[:0], left)
				dst = AppendChange(dst, at*pageSlots+i, group, rows...)
			}
			steps[i] = steps[i][:0]
		}
	}
	return dst
}

// step is the usual row as a number, which sorts faster: group (8 bits), second (32), count (8).
type step uint64

func isNoStep(r Row) bool { return r.First != r.Last || r.Count != int32(int8(r.Count)) }

func (s step) group() uint8 { return uint8(s >> 40) }

// cutGroup appends the rows of the first group among sorted steps to an empty dst.
func cutGroup(dst []Row, steps []step) (rows []Row, rest []step) {
	for group := steps[0].group(); len(steps) > 0 && steps[0].group() == group; steps = steps[1:] {
		second, count := uint32(steps[0]>>8), int32(int8(steps[0]))
		if n := len(dst) - 1; n >= 0 && dst[n].First == second {
			dst[n].Count += count
		} else {
			dst = append(dst, Row{second, second, count})
		}
	}
	return slices.DeleteFunc(dst, isEmpty), steps
}
