package vm

import (
	"iter"
	"unsafe"
)

// All returns the pairs of t in the order of Next.
func (t *Table) All(s *State) iter.Seq2[Value, Value] {
	return func(yield func(key, v Value) bool) {
		for key, v, i := t.from(s, 0); !key.IsNil() && yield(key, v); {
			key, v, i = t.from(s, i)
		}
	}
}

// Next returns the pair after key, or the first one if key is nil. At the end it returns nil.
func (t *Table) Next(s *State, key Value) (next, v Value) {
	i := 0
	if t.item(key) != nil {
		i = int(key.num)
	} else if n := t.find(s, key); n != nil {
		offset := uintptr(unsafe.Pointer(n)) - uintptr(unsafe.Pointer(&t.nodes[0]))
		i = len(t.array) + int(offset)/nodeSize + 1
	} else if !key.IsNil() {
		s.failAt(nil, "invalid key to 'next'")
	}
	next, v, _ = t.from(s, i)
	return next, v
}

// from returns the first pair at or after position i, and the position after it. Positions count
// the array first, then the nodes.
func (t *Table) from(s *State, i int) (key, v Value, after int) {
	for ; i < len(t.array); i++ {
		if s.Spend(1); !t.array[i].IsNil() {
			return Int(i + 1), t.array[i], i + 1
		}
	}
	for ; i < len(t.array)+len(t.nodes); i++ {
		s.Spend(1)
		if n := &t.nodes[i-len(t.array)]; !n.value.IsNil() {
			return n.key, n.value, i + 1
		}
	}
	return Value{}, Value{}, i
}
