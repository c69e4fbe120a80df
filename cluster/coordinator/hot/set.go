package hot

import "kvstore/cluster/ring"

// set is an immutable set of tokens; nil is the empty set.
type set struct {
	n     int
	slots []ring.Token // hash table with open addressing; 0 is empty, so token 0 is never hot
}

func newSet(tokens []ring.Token) *set {
	if len(tokens) == 0 {
		return nil
	}
	size := 8
	for size < 4*len(tokens) {
		size *= 2
	}
	s := &set{slots: make([]ring.Token, size)}
	for _, token := range tokens {
		if token == 0 || s.has(token) {
			continue
		}
		at := int(token) & (size - 1)
		for s.slots[at] != 0 {
			at = (at + 1) & (size - 1)
		}
		s.slots[at] = token
		s.n++
	}
	return s
}

func (s *set) has(token ring.Token) bool {
	if s == nil {
		return false
	}
	mask := len(s.slots) - 1
	for at := int(token) & mask; s.slots[at] != 0; at = (at + 1) & mask {
		if s.slots[at] == token {
			return true
		}
	}
	return false
}

// is reports whether the set contains exactly the given tokens, which must be distinct.
func (s *set) is(tokens []ring.Token) bool {
	if s.len() != len(tokens) {
		return false
	}
	for _, token := range tokens {
		if !s.has(token) {
			return false
		}
	}
	return true
}

func (s *set) len() int {
	if s == nil {
		return 0
	}
	return s.n
}
