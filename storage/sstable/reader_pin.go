package sstable

import (
	"sync/atomic"

	"kvstore/storage/internal/cache"
	"kvstore/storage/vfs"
)

// part is the reader's state of one partition.
type part struct {
	at handle
	// headsLength is that of the head block before it, or 0. tags are those of all its records.
	headsLength, tags uint32
	// pinned is set when the partition is pinned, and stays until Close.
	pinned atomic.Pointer[pinned]
}

// pinned is a partition that stays in the cache's memory in parsed form. A read that its filter
// ends takes no lock and writes no shared memory.
type pinned struct {
	partition
	held cache.Handle
}

// searchUnpinned searches for key in a partition that is not pinned, and then tries to pin it.
func (r *Reader) searchUnpinned(part *part, key []byte, cachedOnly bool) (h handle, more bool, err error) {
	held, err := r.block(part.at, cachedOnly)
	if err != nil {
		return h, false, err
	}
	p, ok := parsePartition(held.Data())
	if !ok {
		held.Release()
		return h, false, r.damage(part.at.offset, "a partition cannot be read")
	}
	if p.mayHave(keyHash(key)) {
		h, more, err = r.searchIndex(&p.index, part.at, key)
	}
	if !r.pin(part, &p, held) {
		held.Release()
	}
	return h, more, err
}

// pin pins a partition if the cache has space for it. If it returns false, the caller must still
// release held.
func (r *Reader) pin(part *part, p *partition, held cache.Handle) bool {
	c := r.options.Cache
	if r.info.IsValues {
		return false // it has no filter, and its many small blocks would leave no gap for those that have one
	}
	if c == nil || part.pinned.Load() != nil || !c.Pin(&held, r.options.Hot) {
		return false
	}
	if !part.pinned.CompareAndSwap(nil, &pinned{*p, held}) {
		c.Unpin(&held) // another reader was first
	}
	return true
}

// Warm reads and pins the partitions until the cache has no space for more. The first reads of a
// new table then need no disk access to find that a key is absent.
func (r *Reader) Warm() error {
	for i := range r.parts {
		part := &r.parts[i]
		held, err := r.block(part.at, false)
		if err != nil {
			return err
		}
		p, ok := parsePartition(held.Data())
		if !ok {
			held.Release()
			return r.damage(part.at.offset, "a partition cannot be read")
		}
		if !r.pin(part, &p, held) {
			held.Release()
			break
		}
	}
	return nil
}

// Uncache drops the table from the page cache of the system. The block cache keeps its blocks.
func (r *Reader) Uncache() { vfs.Uncache(r.file) }

// unpin unpins all partitions.
func (r *Reader) unpin() {
	for i := range r.parts {
		if p := r.parts[i].pinned.Swap(nil); p != nil {
			r.options.Cache.Unpin(&p.held)
		}
	}
}
