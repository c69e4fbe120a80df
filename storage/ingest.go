package storage

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"kvstore/storage/budget"
	"kvstore/storage/internal/entry"
	"kvstore/storage/internal/sum"
	"kvstore/storage/manifest"
)

// Ingest writes sorted records directly into a table, and adds that to a deep level. So their bytes are
// written once, and not to the log and to each level.
//
// It takes only keys of which the engine has no record. They get the last flushed sequence number, so that
// any write in the meantime is newer. Such a write hides the ingested record, which then counts as never
// added. Open snapshots see ingested records, but open iterators do not.
//
// An Ingest must not be used concurrently, and must be closed before the engine is.
type Ingest struct {
	db      *DB
	span    Range
	seq     uint64
	limit   int64 // of the table's size
	builder builder
	// firstFile is at most the number of any file that the Ingest makes.
	firstFile uint64
	records   []ingested
	bytes     []byte // the key and the note of each record
}

// ingested is a record of an Ingest. Its key and its note end at these offsets.
type ingested struct {
	keyEnd, noteEnd uint32
	isHidden        bool
}

// ErrNoIngest means that records cannot be ingested at present. Ordinary writes can store them.
var ErrNoIngest = errors.New("the records cannot be added as a table")

const (
	// maxIngestNotes bounds the memory of an Ingest, and the time for which its commit holds writes back.
	maxIngestNotes = 4 << 20
	// lastLevelKept is how long after an Ingest compactions stay out of the last level. Their tables would
	// span the gaps into which the next ones go.
	lastLevelKept = time.Minute
)

// WorthIngesting reports whether so many bytes are worth a table, which takes several syncs.
func (d *DB) WorthIngesting(size int) bool {
	return int64(size) >= min(d.options.TableSize/32, 128<<10)
}

// NewIngest begins a table of user keys from lo up to and excluding hi.
func (d *DB) NewIngest(lo, hi []byte) (*Ingest, error) {
	if s := d.state.Load(); s != nil && s.version.flushed == 0 { // 0 is no record's number
		if err := d.Flush(); err != nil {
			return nil, err
		}
	}
	s := d.acquire()
	if s == nil {
		return nil, ErrClosed
	}
	defer s.release()
	g := &Ingest{db: d, span: Range{bytes.Clone(lo), bytes.Clone(hi)}, seq: s.version.flushed, limit: d.tableSize(math.MaxInt64)}
	g.builder = builder{db: d, level: levels - 1, minFree: d.mergeMargin() + g.limit}
	g.builder.separate(s.version)
	if err := g.check(s); err != nil {
		return nil, err
	}
	c := &d.compactor
	c.mu.Lock()
	defer c.mu.Unlock()
	if slices.ContainsFunc(c.ingests, func(o *Ingest) bool { return o.span.overlaps(lo, hi) }) {
		return nil, ErrNoIngest
	}
	g.firstFile, c.ingests = d.nextFile.Load(), append(c.ingests, g)
	if len(within(s.version.levels[levels-1], lo, hi)) == 0 {
		c.keepLastUntil = time.Now().Add(lastLevelKept)
	}
	return g, nil
}

func (r Range) overlaps(lo, hi []byte) bool {
	return bytes.Compare(r.Lo, hi) < 0 && bytes.Compare(lo, r.Hi) < 0
}

// check returns an error if a range deletion would hide the records, or if their sums would be unreliable.
func (g *Ingest) check(s *readState) error {
	leaves := sum.Touched(g.span.Lo, g.span.Hi)
	isDamaged := len(s.version.lost.touching(g.span.Lo, g.span.Hi)) > 0 || !g.db.SumsExact(leaves.Lo, leaves.Hi)
	isDeleted := slices.ContainsFunc(s.ranges.list(), func(r manifest.Range) bool { return r.Seq > g.seq && g.span.overlaps(r.Lo, r.Hi) })
	if g.seq == 0 || isDamaged || isDeleted {
		return ErrNoIngest
	}
	return g.db.WriteError()
}

// Add adds a record, unless the engine has one of its key. Keys must ascend. Commit passes the note back.
// After an error the caller can only Close.
func (g *Ingest) Add(key, value, note []byte) (taken bool, err error) {
	if _, isUser := sum.Leaf(key); !isUser || bytes.Compare(key, g.span.Lo) < 0 || bytes.Compare(key, g.span.Hi) >= 0 {
		return false, fmt.Errorf("ingest: the key %.16x is outside the range", key)
	}
	s := g.db.acquire()
	if s == nil {
		return false, ErrClosed
	}
	defer s.release()
	if s.hasInMemory(key) || checkSize(key, value) != nil {
		return false, nil
	}
	if r, _, err := s.newest(nil, key, entry.MaxSeq, true); r.seq != 0 || err != nil {
		return false, nil // an ordinary write meets the same error
	}
	if err := g.builder.add(key, g.seq, entry.KindSet, value); err != nil {
		return false, err
	}
	g.bytes = append(append(g.bytes, key...), note...)
	g.records = append(g.records, ingested{keyEnd: uint32(len(g.bytes) - len(note)), noteEnd: uint32(len(g.bytes))})
	return true, nil
}

// hasInMemory reports whether a memtable has a record of a key.
func (s *readState) hasInMemory(key []byte) bool {
	has := func(m *memoryTable) bool {
		_, _, _, ok := m.table.Get(key, entry.MaxSeq)
		return ok
	}
	return has(s.active) || slices.ContainsFunc(s.immutable, has)
}

// record returns the key and the note of the i-th record.
func (g *Ingest) record(i int) (key, note []byte) {
	r, start := g.records[i], uint32(0)
	if i > 0 {
		start = g.records[i-1].noteEnd
	}
	return g.bytes[start:r.keyEnd], g.bytes[r.keyEnd:r.noteEnd]
}

// IsFull reports whether it is time to Commit.
func (g *Ingest) IsFull() bool {
	w := g.builder.writer
	return w != nil && (w.EstimatedSize()+w.Referenced() >= g.limit || int64(len(g.bytes)) >= min(maxIngestNotes, budget.Room()/64))
}

// Close ends the Ingest, and drops its table unless that is committed.
func (g *Ingest) Close() {
	g.builder.abandon()
	c := &g.db.compactor
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ingests = slices.DeleteFunc(c.ingests, func(o *Ingest) bool { return o == g })
}
