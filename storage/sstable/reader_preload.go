package sstable

import (
	"kvstore/storage/values"
	"kvstore/storage/vfs"
)

// BlockOf returns the data block that may have a key. It reports no errors, because a read of the key meets them too.
func (r *Reader) BlockOf(key []byte) (_ values.Block, ok bool) {
	_, data, _, err := r.locate(key, false)
	return values.Block{Offset: data.offset, Length: data.length}, err == nil && data.length > 0
}

// Preload asks the system to read a part of the table into its page cache.
func (r *Reader) Preload(offset, length int64) { vfs.Preload(r.file, offset, length) }
