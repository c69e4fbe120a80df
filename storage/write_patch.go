package storage

import (
	"errors"
	"fmt"

	"kvstore/storage/entry"
	"kvstore/storage/memtable"
	"kvstore/storage/sum"
	"kvstore/storage/wal"
)

// Some records are written again and again with small changes, as the pages of a tree are. The log gets only
// the changed bytes of such a record, and the memtable overwrites it in place. So it fills a memtable once.
//
//   - The first patch of a key in a log is whole, and later ones refer only to that log.
//   - A version is overwritten only if it is newer than every snapshot and iterator.
//   - A point read that finds its version overwritten begins again. The writer is about to publish it.
const (
	// minPatched is the size below which a patch would save too little.
	minPatched = 96
	// maxPatchedBatch bounds a batch with patches, and so the time for which a point read begins again.
	maxPatchedBatch = 1 << 20
)

// errOverwritten ends a read whose version of the key is gone.
var errOverwritten = errors.New("the record has been overwritten")

// patcher is the state for patches. DB.mu guards it.
type patcher struct {
	wanted func(key, value []byte) bool // nil: no record is patched
	pinned uint64                       // the last number at which a snapshot or an iterator has begun
	buf    []byte
	// replayed says that the log that is being replayed has had a patch.
	replayed bool
}

// PatchIf selects the records that the engine logs as patches. wanted must be quick, and not call the engine.
// Releases before 0.2.0 cannot read such a log.
func (d *DB) PatchIf(wanted func(key, value []byte) bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.patcher.wanted = wanted
}

// takes reports whether a value is written as a patch.
func (p *patcher) takes(key, value []byte) bool {
	return len(value) >= minPatched && len(value) <= wal.MaxPatched && p.wanted != nil && p.wanted(key, value)
}

// patch logs and inserts a value. The caller holds mu.
func (d *DB) patch(key, value []byte, delta, seq uint64) {
	p, m, before := &d.patcher, d.active, len(d.pending.record)
	slot, base := m.table.Slot(key)
	if p.buf = wal.AppendPatch(p.buf[:0], base, value); delta == 0 {
		d.pending.record = wal.AppendOp(d.pending.record, wal.OpPatch, key, p.buf)
	} else {
		d.pending.record = wal.AppendSumOp(d.pending.record, wal.OpPatch, key, p.buf, delta)
		m.sums.add(leafOf(key), delta)
	}
	m.table.Edit(slot, key, seq, p.pinned, value, len(d.pending.record)-before)
}

// applyPatching logs and inserts the operations of a batch, and returns the last sequence number. The caller
// holds mu.
func (d *DB) applyPatching(ops []byte) (seq uint64, err error) {
	seq, plain := d.seq, ops // plain begins with the operations that are not applied yet
	flush := func(upTo []byte) {
		if run := plain[:len(plain)-len(upTo)]; len(run) > 0 && err == nil {
			d.pending.record = append(d.pending.record, run...)
			seq, err = d.applyOps(d.active, seq, run)
		}
	}
	for len(ops) > 0 {
		op, rest, _ := wal.NextOp(ops) // Batch.add has encoded them
		if op.IsSet() && d.patcher.takes(op.Key, op.Value) {
			flush(ops)
			seq, plain = seq+1, rest
			d.patch(op.Key, op.Value, op.Delta, seq)
		}
		ops = rest
	}
	flush(nil)
	return seq, err
}

// replayPatch inserts the result of a patch that a log has.
func (d *DB) replayPatch(m *memoryTable, op wal.Op, seq uint64) (err error) {
	p := &d.patcher
	slot, base := m.table.Slot(op.Key)
	if p.buf, err = wal.ApplyPatch(p.buf, base, op.Value); err != nil {
		return fmt.Errorf("operation %d: %w", seq, err)
	}
	if op.Delta != 0 {
		leaf, ok := sum.Leaf(op.Key)
		if !ok {
			return fmt.Errorf("operation %d changes the sum of a key that has no leaf", seq)
		}
		m.sums.add(leaf, op.Delta)
	}
	p.replayed = true
	m.table.Edit(slot, op.Key, seq, 0, p.buf, 0)
	return nil
}

// memoryRecord returns a result of a memtable's Get, with its value appended to dst.
func memoryRecord(dst, value []byte, kind entry.Kind, seq uint64) (record, error) {
	if kind != memtable.KindEdited {
		return record{append(dst, value...), kind, seq}, nil
	}
	value, ok := memtable.AppendEdited(dst, value, seq)
	if !ok {
		return record{value: dst}, errOverwritten
	}
	return record{value, kindSet, seq}, nil
}
