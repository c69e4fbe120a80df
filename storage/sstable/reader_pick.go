package sstable

import "kvstore/storage/internal/values"

// Picker reads single records of many tables without the cache, for work that needs each of them once. It holds one
// block. The zero Picker is ready for use, and must not be used concurrently.
type Picker struct {
	scan scan
	at   handle // of scan.data
}

// Get returns the value with this key and sequence number, if a block has it. It is valid until the next call.
func (p *Picker) Get(r *Reader, b values.Block, key []byte, seq uint64) (value []byte, found bool, err error) {
	h, s := handle{b.Offset, b.Length}, &p.scan
	if !h.within(r.size - footerSize) {
		return nil, false, r.damage(0, "a reference points outside the file")
	}
	if s.r != r || p.at != h {
		s.r, s.window, s.noReadAhead, p.at = r, s.window[:0], true, handle{}
		if _, err := s.block(h, &s.data); err != nil {
			return nil, false, err
		}
		p.at = h
	}
	v, where, err := r.searchData(s.data, h, key, seq)
	return v.value, where == inBlock && v.seq == seq, err
}
