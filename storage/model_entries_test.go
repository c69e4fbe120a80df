package storage

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"kvstore/tests/need"
)

// The kinds of modelOp for streams. opCarried stands for an operation that the engine logs by itself.
const (
	opEntry   = 'e'
	opCut     = 'c'
	opRestart = 'R'
	opApplied = 'a'
	opCarried = 'n'
)

// modelStreams is the expected state of the streams. Operations replace the slices, so a shallow copy is independent.
type modelStreams map[uint16]Stream

func (all modelStreams) apply(o modelOp) {
	s := all[o.at.Stream]
	switch o.kind {
	case opEntry:
		s.Entries = append(slices.Clip(s.Entries), Entry{Index: o.at.Index, Term: o.term, Payload: []byte(o.value)})
	case opCut:
		s.Entries = s.Entries[:o.at.Index-s.Applied]
	case opRestart:
		s = Stream{Applied: o.at.Index}
	case opApplied:
		s = Stream{Applied: o.at.Index, Entries: s.Entries[o.at.Index-s.Applied:]}
	default:
		return
	}
	all[o.at.Stream] = s
}

// carryOps returns the number of operations in a carry.
func (all modelStreams) carryOps() (n int) {
	for _, s := range all {
		if len(s.Entries) > 0 {
			n += 1 + len(s.Entries)
		}
	}
	return n
}

// withoutEntries returns what a checkpoint has of the streams.
func (all modelStreams) withoutEntries() modelStreams {
	applied := modelStreams{}
	for id, s := range all {
		applied[id] = Stream{Applied: s.Applied}
	}
	return applied
}

func (all modelStreams) digest() (sum uint64) {
	for id, s := range all {
		sum += digestPair(fmt.Append(nil, id, s.Applied), nil)
		for i, e := range s.Entries {
			sum += digestPair(fmt.Append(nil, id, i, e.Index, e.Term), e.Payload)
		}
	}
	return sum
}

func (all modelStreams) String() string {
	var text strings.Builder
	for _, id := range slices.Sorted(maps.Keys(all)) {
		fmt.Fprintf(&text, "[stream %d: applied %d, last %d]", id, all[id].Applied, all[id].Last())
	}
	return text.String()
}

func compareStreams(t *testing.T, db *DB, want modelStreams) {
	t.Helper()
	if got := modelStreams(db.Streams()); got.digest() != want.digest() {
		t.Fatalf("the streams are %v, want %v with the same terms and payloads", got, want)
	}
}

// carryTo adds the carries that the engine has made up to the operation last. It reports whether whole carries
// explain that number. Without unapplied entries that must be the model's last operation.
func (m *model) carryTo(last int) bool {
	missing, each := last-len(m.ops), m.streams.carryOps()
	if missing != 0 && (missing < 0 || each == 0 || missing%each != 0) {
		return false
	}
	m.ops = append(m.ops, slices.Repeat([]modelOp{{kind: opCarried}}, missing)...)
	return true
}

// recoverTo makes the model that of an engine that has recovered the operations up to last. It reports whether
// the history has that number.
func (m *model) recoverTo(last int) bool {
	m.cut(min(last, len(m.ops)))
	return m.carryTo(last)
}

// recoveredBy returns the last operation that Open has found, without the carry of Open itself. Nothing may have been
// written since.
func recoveredBy(db *DB) int {
	s := db.state.Load()
	if len(s.immutable) > 0 {
		return int(s.immutable[0].last)
	}
	return int(s.version.flushed)
}

// did adds operations to the model, after the engine has given the last of them an LSN.
func (w *world) did(lsn LSN, ops ...modelOp) {
	w.t.Helper()
	if !w.model.carryTo(int(lsn) - len(ops)) {
		w.t.Fatalf("LSN %d after %d operations", lsn, len(w.model.ops)+len(ops))
	}
	for _, o := range ops {
		w.model.do(o)
	}
}

// apply applies operations as one batch, and adds them to the model if the engine takes them.
func (w *world) apply(isUrgent bool, ops ...modelOp) error {
	w.t.Helper()
	b := Batch{Urgent: isUrgent}
	for _, o := range ops {
		o.addTo(&b)
	}
	lsn, err := w.db.Apply(&b)
	if clear(b.ops); err == nil { // the engine must not refer to the batch
		w.did(lsn, ops...)
	}
	return err
}

// someOps returns one operation on keys, or a batch on streams.
func (w *world) someOps() []modelOp {
	if w.hasEntries && w.r.IntN(2) == 0 {
		return w.streamOps()
	}
	return []modelOp{w.randomOp()}
}

// streamOps returns a batch that changes one or two streams, and some keys.
func (w *world) streamOps() (ops []modelOp) {
	ids := []uint16{0, 300, 65535}
	for _, i := range w.r.Perm(len(ids))[:1+w.r.IntN(2)] {
		id, s := ids[i], w.model.streams[ids[i]]
		within := s.Applied + uint64(w.r.IntN(len(s.Entries)+1))
		switch n := w.r.IntN(20); {
		case n < 9:
			ops = w.appendEntries(ops, id, s.Last())
		case n < 17:
			ops = w.applyEntries(ops, id, s, within)
		case n < 19:
			ops = w.appendEntries(append(ops, modelOp{kind: opCut, at: EntrySpan{Stream: id, Index: within}}), id, within)
		default:
			index := uint64(w.r.IntN(1000))
			ops = w.appendEntries(append(ops, modelOp{kind: opRestart, at: EntrySpan{Stream: id, Index: index}}), id, index)
		}
	}
	if len(ops) == 0 || w.r.IntN(3) == 0 {
		ops = slices.Insert(ops, w.r.IntN(len(ops)+1), w.randomOp())
	}
	return ops
}

func (w *world) appendEntries(ops []modelOp, id uint16, last uint64) []modelOp {
	for range w.r.IntN(4) {
		size := w.r.IntN(300)
		if w.r.IntN(30) == 0 {
			size = w.r.IntN(12000)
		}
		payload := make([]byte, size)
		for i := range payload {
			payload[i] = byte('a' + w.r.IntN(26))
		}
		last++
		ops = append(ops, modelOp{kind: opEntry, at: EntrySpan{Stream: id, Index: last}, term: w.r.Uint64N(300), value: string(payload)})
	}
	return ops
}

// applyEntries sets keys from the entries up to an index. Half of the keys are those that get patches.
func (w *world) applyEntries(ops []modelOp, id uint16, s Stream, index uint64) []modelOp {
	for _, e := range s.Entries[:index-s.Applied] {
		for range w.r.IntN(3) {
			from := w.r.IntN(len(e.Payload)/2 + 1)
			span := EntrySpan{Stream: id, Index: e.Index, Offset: from, Length: w.r.IntN(len(e.Payload) - from + 1)}
			key := w.key()
			if w.r.IntN(2) == 0 {
				key = w.editOp().key
			}
			ops = append(ops, modelOp{kind: 's', key: key, value: string(e.Payload[from:][:span.Length]), at: span})
		}
	}
	return append(ops, modelOp{kind: opApplied, at: EntrySpan{Stream: id, Index: index}})
}

func TestEntriesAgainstModel(t *testing.T) { againstModel(t, 6, true) }

func TestCrashAtEveryWriteWithEntries(t *testing.T) { crashUnderAllPolicies(t, 1, true) }

func TestEveryCallFailsWithEntries(t *testing.T) {
	need.Long(t)
	failEveryCall(t, true)
}

func TestFullDiskWithEntries(t *testing.T) { fillUnderSeeds(t, 6, true) }
