package storage

import (
	"context"

	"kvstore/storage/internal/entry"
	"kvstore/storage/internal/wal"
)

func (d *DB) Checkpoint(ctx context.Context, dir string) error {
	return d.CheckpointThen(ctx, dir, func() {})
}

func (d *DB) Peek(dst, key []byte) (first []byte, length int) { return d.PeekAt(dst, key, 0, 0) }

// SetSum is Set for a user key, with the change of its leaf's sum.
func (d *DB) SetSum(key, value []byte, delta uint64) (LSN, error) {
	return d.write(wal.OpSet, entry.KindSet, key, value, delta, nil)
}

// Valid reports whether the iterator is at a key.
func (i *Iter) Valid() bool { return i.position != unpositioned }
