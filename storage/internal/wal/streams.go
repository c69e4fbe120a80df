package wal

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"kvstore/storage/pieces"
)

// ErrStream means that an operation does not fit the entries of its stream.
var ErrStream = errors.New("the operation does not fit its stream")

var errNumbers = fmt.Errorf("%w: its numbers do not decode", ErrStream)

// Entry is an entry of a stream. Nothing changes the bytes of its payload.
type Entry struct {
	Index, Term uint64
	Payload     []byte
}

// Stream is the state of one stream. A stream that no operation has named has the zero value.
type Stream struct {
	// Applied is the index up to which the stream is applied.
	Applied uint64
	// Entries are the later entries. Their indexes are consecutive, from Applied + 1 on.
	Entries []Entry
}

// Last returns the index that the next entry follows.
func (s Stream) Last() uint64 { return s.Applied + uint64(len(s.Entries)) }

// EntryOverhead is what an entry counts beyond its payload. It covers the entry's memory, and also its
// operation together with an OpRestart.
const EntryOverhead = 64

// Streams is the result of the operations on streams. Writers, the replay and the offline tools all use it, so they
// agree on what a log means. It must not be used concurrently.
type Streams struct {
	all   map[uint16]*Stream
	bytes int64
	// trials is memory for Check: one for each stream that the operations name. Most batches name one.
	trials []trial
}

// NewStreams returns streams without entries, which are applied up to the given indexes.
func NewStreams(applied map[uint16]uint64) *Streams {
	s := &Streams{all: map[uint16]*Stream{}}
	for id, index := range applied {
		s.all[id] = &Stream{Applied: index}
	}
	return s
}

// Bytes returns the size of all entries, with EntryOverhead for each. It is 0 only if there is none.
func (s *Streams) Bytes() int64 { return s.bytes }

// Applied returns the applied index of each stream, or nil if there is no stream.
func (s *Streams) Applied() map[uint16]uint64 {
	if len(s.all) == 0 {
		return nil
	}
	applied := make(map[uint16]uint64, len(s.all))
	for id, stream := range s.all {
		applied[id] = stream.Applied
	}
	return applied
}

// All returns a copy of each stream. It shares only the payloads with s.
func (s *Streams) All() map[uint16]Stream {
	all := make(map[uint16]Stream, len(s.all))
	for id, stream := range s.all {
		all[id] = Stream{stream.Applied, append([]Entry(nil), stream.Entries...)}
	}
	return all
}

// Clone returns a copy that later operations on s do not change.
func (s *Streams) Clone() *Streams {
	c := NewStreams(nil)
	c.bytes = s.bytes
	for id, stream := range s.All() {
		c.all[id] = &stream
	}
	return c
}

func (s *Streams) get(id uint16) Stream {
	if stream := s.all[id]; stream != nil {
		return *stream
	}
	return Stream{}
}

// bounds are the indexes of a stream: its entries follow applied, up to last.
type bounds struct{ applied, last uint64 }

func (s Stream) bounds() bounds { return bounds{s.Applied, s.Last()} }

// after returns the bounds after an operation at a position, or why the operation does not fit.
func (b bounds) after(kind OpKind, at Position) (bounds, error) {
	isWithin := b.applied <= at.Index && at.Index <= b.last
	switch {
	case kind.AppendsEntry() && at.Index == b.last+1, kind == OpCut && isWithin:
		return bounds{b.applied, at.Index}, nil
	case kind == OpApplied && isWithin:
		return bounds{at.Index, b.last}, nil
	case kind == OpRestart:
		return bounds{at.Index, at.Index}, nil
	}
	return b, b.misfit(at.Stream, at.Index)
}

func (b bounds) misfit(stream uint16, index uint64) error {
	return fmt.Errorf("%w: it names index %d, and stream %d is applied up to %d and ends at %d", ErrStream, index, stream, b.applied, b.last)
}

// Apply does an operation for which IsOnStream is true. It copies the payload. After an error nothing has changed.
func (s *Streams) Apply(op Op) error {
	if op.Kind == OpJoin {
		return s.Adopt(op, s.join(op))
	}
	return s.Adopt(op, pieces.Clone(op.Value))
}

// join returns the payload of an OpJoin that fits.
func (s *Streams) join(op Op) (payload []byte) {
	from, _ := op.Pieces()
	if stream := s.get(from.Stream); stream.hasPieces(from) {
		payload = pieces.Grow(nil, from.Length)
		for _, e := range stream.Entries {
			payload = pieces.Append(payload, e.Payload)
		}
	}
	return payload
}

func (s Stream) hasPieces(p Pieces) bool {
	length := 0
	for _, e := range s.Entries {
		length += len(e.Payload)
	}
	return length > 0 && length == p.Length
}

// piecesOf returns the stream whose entries an OpJoin at a position takes, or why that does not fit.
func (s *Streams) piecesOf(op Op, at Position) (uint16, error) {
	switch from, ok := op.Pieces(); {
	case !ok:
		return 0, errNumbers
	case from.Stream == at.Stream, !s.get(from.Stream).hasPieces(from):
		return 0, fmt.Errorf("%w: stream %d has no pieces of %d bytes", ErrStream, from.Stream, from.Length)
	default:
		return from.Stream, nil
	}
}

