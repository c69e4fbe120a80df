package storage

import "kvstore/storage/values"

// shortScan is the number of long values that an iterator reads before it counts as a scan. Many read a single key.
const shortScan = 4

// preload reads ahead for a scan that has come to a Ref; see values.Block.Window. Data that fits into the memory is
// left to the system.
func (s *readState) preload(ref values.Ref, key []byte) {
	t, memory := s.version.values.of(ref.Origin), s.db.options.Memory
	if t == nil || memory == 0 || s.version.size <= memory {
		return
	}
	block, ok := ref.Block, true
	if t.Number != ref.Origin {
		block, ok = t.reader.BlockOf(key)
	}
	if ok {
		t.reader.Preload(block.Window(len(s.version.values), memory))
	}
}
