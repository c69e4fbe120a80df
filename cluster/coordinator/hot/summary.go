package hot

import (
	"kvstore/cluster/ring"
)

const (
	// counters is the number of keys in a summary. The error of a count is at most 1/512 of the
	// total, an eighth of the share that makes a key hot.
	counters = 512
	// KeyShown is the number of bytes of a key that are kept for display.
	KeyShown = 128
)

// Summary counts the heaviest keys of a weighted stream; see the package comment. It is not safe
// for concurrent use.
type Summary struct {
	total   float64 // the weight of the stream
	entries []entry
	names   []byte   // KeyShown bytes for each entry
	heap    []uint16 // entries as a min-heap by count
	slots   []uint16 // hash table of 1 + entry index, open addressing; twice as many as entries
}

// entry is a counter and its key.
type entry struct {
	token  ring.Token
	count  float64
	err    float64 // part of count that may belong to other keys
	size   uint32  // length of the key
	db     uint8
	heaped uint16 // index in the heap
}

// Key is a key of a summary with its count.
type Key struct {
	Token ring.Token
	DB    uint8
	Name  []byte // at most the first KeyShown bytes
	Size  int    // length of the whole key
	// Count exceeds the key's weight by at most Err, and is never below it.
	Count, Err float64
}

// NewSummary returns a summary of size keys, at most 32,768.
func NewSummary(size int) *Summary {
	slots := 1
	for slots < 2*size {
		slots *= 2
	}
	return &Summary{
		entries: make([]entry, 0, size), names: make([]byte, size*KeyShown),
		heap: make([]uint16, 0, size), slots: make([]uint16, slots),
	}
}

// Add adds weight to a key.
func (s *Summary) Add(token ring.Token, db uint8, key []byte, weight float64) {
	s.total += weight
	at := s.slot(token)
	if i := s.slots[at]; i != 0 {
		e := &s.entries[i-1]
		e.count += weight
		s.sink(int(e.heaped))
		return
	}
	if n := len(s.entries); n < cap(s.entries) {
		s.entries = append(s.entries, entry{token: token, count: weight, heaped: uint16(n)})
		s.heap = append(s.heap, uint16(n))
		s.slots[at] = uint16(n + 1)
		s.name(n, db, key)
		s.rise(n)
		return
	}
	i := int(s.heap[0])
	e := &s.entries[i]
	s.drop(e.token)
	e.token, e.err = token, e.count
	e.count += weight
	s.slots[s.slot(token)] = uint16(i + 1)
	s.name(i, db, key)
	s.sink(0)
}

// name stores the key of an entry.
func (s *Summary) name(i int, db uint8, key []byte) {
	s.entries[i].db, s.entries[i].size = db, uint32(len(key))
	copy(s.names[i*KeyShown:(i+1)*KeyShown], key)
}

// slot returns the slot of a token's entry, or the one at which to insert it. The low bits of a
// token are a hash.
func (s *Summary) slot(token ring.Token) int {
	mask := len(s.slots) - 1
	at := int(token) & mask
	for s.slots[at] != 0 && s.entries[s.slots[at]-1].token != token {
		at = (at + 1) & mask
	}
	return at
}

// drop deletes a token from the slots, and moves up the entries behind it that would not be found
// any more (Knuth, The Art of Computer Programming, 6.4, algorithm R).
func (s *Summary) drop(token ring.Token) {
	mask := len(s.slots) - 1
	hole := s.slot(token)
	for at := (hole + 1) & mask; s.slots[at] != 0; at = (at + 1) & mask {
		home := int(s.entries[s.slots[at]-1].token) & mask
		if (at-home)&mask >= (at-hole)&mask {
			s.slots[hole] = s.slots[at]
			hole = at
		}
	}
	s.slots[hole] = 0
}

// sink moves a heap entry down after its count has grown.
func (s *Summary) sink(at int) {
	for {
		least := at
		for child := 2*at + 1; child <= 2*at+2 && child < len(s.heap); child++ {
			if s.entries[s.heap[child]].count < s.entries[s.heap[least]].count {
				least = child
			}
		}
		if least == at {
			return
		}
		s.swap(at, least)
		at = least
	}
}

// rise moves a new heap entry up.
func (s *Summary) rise(at int) {
	for at > 0 {
		parent := (at - 1) / 2
		if s.entries[s.heap[parent]].count <= s.entries[s.heap[at]].count {
			return
		}
		s.swap(at, parent)
		at = parent
	}
}

func (s *Summary) swap(a, b int) {
	s.heap[a], s.heap[b] = s.heap[b], s.heap[a]
	s.entries[s.heap[a]].heaped, s.entries[s.heap[b]].heaped = uint16(a), uint16(b)
}

// Decay multiplies all counts by a factor of at most 1. The bounds still hold, for the weights
// multiplied alike.
func (s *Summary) Decay(factor float64) {
	s.total *= factor
	for i := range s.entries {
		s.entries[i].count *= factor
		s.entries[i].err *= factor
	}
}

// Total returns the weight of the stream.
func (s *Summary) Total() float64 { return s.total }

// Keys calls f for every key whose weight is certainly at least weight, in no order. The name is
// valid only during the call.
func (s *Summary) Keys(weight float64, f func(k Key)) {
	for i := range s.entries {
		e := &s.entries[i]
		if e.count-e.err >= weight {
			name := s.names[i*KeyShown:]
			f(Key{Token: e.token, DB: e.db, Name: name[:min(int(e.size), KeyShown)], Size: int(e.size), Count: e.count, Err: e.err})
		}
	}
}
