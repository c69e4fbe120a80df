package sstable

import (
	"bytes"
)

// AddRange adds a range deletion of [lo, hi). Range deletions may be added in any order.
func (w *Writer) AddRange(lo, hi []byte, seq uint64) {
	w.ranges = append(w.ranges, RangeDel{bytes.Clone(lo), bytes.Clone(hi), seq})
	w.countSeq(seq)
}

// Ranges returns the table's range deletions, ordered by lower bound. Get and the iterators do not
// apply them.
func (r *Reader) Ranges() []RangeDel { return r.ranges }