// Adopt is Apply for a caller that has the payload of an OpEntry or OpJoin. It keeps that itself.
func (s *Streams) Adopt(op Op, payload []byte) error {
	if op.Kind == OpCutAll {
		for _, stream := range s.all {
			s.drop(stream, 0, len(stream.Entries))
		}
		return nil
	}
	at, ok := op.Position()
	if !ok {
		return errNumbers
	}
	next, err := s.get(at.Stream).bounds().after(op.Kind, at)
	if err != nil {
		return err
	}
	if op.Kind == OpJoin {
		from, err := s.piecesOf(op, at)
		if err != nil {
			return err
		}
		s.drop(s.all[from], 0, len(s.all[from].Entries))
	}
	stream := s.all[at.Stream]
	if stream == nil {
		stream = &Stream{}
		s.all[at.Stream] = stream
	}
	switch op.Kind {
	case OpEntry, OpJoin:
		stream.Entries = append(stream.Entries, Entry{at.Index, at.Term, payload})
		s.bytes += int64(len(payload)) + EntryOverhead
	case OpCut:
		s.drop(stream, int(at.Index-stream.Applied), len(stream.Entries))
	case OpApplied:
		s.drop(stream, 0, int(at.Index-stream.Applied))
	case OpRestart:
		s.drop(stream, 0, len(stream.Entries))
	}
	stream.Applied = next.applied
	return nil
}

// drop removes Entries[from:to], which is a prefix or a suffix.
func (s *Streams) drop(stream *Stream, from, to int) {
	for _, e := range stream.Entries[from:to] {
		s.bytes -= int64(len(e.Payload)) + EntryOverhead
	}
	if clear(stream.Entries[from:to]); to == len(stream.Entries) {
		stream.Entries = stream.Entries[:from]
	} else {
		stream.Entries = stream.Entries[to:]
	}
}

// Resolve returns the ordinary set for an operation for which IsSetFrom is true.
func (s *Streams) Resolve(op Op) (Op, error) {
	span, ok := op.Span()
	if !ok {
		return Op{}, errNumbers
	}
	stream := s.get(span.Stream)
	value, err := stream.valueAt(span, stream.bounds())
	return op.AsSet(value), err
}

// valueAt returns the bytes of a span. Only the entries within some bounds count.
func (s Stream) valueAt(span Span, within bounds) ([]byte, error) {
	if span.Index <= within.applied || span.Index > within.last {
		return nil, within.misfit(span.Stream, span.Index)
	}
	return span.Of(s.Entries[span.Index-s.Applied-1].Payload)
}

// Of returns the bytes of the span in the payload of its entry.
func (s Span) Of(payload []byte) ([]byte, error) {
	if s.Length > len(payload)-s.Offset {
		return nil, fmt.Errorf("%w: it names %d bytes from offset %d, and entry %d of stream %d has %d",
			ErrStream, s.Length, s.Offset, s.Index, s.Stream, len(payload))
	}
	return payload[s.Offset : s.Offset+s.Length], nil
}

// trial is a stream after the operations that Check has passed.
type trial struct {
	id     uint16
	before Stream
	bounds
	// kept is the last of the entries that the stream has had from the beginning.
	kept uint64
}

// Check returns an error unless all of some operations would succeed, so that a batch is done whole or not at all.
// It changes nothing. It also refuses a span in an entry that these operations append themselves, and pieces of a stream that
// they have named before.
func (s *Streams) Check(ops []byte) error {
	defer func() { s.trials = slices.Delete(s.trials, 0, len(s.trials)) }()
	for len(ops) > 0 {
		op, rest, ok := NextOp(ops)
		if !ok {
			return errNumbers
		}
		if err := s.try(op); err != nil {
			return err
		}
		ops = rest
	}
	return nil
}

func (s *Streams) try(op Op) (err error) {
	switch {
	case op.IsSetFrom():
		span, ok := op.Span()
		if !ok {
			return errNumbers
		}
		t := s.trialOf(span.Stream)
		_, err = t.before.valueAt(span, bounds{t.applied, t.kept})
	case op.Kind == OpCutAll:
		return fmt.Errorf("%w: only a repair cuts all streams", ErrStream)
	case op.IsOnStream():
		at, ok := op.Position()
		if !ok {
			return errNumbers
		}
		if op.Kind == OpJoin {
			if err := s.tryJoin(op, at); err != nil {
				return err
			}
		}
		t := s.trialOf(at.Stream)
		t.bounds, err = t.after(op.Kind, at)
		t.kept = min(t.kept, t.last)
		if op.Kind == OpRestart {
			t.kept = 0
		}
	}
	return err
}

func (s *Streams) tryJoin(op Op, at Position) error {
	from, err := s.piecesOf(op, at)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(s.trials, func(t trial) bool { return t.id == from }) {
		return fmt.Errorf("%w: the batch has used the pieces of stream %d", ErrStream, from)
	}
	t := s.trialOf(from)
	t.last, t.kept = t.applied, t.applied
	return nil
}

func (s *Streams) trialOf(id uint16) *trial {
	for i := range s.trials {
		if s.trials[i].id == id {
			return &s.trials[i]
		}
	}
	stream := s.get(id)
	s.trials = append(s.trials, trial{id, stream, stream.bounds(), stream.Last()})
	return &s.trials[len(s.trials)-1]
}

// AppendCarry appends operations that state all entries again, and returns their number. They change nothing in s,
// and give a reader without the earlier logs the same entries. They must stay in one record, because they begin by
// dropping the entries.
func (s *Streams) AppendCarry(dst []byte) (_ []byte, ops uint64) {
	dst = pieces.Grow(dst, int(s.bytes))
	for _, id := range slices.Sorted(maps.Keys(s.all)) {
		stream := s.all[id]
		if len(stream.Entries) == 0 {
			continue
		}
		dst = AppendStreamOp(dst, OpRestart, Position{Stream: id, Index: stream.Applied}, nil)
		for _, e := range stream.Entries {
			dst = AppendStreamOp(dst, OpEntry, Position{id, e.Index, e.Term}, e.Payload)
		}
		ops += 1 + uint64(len(stream.Entries))
	}
	return dst, ops
}
