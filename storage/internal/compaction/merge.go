package compaction

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"kvstore/storage/internal/entry"
)

var _ entry.Iterator = (*Merge)(nil)

// Merge merges several iterators into one, in both directions. If two records are equal, which does
// not occur in an engine, the record of the earlier source comes first.
type Merge struct {
	sources []source
	// heap holds the sources that are at a record. heap[0] is the next one in the current
	// direction.
	heap    []*source
	forward bool
	err     error
	saved   []byte // a copy of the current key while its source moves
}

// source is an iterator with a copy of its current position, so that a comparison needs no method
// calls.
type source struct {
	it    entry.Iterator
	order int
	key   []byte
	seq   uint64
	// prefix is the first eight bytes of key, big endian, padded with zeros. It decides most
	// comparisons, because it holds the token.
	prefix uint64
}

// update copies the position of the iterator.
func (s *source) update() { s.at(s.it.Key(), s.it.Seq()) }

func (s *source) at(key []byte, seq uint64) {
	s.key, s.seq = key, seq
	if len(key) >= 8 {
		s.prefix = binary.BigEndian.Uint64(key)
		return
	}
	s.prefix = 0
	for i, b := range key {
		s.prefix |= uint64(b) << (56 - 8*i)
	}
}

// NewMerge returns a Merge that owns the iterators: Close closes them.
func NewMerge(iters ...entry.Iterator) *Merge {
	m := &Merge{}
	m.Reset(iters)
	return m
}

// Reset prepares a new or closed Merge for other iterators, which it then owns. The slice stays
// with the caller.
func (m *Merge) Reset(iters []entry.Iterator) {
	m.err, m.heap, m.sources = nil, slices.Grow(m.heap[:0], len(iters)), slices.Grow(m.sources[:0], len(iters))
	for i, it := range iters {
		m.sources = append(m.sources, source{it: it, order: i})
	}
}

// First implements entry.Iterator.
func (m *Merge) First() bool {
	m.clearHeap(true)
	for i := range m.sources {
		if s := &m.sources[i]; !m.push(s, s.it.First()) {
			return false
		}
	}
	return m.heapify()
}

// Last implements entry.Iterator.
func (m *Merge) Last() bool {
	m.clearHeap(false)
	for i := range m.sources {
		if s := &m.sources[i]; !m.push(s, s.it.Last()) {
			return false
		}
	}
	return m.heapify()
}

// SeekGE implements entry.Iterator.
func (m *Merge) SeekGE(key []byte) bool {
	m.clearHeap(true)
	for i := range m.sources {
		if s := &m.sources[i]; !m.push(s, s.it.SeekGE(key)) {
			return false
		}
	}
	return m.heapify()
}

// SeekLT implements entry.Iterator.
func (m *Merge) SeekLT(key []byte) bool {
	m.clearHeap(false)
	for i := range m.sources {
		if s := &m.sources[i]; !m.push(s, s.it.SeekLT(key)) {
			return false
		}
	}
	return m.heapify()
}

// Next implements entry.Iterator.
func (m *Merge) Next() bool {
	if !m.forward && !m.reverse(true) {
		return false
	}
	return m.step(m.heap[0].it.Next())
}

// Prev implements entry.Iterator.
func (m *Merge) Prev() bool {
	if m.forward && !m.reverse(false) {
		return false
	}
	return m.step(m.heap[0].it.Prev())
}

// Key implements entry.Iterator.
func (m *Merge) Key() []byte { return m.heap[0].key }

// Seq implements entry.Iterator.
func (m *Merge) Seq() uint64 { return m.heap[0].seq }

// Kind implements entry.Iterator.
func (m *Merge) Kind() entry.Kind { return m.heap[0].it.Kind() }

// Value implements entry.Iterator.
func (m *Merge) Value() []byte { return m.heap[0].it.Value() }

// Err implements entry.Iterator.
func (m *Merge) Err() error { return m.err }

// Close implements entry.Iterator. It closes all sources and returns the first error.
func (m *Merge) Close() error {
	err := m.err
	for i := range m.sources {
		if e := m.sources[i].it.Close(); err == nil {
			err = e
		}
	}
	// Reset reuses the memory. The cleared slices keep no reference to the old iterators.
	clear(m.sources)
	clear(m.heap[:cap(m.heap)])
	m.sources, m.heap = m.sources[:0], m.heap[:0]
	return err
}

// clearHeap clears the heap before all sources are positioned.
func (m *Merge) clearHeap(forward bool) { m.forward, m.err, m.heap = forward, nil, m.heap[:0] }

// push adds a source to the unordered heap if it is at a record. It returns false after an error.
func (m *Merge) push(s *source, valid bool) bool {
	if !valid {
		return m.check(s)
	}
	s.update()
	m.heap = append(m.heap, s)
	return true
}

func (m *Merge) check(s *source) bool {
	if err := s.it.Err(); err != nil {
		m.err, m.heap = err, m.heap[:0]
		return false
	}
	return true
}

// step restores the heap order after the iterator of heap[0] has moved.
func (m *Merge) step(valid bool) bool {
	s := m.heap[0]
	if valid {
		s.update()
	} else {
		if !m.check(s) {
			return false
		}
		last := len(m.heap) - 1
		m.heap[0] = m.heap[last]
		m.heap = m.heap[:last]
	}
	if len(m.heap) == 0 {
		return false
	}
	m.sift(0)
	return true
}

// reverse changes the direction. It moves every source except the current one to its nearest record
// on the other side of the current record.
func (m *Merge) reverse(forward bool) bool {
	current := m.heap[0]
	m.saved = append(m.saved[:0], current.key...)
	here := source{order: current.order}
	here.at(m.saved, current.seq)
	m.forward, m.heap = forward, append(m.heap[:0], current)
	for i := range m.sources {
		s := &m.sources[i]
		if s == current {
			continue
		}
		valid := s.it.SeekGE(here.key)
		for valid {
			s.update()
			if compare(s, &here) > 0 {
				break
			}
			valid = s.it.Next()
		}
		if !forward && m.check(s) {
			if valid {
				valid = s.it.Prev()
			} else {
				valid = s.it.Last()
			}
		}
		if m.err != nil || !m.push(s, valid) {
			return false
		}
	}
	m.heapify()
	// The current source is heap[0], because all others are beyond it.
	return true
}

// compare compares two records in the order of package entry, and equal ones by the order of their
// sources.
func compare(a, b *source) int {
	if a.prefix != b.prefix {
		return cmp.Compare(a.prefix, b.prefix)
	}
	if c := bytes.Compare(a.key, b.key); c != 0 {
		return c
	}
	switch {
	case a.seq > b.seq:
		return -1
	case a.seq < b.seq:
		return 1
	}
	return a.order - b.order
}

func (m *Merge) less(a, b *source) bool {
	if a.prefix != b.prefix {
		return (a.prefix < b.prefix) == m.forward
	}
	return (compare(a, b) < 0) == m.forward
}

// heapify establishes the heap order. It reports whether the heap has any source.
func (m *Merge) heapify() bool {
	for i := len(m.heap)/2 - 1; i >= 0; i-- {
		m.sift(i)
	}
	return len(m.heap) > 0
}

func (m *Merge) sift(i int) {
	h := m.heap
	for {
		c := 2*i + 1
		if c >= len(h) {
			return
		}
		if c+1 < len(h) && m.less(h[c+1], h[c]) {
			c++
		}
		if !m.less(h[c], h[i]) {
			return
		}
		h[i], h[c] = h[c], h[i]
		i = c
	}
}
