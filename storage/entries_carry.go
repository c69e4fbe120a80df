package storage

import (
	"fmt"
	"slices"

	"kvstore/storage/internal/wal"
	"kvstore/storage/invariant"
)

// The flush of a memtable removes its log, which may have the only copy of unapplied entries. So after a rotation the
// engine carries them: it logs them all again, in one record, with new sequence numbers.
//
//   - A carry precedes the first use of a stream in each log. So a replay that begins with any log finds the
//     entries to which the log refers.
//   - A memtable is flushed only when a carry after it is durable. The flusher makes the carry if no batch has.
//   - A memtable has more room by the size of the unapplied entries. So a full memtable has taken more bytes
//     than its carry, and the work stays linear however many entries wait.
//
// The rotation itself carries nothing. A staged write must be the first record of its log. And on a full disk,
// deletions need not wait for the space of a carry.

// room returns the number of bytes at which the active memtable is full. The caller holds mu.
func (d *DB) room() int64 { return d.options.MemtableSize + d.streams.Bytes() }

// used returns the bytes that count against the room: the records of the active memtable, or what a rotation would
// free of the entries in its log. These do not add up, because most of the records are those entries. The caller
// holds mu.
func (d *DB) used() int64 { return max(d.active.table.Bytes(), d.active.entryBytes-d.streams.Bytes()) }

// noteStreams records the streams at the end of a memtable's log. The caller holds mu, or recovery is running.
func (d *DB) noteStreams(m *memoryTable) {
	m.applied = d.streams.Applied()
	if d.streams.Bytes() > 0 {
		d.uncarried = append(d.uncarried, m)
	}
}

// carry logs the unapplied entries again, unless that has happened since the last rotation. The caller holds mu.
func (d *DB) carry() {
	if len(d.uncarried) == 0 {
		return
	}
	invariant.Check(d.streams.Bytes() > 0, "storage: a stream has changed before its carry")
	d.sealPending() // the carry may need nearly all of a record
	var ops uint64
	d.pending.record, ops = d.streams.AppendCarry(d.pending.record)
	d.active.entryBytes += d.streams.Bytes()
	d.publishWrites(d.seq + ops)
	d.sealPending()
	for _, m := range d.uncarried {
		m.carriedAt = d.seq
	}
	d.uncarried = nil
}

// carrySize returns the space that a flush needs for a carry that is still to be made.
func (d *DB) carrySize() int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.uncarried) == 0 {
		return 0
	}
	return d.streams.Bytes()
}

// awaitCarry returns when no unapplied entry needs the log of an immutable memtable, under every SyncPolicy.
func (d *DB) awaitCarry(m *memoryTable) error {
	d.mu.Lock()
	if slices.Contains(d.uncarried, m) {
		d.carry()
	}
	target := m.carriedAt
	d.mu.Unlock()
	if d.written.Load() < target {
		// On a full disk the syncer may not write, but the reclaimer has found space for this flush.
		d.log.mu.lock()
		err := d.writePending()
		if d.log.mu.unlock(); err != nil {
			return err
		}
	}
	return d.awaitDurable(target)
}

// carryReplayed makes the unapplied entries durable in the first log of this run, before the new manifest gives up
// the replayed logs. It returns the last sequence number.
func (d *DB) carryReplayed(r *replay, w *wal.Writer) (uint64, error) {
	if d.streams.Bytes() == 0 || len(r.held) > 0 { // held logs stay until their flush
		return r.last, nil
	}
	record, ops := d.streams.AppendCarry(wal.Begin(nil))
	d.log.open = append(d.log.open, w)
	// Until the manifest is current, a loss of power can still take the end of the replayed logs.
	err := w.Write(record, wal.FormatOps, r.last+1, r.durable)
	if err == nil {
		err = w.Sync()
	}
	if err != nil {
		return 0, fmt.Errorf("log the unapplied entries: %w", err)
	}
	return r.last + ops, nil
}
