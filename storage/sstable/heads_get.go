package sstable

import "kvstore/storage/internal/entry"

// HeadResult is the outcome of a lookup of a head.
type HeadResult uint8

// The outcomes.
const (
	HeadUnknown HeadResult = iota // only the record can tell
	HeadWaits                     // a block is not in memory
	HeadAbsent                    // the key has no record
	HeadFound
)

// GetHead is Get for the head of a record, or for its reference, which has the head. It reads a data block only in a
// table with references. It reports no errors: Get finds those that matter.
func (r *Reader) GetHead(dst, key []byte, seq uint64, wait bool) (head []byte, kind entry.Kind, entrySeq uint64, _ HeadResult) {
	failed := func(err error) ([]byte, entry.Kind, uint64, HeadResult) {
		if err == errNotReady {
			return dst, 0, 0, HeadWaits
		}
		return dst, 0, 0, HeadUnknown
	}
	in, data, more, err := r.locate(key, !wait)
	switch {
	case err == nil && data.length == 0:
		return dst, 0, 0, HeadAbsent
	case err != nil || in.headsLength == 0 && r.info.Referenced == 0:
		return failed(err)
	case in.headsLength > 0:
		data = in.heads()
	}
	held, err := r.dataBlock(data, !wait)
	defer r.releaseData(&held)
	if err != nil {
		return failed(err)
	}
	switch v, where, err := r.searchData(held.data, data, key, seq); {
	case err != nil, where == afterBlock && more:
		return failed(err)
	case where == inBlock && v.kind == entry.KindSet && in.headsLength == 0:
		return failed(nil)
	case where == inBlock:
		return append(dst, v.value...), v.kind, v.seq, HeadFound
	}
	return dst, 0, 0, HeadAbsent
}

// HeadBytes returns the size of all head blocks.
func (r *Reader) HeadBytes() int64 { return r.headBytes }
