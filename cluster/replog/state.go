package replog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/raft"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage"
	"kvstore/storage/key"
)

// Space is the space of the system keys that hold, for each partition (2 bytes, big endian), the state of its log:
//
//	cluster ‖ incarnation (8 each, big endian) ‖ flushes always (1) ‖ awaits its origin (1) ‖ standing (1) ‖ first partitions
//	‖ term ‖ hole ‖ repaired ‖ horizon ‖ terms ‖ memberships
//
// The other numbers are uvarints. The two lists have the form that they have in a message.
const Space = 0x4c

// record is a raft.State, with what the next process needs to know whether it has lost writes.
type record struct {
	raft.State
	cluster, incarnation uint64
	flushesAlways        bool
	firstPartitions      int // see Log.firstPartitions
}

var errRecord = errors.New("the record of its state is malformed")

func (r *record) append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, r.cluster), r.incarnation)
	dst = append(dst, bit(r.flushesAlways, 1), bit(r.AwaitsOrigin, 1), byte(r.Standing))
	dst = appendNumbers(dst, uint64(r.firstPartitions), uint64(r.Term), uint64(r.Hole), uint64(r.Repaired), uint64(r.Horizon))
	return appendMemberships(appendTerms(dst, r.Terms), r.Memberships)
}

func parseRecord(b []byte) (r record, _ error) {
	in := codec.NewReader(b)
	r.cluster, r.incarnation, r.flushesAlways = in.Uint64(), in.Uint64(), in.Byte() != 0
	r.AwaitsOrigin, r.Standing, r.firstPartitions = in.Byte() != 0, readStanding(&in), int(readAtMost(&in, ring.Slots))
	r.Term, r.Hole, r.Repaired = readTerm(&in), raft.Index(in.Uvarint()), raft.Index(in.Uvarint())
	r.Horizon, r.Terms, r.Memberships = hlc.Timestamp(in.Uvarint()), readTerms(&in), readMemberships(&in)
	if in.Failed() || in.More() {
		return record{}, errRecord
	}
	return r, nil
}

func stateKey(p ring.Partition) []byte {
	return key.AppendSystem(nil, Space, binary.BigEndian.AppendUint16(nil, uint16(p)))
}

// exists reports whether a store has the state of a partition's log, or may have had it.
func exists(db *storage.DB, p ring.Partition) bool {
	_, hasState, err := db.Get(nil, stateKey(p))
	return hasState || err != nil
}

// setState adds the state of this process to a batch.
func (l *Log) setState(b *storage.Batch, s raft.State) {
	r := record{s, l.o.Cluster, l.o.Incarnation, l.o.Flusher.IsAlways(), l.firstPartitions}
	b.Set(stateKey(l.o.Partition), r.append(nil))
}

// load returns what the disk has of the log. The caller flushes it. A replica that may have lost writes abstains.
func (l *Log) load(stream storage.Stream, isHeir bool) (_ raft.State, applied raft.Index, tail []raft.Entry, _ error) {
	stored, found, err := l.o.DB.Get(nil, stateKey(l.o.Partition))
	if err != nil && !storage.IsCorrupt(err) {
		return raft.State{}, 0, nil, err
	}
	b := storage.Batch{Urgent: true}
	was, malformed := parseRecord(stored)
	isNew := !found && err == nil && stream.Applied == 0 && len(stream.Entries) == 0
	if l.firstPartitions = max(was.firstPartitions, 1); isNew && isHeir {
		l.firstPartitions, was.AwaitsOrigin = partitionsAtBirth(l.o.Partition), true
	} else if isNew {
		l.firstPartitions = l.o.Target.Partitions
	}
	switch {
	case isNew && !l.o.IsOriginal:
		was.Standing, was.Hole = raft.Abstains, 1
	case isNew && l.o.IsEntrant: // a single node has stored data before the first entry
		was.Standing, was.Hole = raft.Accepts, 1
	case isNew: // a replica flushes its state before it promises anything
		if was.Standing = raft.Votes; !isHeir { // writes that have waited for this log may have earlier names, and it bars none
			l.waits.names.passed = []passedNames{{latest: l.o.Clock.Last()}}
		}
	case malformed != nil: // nobody knows the terms of the applied entries any more
		end := raft.Index(max(stream.Applied, 1))
		was.State, stream = raft.State{Standing: raft.Abstains, Hole: end, Repaired: end}, storage.Stream{}
		b.RestartStream(l.stream(), 0)
	case !l.o.IsOriginal: // any record may be missing
		was.Standing, was.Hole = raft.Abstains, max(was.Hole, raft.Index(stream.Applied))
	case was.cluster != l.o.Cluster, was.incarnation != l.o.Incarnation && !was.flushesAlways:
		was.Standing = raft.Abstains
	}
	tail = emptyEntriesUpTo(raft.Index(stream.Applied), was.Terms)
	for _, e := range stream.Entries {
		entry := raft.Entry{Position: raft.Position{Term: vclock.Term(e.Term), Index: raft.Index(e.Index)}, Data: e.Payload}
		if _, err := parseEntry(&entry, e.Payload); err != nil {
			return raft.State{}, 0, nil, fmt.Errorf("entry %d: %w", e.Index, err)
		}
		tail = append(tail, entry)
	}
	l.setState(&b, was.State)
	if _, err := l.o.DB.Apply(&b); err != nil {
		return raft.State{}, 0, nil, err
	}
	return was.State, raft.Index(stream.Applied), tail, nil
}

// emptyEntriesUpTo returns the last applied entries, as far as each of them begins a term. The engine keeps no applied
// entry, but these have no data. So a replica that has missed only elections, as when all nodes stop in turn, needs no jump.
func emptyEntriesUpTo(applied raft.Index, terms raft.Terms) (entries []raft.Entry) {
	for _, start := range slices.Backward(terms) {
		if start.Index == applied-raft.Index(len(entries)) {
			entries = append(entries, raft.Entry{Position: start})
		}
	}
	slices.Reverse(entries)
	return entries
}
