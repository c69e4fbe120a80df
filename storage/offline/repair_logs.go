package offline

import (
	"cmp"
	"errors"

	"kvstore/storage"
	"kvstore/storage/internal/wal"
	"kvstore/storage/plural"
)

const (
	// maxFiller limits the number of lost operations that are replaced by filler. It is more than
	// four full memtables hold, even with the smallest records.
	maxFiller = 1 << 26
	// fillerBatch is the number of filler operations in one record.
	fillerBatch = 1 << 16
)

var errTooManyMissing = errors.New("too many operations are missing")

// logs rewrites the logs that are damaged, or that do not continue the previous one.
func (r *repair) logs(lenient bool) error {
	s := logScan{dir: r.directory, last: r.state.Flushed, lenient: lenient, streams: wal.NewStreams(r.state.Applied)}
	if err := s.run(r.state.Log); err != nil {
		return err
	}
	last, lost, cut, isDamaged := r.state.Flushed, uint64(0), false, false
	var streams *wal.Streams // after the logs so far, once one of them is rewritten
	for _, l := range s.states {
		mayNotFit := l.usesStreams && (lenient || streams != nil)
		for _, d := range l.damage {
			isDamaged = true
			r.report("%s %s", storage.LogName(l.number), describe(d))
		}
		there, err := r.exists(storage.LogName(l.number))
		switch {
		case err != nil:
			return err
		case cut && there:
			r.report("%s: dropped (%s, %d bytes), because too many operations before it are missing", storage.LogName(l.number), plural.Of(int(l.ops), "operation"), l.size)
			if err := r.quarantine(storage.LogName(l.number)); err != nil {
				return err
			}
			continue
		case !there:
			r.changed = true
			lost = max(lost, last)
			continue
		case len(l.damage) == 0 && !mayNotFit && (l.ops == 0 || l.first == last+1): // recovery ignores a torn tail
			last = max(last, l.last)
			continue
		}
		// A rewritten log looks whole. So the manifest tells of the repair first, in case of a crash.
		if err := r.saveState(); err != nil {
			return err
		}
		streams = cmp.Or(streams, l.streams)
		w := logRewriter{repair: r, last: last, read: wal.Bases{}, written: wal.Bases{}}
		w.streams = streamRewriter{read: wal.NewStreams(nil), written: streams}
		if err := w.log(l.number); err != nil {
			return err
		}
		r.changed = true
		if len(l.damage) > 0 || w.filled > 0 {
			lost = max(lost, w.lostUpTo, w.last)
			r.report("%s: kept %s, dropped %d damaged bytes, lost %s; the original file is in %s",
				storage.LogName(l.number), plural.Of(int(w.kept), "operation"), w.dropped, lostOps(w.filled), r.name(storage.QuarantineName))
		}
		if w.streams.cut > 0 {
			r.report("%s: dropped the unapplied entries before the damage (%d), because a lost operation may have cut them",
				storage.LogName(l.number), w.streams.cut)
		}
		last, cut = w.last, w.cut
	}
	if r.changed {
		r.state.Log = 0
	}
	if isDamaged && last == 0 { // nothing is left, but a mark needs a number that later operations exceed
		r.state.Flushed, lost = 1, 1
	}
	if lost > 0 {
		r.markAllLost(lost)
	}
	return nil
}

func lostOps(n uint64) string {
	if n == 0 {
		return "an unknown number of operations at the end"
	}
	return plural.Of(int(n), "operation")
}

// logRewriter writes the intact records of a log to a new file.
type logRewriter struct {
	*repair
	out *wal.Writer
	// last is the last operation written, or in the tables.
	last uint64
	// kept counts the operations kept, filled the filler operations, and dropped the bytes dropped.
	// lostUpTo is the last operation that filler replaced.
	kept, filled, lostUpTo uint64
	dropped                int64
	// cut reports that the rest of the log was dropped.
	cut bool
	// read has the bases of the patches since the last damage, and written those that the new log has.
	read, written wal.Bases
	next          uint64 // the operation that continues the last record read
	streams       streamRewriter
}

func (w *logRewriter) log(number uint64) error {
	base := storage.LogName(number)
	temporary := base + ".tmp"
	out, err := wal.Create(w.fs, w.name(temporary), number, 0)
	if err != nil {
		return err
	}
	w.out = out
	err = wal.Salvage(w.fs, w.name(base), number, w.piece)
	if errors.Is(err, errTooManyMissing) {
		w.cut, err = true, nil
	}
	if err == nil {
		err = out.Sync()
	}
	if closed := out.Close(); err == nil {
		err = closed
	}
	if err == nil {
		err = w.quarantine(base)
	}
	if err == nil {
		err = w.fs.Rename(w.name(temporary), w.name(base))
	}
	if err == nil {
		err = w.fs.SyncDir(w.path)
	}
	return err
}

// piece writes the operations of an intact record that the tables do not have. It writes filler for
// missing operations first, and for those whose bases or entries are missing.
func (w *logRewriter) piece(p *wal.Piece) error {
	r := &p.Record
	n, whole := uint64(0), false
	if p.Damage == nil {
		n, whole = countOps(r.Payload)
	}
	if !whole || n == 0 || r.Format != wal.FormatOps {
		w.dropped += p.Length
		return nil
	}
	if r.First != w.next { // the gap may have changed any base
		clear(w.read)
		w.streams.forget()
	}
	w.next = r.First + n
	if r.First > w.last+1 {
		if err := w.fill(r.First - 1); err != nil {
			w.dropped += p.Length
			return err
		}
	}
	record, first := wal.Begin(nil), w.last+1
	for seq, ops := r.First, r.Payload; len(ops) > 0; seq++ {
		op, rest, _ := wal.NextOp(ops)
		value, err := w.read.Apply(op)
		if w.streams.note(op); seq < first {
			ops = rest
			continue
		}
		switch op, fits := w.streams.rewrite(op); {
		case err != nil, !fits:
			record = wal.AppendOp(record, wal.OpDelete, fillerKey(), nil)
			w.filled, w.lostUpTo = w.filled+1, seq
		case op.IsPatch():
			record = w.appendPatch(record, op, value)
			w.kept++
		default:
			record = op.Append(record)
			_, _ = w.written.Apply(op) // only patches fail
			w.kept++
		}
		ops = rest
	}
	if w.next <= first {
		return nil
	}
	w.last = w.next - 1
	return w.out.Write(record, wal.FormatOps, first, min(r.Durable, first-1))
}

// appendPatch appends the value of a patch, as a patch of the base that the new log has.
func (w *logRewriter) appendPatch(record []byte, op wal.Op, value []byte) []byte {
	patch := wal.AppendPatch(nil, w.written[string(op.Key)], value)
	if w.written[string(op.Key)] = value; op.Delta == 0 {
		return wal.AppendOp(record, wal.OpPatch, op.Key, patch)
	}
	return wal.AppendSumOp(record, wal.OpPatch, op.Key, patch, op.Delta)
}

// fill writes filler operations, which change no key, up to a sequence number.
func (w *logRewriter) fill(upTo uint64) error {
	if upTo-w.last > maxFiller {
		return errTooManyMissing
	}
	w.filled += upTo - w.last
	w.lostUpTo = upTo
	for w.last < upTo {
		record := wal.Begin(nil)
		first := w.last + 1
		for n := 0; w.last < upTo && n < fillerBatch; n++ {
			record = w.streams.appendFiller(record)
			w.last++
		}
		if err := w.out.Write(record, wal.FormatOps, first, first-1); err != nil {
			return err
		}
	}
	return nil
}
