package offline

import (
	"kvstore/storage/internal/wal"
)

// streamRewriter turns the intact operations on streams into operations that a replay accepts.
//
// The lost operations may have cut any entry, and appended another one with its index. So no entry outlasts a gap:
// the new log drops them all, until a carry brings them back.
type streamRewriter struct {
	// read has the entries since the last gap, even if those before them are lost. written has the streams that a
	// replay of the new logs finds.
	read, written *wal.Streams
	// cut counts the intact entries that gaps have dropped.
	cut int
}

// forget notes a gap in what is read.
func (s *streamRewriter) forget() { s.read = wal.NewStreams(nil) }

// appendFiller appends an operation in the place of a missing one.
func (s *streamRewriter) appendFiller(record []byte) []byte {
	if s.written.Bytes() == 0 {
		return wal.AppendOp(record, wal.OpDelete, fillerKey(), nil)
	}
	for _, stream := range s.written.All() {
		s.cut += len(stream.Entries)
	}
	_ = s.written.Apply(wal.Op{Kind: wal.OpCutAll}) // it fits any stream
	return wal.AppendOp(record, wal.OpCutAll, nil, nil)
}

// note takes each operation that is read, also one that the tables have already.
func (s *streamRewriter) note(op wal.Op) {
	if !op.IsOnStream() || s.read.Apply(op) == nil {
		return
	}
	switch at, ok := op.Position(); {
	case ok && op.Kind.AppendsEntry():
		if restart(s.read, at.Stream, at.Index-1); s.read.Apply(op) != nil { // its pieces are lost
			restart(s.read, at.Stream, at.Index)
		}
	case ok && op.Kind == wal.OpCut:
		restart(s.read, at.Stream, at.Index)
	}
}

// rewrite returns what the new log gets for an operation. ok is false if the operation is lost. All but those that
// use streams stay as they are.
func (s *streamRewriter) rewrite(op wal.Op) (_ wal.Op, ok bool) {
	switch {
	case op.IsSetFrom():
		if _, err := s.written.Resolve(op); err == nil {
			return op, true
		}
		set, err := s.read.Resolve(op) // the payload may be intact, although the new log cannot have its entry
		return set, err == nil
	case !op.IsOnStream(), s.written.Apply(op) == nil:
		return op, true
	}
	// The keys have the surviving effects of lost entries, so the applied index must not stay behind.
	if at, ok := op.Position(); ok && op.Kind == wal.OpApplied && at.Index > s.written.Applied()[at.Stream] {
		return restart(s.written, at.Stream, at.Index), true
	}
	return op, false
}

// restart does an OpRestart, and returns it.
func restart(s *wal.Streams, stream uint16, applied uint64) wal.Op {
	op := wal.Op{Kind: wal.OpRestart, Key: wal.Position{Stream: stream, Index: applied}.Append(nil)}
	_ = s.Apply(op) // it fits any stream
	return op
}
