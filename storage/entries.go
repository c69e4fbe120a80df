package storage

import (
	"cmp"
	"fmt"

	"kvstore/storage/internal/wal"
)

// A stream is a numbered sequence of entries that the caller must have on the disk before it applies them, such as
// its part of a replicated log. An entry goes only to the log, and no read of a key sees it. A later batch applies
// it: its sets name bytes of the payload instead of repeating them, so a value is logged once.
//
//	b.AppendEntry(stream, 7, term, payload)
//	lsn, err := db.Apply(b)                  // SyncTo(lsn) says when the disk has the entry
//	b.Reset()
//	b.SetFromEntry(key, EntrySpan{Stream: stream, Index: 7, Offset: 12, Length: 100}, delta)
//	b.MarkApplied(stream, 7)
//	lsn, err = db.Apply(b)
//
// These are operations of a batch like all others: they take effect in their order, together with the rest of the
// batch, and a crash keeps all of them or none. If one does not fit its stream, Apply does nothing and returns
// ErrStream. On a full disk they need Batch.Urgent. A batch with any of them is never staged (write_large.go), so
// other writers wait while it is copied.
//
// The engine keeps each unapplied entry in memory, and the caller bounds their size. The manifest has the
// applied indexes of the tables. So a checkpoint has the applied indexes of its content, and no entries.
// entries_carry.go brings the unapplied entries from one log to the next.
//
// Releases before 0.11.0 cannot open a directory that has had a stream.

// Entry is an entry of a stream: Index, Term and Payload. The engine interprets only the index.
type Entry = wal.Entry

// Stream has the index up to which a stream is Applied, and all its later Entries. A new stream is the zero value,
// so its first entry has index 1.
type Stream = wal.Stream

// EntrySpan names Length bytes from Offset on, in the payload of the entry Index of Stream.
type EntrySpan = wal.Span

// ErrStream reports that an operation of a batch does not fit the entries of its stream.
var ErrStream = wal.ErrStream

// MaxUnapplied bounds the bytes of the unapplied entries of all streams, which must fit into one record of the log.
// Apply refuses more with ErrTooLarge.
const MaxUnapplied = 3 << 29

// AppendEntry adds an operation that appends an entry to a stream. index must follow the stream's last one. The engine keeps
// the payload itself, so nobody may change it afterwards.
func (b *Batch) AppendEntry(stream uint16, index, term uint64, payload []byte) {
	b.addOnStream(wal.OpEntry, wal.Position{Stream: stream, Index: index, Term: term}, payload)
	b.entries.payloads = append(b.entries.payloads, payload)
	b.entries.appended += int64(len(payload)) + wal.EntryOverhead
}

// JoinEntries is AppendEntry for a payload that the log has already: it is that of all unapplied entries of the stream from, in
// their order. Those are dropped. So a long entry can be logged piece by piece before it has an index, between other writes.
func (b *Batch) JoinEntries(stream uint16, index, term uint64, from uint16, payload []byte) {
	b.addOnStream(wal.OpJoin, wal.Position{Stream: stream, Index: index, Term: term}, wal.Pieces{Stream: from, Length: len(payload)}.Append(nil))
	b.entries.payloads = append(b.entries.payloads, payload)
}

// CutEntries adds an operation that drops the entries after the index last. That index must be the applied one, or
// that of an unapplied entry.
func (b *Batch) CutEntries(stream uint16, last uint64) {
	b.addOnStream(wal.OpCut, wal.Position{Stream: stream, Index: last}, nil)
}

// RestartStream adds an operation that drops all entries of a stream, and gives it any applied index. The next
// entry has the index applied + 1.
func (b *Batch) RestartStream(stream uint16, applied uint64) {
	b.addOnStream(wal.OpRestart, wal.Position{Stream: stream, Index: applied}, nil)
}

// MarkApplied adds an operation that drops the entries up to index, and makes that the applied index. It must be
// the applied one already, or that of an unapplied entry. The sets from these entries must come first.
func (b *Batch) MarkApplied(stream uint16, index uint64) {
	b.addOnStream(wal.OpApplied, wal.Position{Stream: stream, Index: index}, nil)
}

// SetFromEntry is SetSum, or Set if delta is 0, with a value that lies in an unapplied entry of an earlier batch.
// The log gets only the span, also for a record that PatchIf selects.
func (b *Batch) SetFromEntry(key []byte, value EntrySpan, delta uint64) {
	switch {
	case value.Offset < 0 || value.Length < 0:
		b.err = cmp.Or(b.err, fmt.Errorf("%w: its span is negative", ErrStream))
	case value.Length > MaxValueSize:
		b.err = cmp.Or(b.err, longValueError(value.Length))
	case b.fits(value.Length):
		var span [wal.MaxNumbers]byte
		b.entries.ops++
		b.entries.referenced += value.Length
		b.add(wal.OpSetFrom, key, value.Append(span[:0]), delta)
	}
}

func (b *Batch) addOnStream(kind wal.OpKind, at wal.Position, payload []byte) {
	if b.fits(wal.MaxNumbers + len(payload)) {
		b.ops = wal.AppendStreamOp(b.ops, kind, at, payload)
		b.count++
		b.entries.ops++
	}
}

// batchEntries counts what a batch does with entries.
type batchEntries struct {
	ops int
	// referenced is the length of the values that lie in entries.
	referenced int
	// appended is the size of the new entries, as wal.Streams counts it.
	appended int64
	payloads [][]byte // of the new entries
}

// Streams returns each stream that an operation has named. After Open these are the entries that have survived,
// and the applied indexes that match the keys. The caller may keep the payloads, but must not change them.
func (d *DB) Streams() map[uint16]Stream {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.streams.All()
}

// admitEntries returns an error unless a batch fits the streams. Then it prepares the active log for the batch. The
// caller holds mu until the batch is applied.
func (d *DB) admitEntries(b *Batch) error {
	if d.streams.Bytes()+b.entries.appended > MaxUnapplied {
		return fmt.Errorf("unapplied entries of more than %d bytes: %w", MaxUnapplied, ErrTooLarge)
	}
	if err := d.streams.Check(b.ops); err != nil {
		return err
	}
	d.carry()
	d.admitted = b.entries.payloads
	return nil
}

// applyWithStreams does an operation on a stream, which m's log has. For a set from an entry it returns the ordinary
// set instead. The caller holds mu, or recovery is running.
func (d *DB) applyWithStreams(m *memoryTable, op wal.Op) (wal.Op, error) {
	if op.IsSetFrom() {
		return d.streams.Resolve(op)
	}
	m.entryBytes += int64(len(op.Value)) + wal.EntryOverhead
	if !op.Kind.AppendsEntry() || len(d.admitted) == 0 {
		return op, d.streams.Apply(op)
	}
	payload := d.admitted[0]
	d.admitted = d.admitted[1:]
	return op, d.streams.Adopt(op, payload)
}
