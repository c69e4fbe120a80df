package sstable

import (
	"slices"

	"kvstore/storage/internal/cache"
	"kvstore/storage/vfs"
)

// admitEvery says how many blocks TryGet reads from the page cache for each one that it adds to a full
// block cache. Adding a block writes to cold memory and evicts another one, which is wasted on a block
// that is read once. A block that is read often is soon among those added.
const admitEvery = 8

// transient is the memory of a block that serves one lookup. It stays in the processor's cache.
type transient struct {
	sealed, plain []byte
}

// heldData is a data block in the cache, or in transient memory.
type heldData struct {
	data      []byte
	cached    cache.Handle
	transient *transient
}

// dataBlock is block for a lookup, which ends with releaseData.
func (r *Reader) dataBlock(h handle, cachedOnly bool) (b heldData, err error) {
	c := r.options.Cache
	if !cachedOnly || c == nil || h.length > maxResident {
		b.cached, err = r.reservedBlock(h, cachedOnly, reserveForLookup)
	} else if held, ok := c.Get(r.options.FileNum, h.offset); ok {
		b.cached = held
	} else if !c.Admits(r.options.FileNum, h.offset, admitEvery) {
		return r.readTransient(h)
	} else if held, err = r.readBlock(h, c, true, reserveForLookup); err == nil {
		b.cached = c.Publish(held)
	}
	b.data = b.cached.Data()
	return b, err
}

func (r *Reader) releaseData(b *heldData) {
	if b.cached.Release(); b.transient != nil {
		r.decoder.transients.Put(b.transient)
	}
}

// readTransient reads a block from the page cache. The caller releases it, after an error too.
func (r *Reader) readTransient(h handle) (b heldData, err error) {
	t, _ := r.decoder.transients.Get().(*transient)
	if t == nil {
		t = new(transient)
	}
	b.transient, t.sealed = t, slices.Grow(t.sealed[:0], maxResident)[:h.length]
	if !vfs.ReadResident(r.file, t.sealed, int64(h.offset)) {
		return b, errNotReady
	}
	stored, kind, length, err := unseal(h.offset, t.sealed)
	switch {
	case err != nil:
		return b, r.damage(h.offset, err.Error())
	case length > maxResident:
		return b, errNotReady
	case kind == compressNone:
		b.data = stored
		return b, nil
	}
	t.plain = slices.Grow(t.plain[:0], maxResident)[:length]
	b.data = t.plain
	return b, r.decode(h, t.plain, stored, kind)
}
