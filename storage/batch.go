package storage

import (
	"bytes"
	"cmp"
	"fmt"

	"kvstore/storage/internal/wal"
	"kvstore/storage/pieces"
)

// Batch collects operations that Apply makes visible together. After a crash, recovery keeps all
// of them or none. The zero Batch is empty and ready for use. A Batch must not be used
// concurrently. It can be reused after Reset.
type Batch struct {
	// ops holds the operations in the encoding of the log.
	ops   []byte
	count int
	// ranges counts the range deletions in the batch. They need a new read state.
	ranges  int
	sums    int // operations that change a sum
	entries batchEntries
	err     error
	// patched is memory for Apply; see patcher.prepare.
	patched []patchedOp
	// Urgent allows the batch on a full disk, as long as the reserve lasts (Options.Reserve); see
	// DB.SetUrgent.
	Urgent bool
}

// NewBatch returns an empty batch, which may have the memory of one given to ReleaseBatch.
func (d *DB) NewBatch() *Batch {
	if b, ok := d.batches.Get().(*Batch); ok {
		return b
	}
	return new(Batch)
}

// maxKeptBatch bounds the memory of a batch that is kept for its next use.
const maxKeptBatch = 1 << 20

// ReleaseBatch takes a batch that its caller does not use any more.
func (d *DB) ReleaseBatch(b *Batch) {
	if cap(b.ops) <= maxKeptBatch {
		b.Reset()
		d.batches.Put(b)
	}
}

// Set adds an operation that sets key to value. Both are copied.
func (b *Batch) Set(key, value []byte) { b.add(wal.OpSet, key, value, 0) }

// Delete adds an operation that deletes key.
func (b *Batch) Delete(key []byte) { b.add(wal.OpDelete, key, nil, 0) }

// SetSum is Set for a user key, with the change of its leaf's sum.
func (b *Batch) SetSum(key, value []byte, delta uint64) { b.add(wal.OpSet, key, value, delta) }

// DeleteSum is Delete for a user key, with the change of its leaf's sum.
func (b *Batch) DeleteSum(key []byte, delta uint64) { b.add(wal.OpDelete, key, nil, delta) }

// DeleteRange adds an operation that deletes the keys from lo up to and excluding hi. An empty
// range adds nothing.
func (b *Batch) DeleteRange(lo, hi []byte) {
	if bytes.Compare(lo, hi) >= 0 {
		return
	}
	b.add(wal.OpDeleteRange, lo, hi, 0)
	b.ranges++
}

// Grow makes room for n more bytes of operations.
func (b *Batch) Grow(n int) { b.ops = pieces.Grow(b.ops, n) }

// Len returns the number of operations.
func (b *Batch) Len() int { return b.count }

// Size returns the encoded size of the operations in bytes.
func (b *Batch) Size() int { return len(b.ops) }

// Reset empties the batch but keeps its memory.
func (b *Batch) Reset() {
	clear(b.entries.payloads)
	*b = Batch{ops: b.ops[:0], patched: b.patched[:0], entries: batchEntries{payloads: b.entries.payloads[:0]}}
}

// add appends an operation. If the operation exceeds a limit, it is dropped and Apply returns the
// error.
func (b *Batch) add(kind wal.OpKind, key, value []byte, delta uint64) {
	if err := checkSize(key, value); err != nil {
		b.err = cmp.Or(b.err, err)
		return
	}
	if !b.fits(len(key) + len(value)) {
		return
	}
	if delta == 0 {
		b.ops = wal.AppendOp(b.ops, kind, key, value)
	} else {
		leafOf(key)
		b.sums++
		b.ops = wal.AppendSumOp(b.ops, kind, key, value, delta)
	}
	b.count++
}

// fits reports whether the batch takes another operation with size bytes. If not, Apply returns the error.
func (b *Batch) fits(size int) bool {
	if size > MaxBatchSize-wal.OpOverhead-b.weight() {
		b.err = cmp.Or(b.err, fmt.Errorf("batch of more than %d bytes: %w", MaxBatchSize, ErrTooLarge))
		return false
	}
	return true
}

// weight is Size with the values that lie in entries.
func (b *Batch) weight() int { return len(b.ops) + b.entries.referenced }

func checkSize(key, value []byte) error {
	if len(key) > MaxKeySize {
		return longKeyError(key)
	}
	if len(value) > MaxValueSize {
		return longValueError(len(value))
	}
	return nil
}
