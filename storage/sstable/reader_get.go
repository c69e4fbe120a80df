package sstable

import (
	"bytes"
	"errors"

	"kvstore/storage/internal/entry"
	"kvstore/storage/internal/values"
	"kvstore/storage/pieces"
	"kvstore/storage/recycle"
)

// errNotReady is the internal error of a read that must not wait for the disk and needs a block
// that is not in memory. The package does not return it to callers.
var errNotReady = errors.New("a block is not in memory")

// Get returns the newest record of key whose sequence number is at most seq. It appends the value
// to dst.
func (r *Reader) Get(dst, key []byte, seq uint64) (value []byte, kind entry.Kind, entrySeq uint64, found bool, err error) {
	return r.get(dst, key, seq, false)
}

// TryGet is Get without waiting for the disk. ready is false if it needs a block that is neither in
// the block cache nor, as far as the system can tell, in the page cache.
func (r *Reader) TryGet(dst, key []byte, seq uint64) (value []byte, kind entry.Kind, entrySeq uint64, found, ready bool, err error) {
	value, kind, entrySeq, found, err = r.get(dst, key, seq, true)
	if err == errNotReady {
		return dst, 0, 0, false, false, nil
	}
	return value, kind, entrySeq, found, true, err
}

// GetIn is Get for a record whose block is known, so it reads no index. Unless wait is set, it is like TryGet.
func (r *Reader) GetIn(b values.Block, dst, key []byte, seq uint64, wait bool) (value []byte, entrySeq uint64, found, ready bool, err error) {
	data := handle{b.Offset, b.Length}
	if !data.within(r.size - footerSize) {
		return dst, 0, false, true, r.damage(0, "a reference points outside the file")
	}
	value, v, where, err := r.copyFrom(data, dst, key, seq, !wait)
	if err == errNotReady {
		return dst, 0, false, false, nil
	}
	return value, v.seq, where == inBlock, true, err
}

// locate returns the partition and the data block that hold the key if the table has it, or the zero handle.
// more is as for searchIndex.
func (r *Reader) locate(key []byte, cachedOnly bool) (in *part, data handle, more bool, err error) {
	at, sure := r.bounds.find(Prefix(key))
	if at < 0 {
		return nil, data, false, nil
	}
	if !sure {
		var ok bool
		if at, ok = r.top.search(key, entry.MaxSeq); !ok {
			return nil, data, false, r.damage(r.footer.top.offset, "a row of the top index cannot be read")
		}
		if at == r.top.n {
			return nil, data, false, nil
		}
	}
	in = &r.parts[at]
	if p := in.pinned.Load(); p == nil {
		data, more, err = r.searchUnpinned(in, key, cachedOnly)
	} else if p.mayHave(keyHash(key)) {
		data, more, err = r.searchIndex(&p.index, in.at, key)
	}
	return in, data, more, err
}

func (r *Reader) get(dst, key []byte, seq uint64, cachedOnly bool) ([]byte, entry.Kind, uint64, bool, error) {
	_, data, more, err := r.locate(key, cachedOnly)
	if err != nil || data.length == 0 {
		return dst, 0, 0, false, err
	}
	dst, v, where, err := r.copyFrom(data, dst, key, seq, cachedOnly)
	if where == afterBlock && more {
		return r.getAcrossBlocks(dst, key, seq, cachedOnly)
	}
	return dst, v.kind, v.seq, where == inBlock, err
}

// copyFrom is searchData that reads the block, and appends the value to dst. The row's bytes are no longer valid.
func (r *Reader) copyFrom(data handle, dst, key []byte, seq uint64, cachedOnly bool) (_ []byte, v rowView, where int, _ error) {
	held, err := r.dataBlock(data, cachedOnly)
	if err == nil {
		v, where, err = r.searchData(held.data, data, key, seq)
	}
	if where == inBlock {
		dst = recycle.Append(dst, v.value)
	}
	r.releaseData(&held)
	return dst, v, where, err
}

// searchIndex returns the handle of the data block that holds the key if the table has it, or the zero
// handle. more reports that the key equals the block's separator, so that its versions may continue in the
// next block.
func (r *Reader) searchIndex(index *block, at handle, key []byte) (h handle, more bool, err error) {
	i, ok := index.search(key, entry.MaxSeq)
	// The key is at most the partition's last separator, because the top index has the same one.
	if !ok || i == index.n {
		return h, false, r.damage(at.offset, "the index contradicts the top index")
	}
	v, ok := index.row(i)
	if !ok {
		return h, false, r.damage(at.offset, "a row of the index cannot be read")
	}
	if more = index.isKey(&v, key); !more && v.seq == soleKey {
		return h, false, nil
	}
	if h, ok = parseHandle(v.value, r.size-footerSize); !ok {
		return h, false, r.damage(at.offset, "a row of the index points outside the file")
	}
	return h, more, nil
}

// The results of searchData.
const (
	absent     = iota // the table does not have the key
	inBlock           // the key is in this block
	afterBlock        // the key may be in the next block
)

// searchData finds the newest record of key whose sequence number is at most seq, in the contents
// of the data block at h.
func (r *Reader) searchData(contents []byte, h handle, key []byte, seq uint64) (v rowView, where int, err error) {
	b, ok := parseBlock(contents)
	if !ok {
		return v, absent, r.damage(h.offset, "a block cannot be read")
	}
	i, ok := b.search(key, seq)
	if !ok {
		return v, absent, r.damage(h.offset, "a row cannot be read")
	}
	if i == b.n {
		return v, afterBlock, nil
	}
	if v, ok = b.row(i); !ok {
		return v, absent, r.damage(h.offset, "a row cannot be read")
	}
	if !b.isKey(&v, key) {
		return rowView{}, absent, nil
	}
	return v, inBlock, nil
}

// getAcrossBlocks is get for a key whose versions continue in the next block.
func (r *Reader) getAcrossBlocks(dst, key []byte, seq uint64, cachedOnly bool) ([]byte, entry.Kind, uint64, bool, error) {
	i := r.newIter()
	i.cachedOnly = cachedOnly
	defer i.Close()
	for ok := i.SeekGE(key); ok && bytes.Equal(i.Key(), key); ok = i.Next() {
		if i.Seq() <= seq {
			return pieces.Append(dst, i.Value()), i.Kind(), i.Seq(), true, nil
		}
	}
	return dst, 0, 0, false, i.err
}
