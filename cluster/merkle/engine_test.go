package merkle

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/storage/key"
)

// engine is an in-memory store of records, with the same sums as the real one.
type engine struct {
	mu      sync.Mutex
	records map[string][]byte // guarded by mu
	order   []string          // guarded by mu: the sorted keys, unless dirty
	dirty   bool
	sums    [Leaves]uint64
	blocks  [Leaves / blockLeaves]uint64
	marks   map[ring.Partition][]byte
	lost    [][2][]byte
	left    map[string][]byte // older records below lost ones
	looked  func()            // guarded by mu; called once after the next call of Lost, unless nil
	saving  func()            // guarded by mu; called once before marks are stored, unless nil
	inexact map[uint32]bool   // guarded by mu: leaves
	reads   atomic.Int64      // number of record reads, which would read blocks
	full    atomic.Bool       // writes cannot become durable
	losses  atomic.Int64      // number of calls of loseLeaves
	rebuilt int
}

func newEngine() *engine {
	return &engine{records: map[string][]byte{}, marks: map[ring.Partition][]byte{}, inexact: map[uint32]bool{}}
}

func (e *engine) Get(dst, k []byte) ([]byte, bool, error) {
	e.reads.Add(1)
	e.mu.Lock()
	defer e.mu.Unlock()
	v, ok := e.records[string(k)]
	if !ok && e.isLost(k) {
		return dst, false, errUnreadable
	}
	return append(dst, v...), ok, nil
}

var errUnreadable = errors.New("damaged")

// isLost reports whether records of a key may be lost. The caller holds mu.
func (e *engine) isLost(k []byte) bool {
	return slices.ContainsFunc(e.lost, func(r [2][]byte) bool { return bytes.Compare(k, r[0]) >= 0 && bytes.Compare(k, r[1]) < 0 })
}

func (e *engine) TryGet(dst, k []byte) ([]byte, bool, bool, error) {
	v, ok, err := e.Get(dst, k)
	return v, ok, true, err
}

func (e *engine) Set(k, value []byte, delta uint64) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if _, ok := e.records[string(k)]; !ok {
		e.dirty = true
	}
	e.records[string(k)] = bytes.Clone(value)
	e.change(k, delta)
	return nil
}

func (e *engine) change(k []byte, delta uint64) {
	token, _, _, err := key.ParseUser(k)
	if err != nil {
		panic(err)
	}
	l := leafOf(ring.Token(token))
	e.sums[l] ^= delta
	e.blocks[l/blockLeaves] ^= delta
}

func (e *engine) Delete(k []byte, delta uint64) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.isLost(k) { // older records are deleted, too
		e.left = maps.Clone(e.left)
		delete(e.left, string(k))
	}
	delete(e.records, string(k))
	e.dirty = true
	e.change(k, delta)
	return nil
}

// GetRemaining implements replica.Salvager.
func (e *engine) GetRemaining(dst, k []byte) ([]byte, bool, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	v, ok := e.there()[string(k)]
	return append(dst, v...), ok, nil
}

// there returns all records, including salvaged ones below lost records. The caller holds mu.
func (e *engine) there() map[string][]byte {
	there := maps.Clone(e.records)
	for k, v := range e.left {
		if _, newer := there[k]; !newer && e.isLost([]byte(k)) {
			there[k] = v
		}
	}
	return there
}

// ScanLeft implements Store.
func (e *engine) ScanLeft(lower, upper []byte, fn func(k, v []byte) bool) error {
	e.mu.Lock()
	there := e.there()
	e.mu.Unlock()
	for _, k := range slices.Sorted(maps.Keys(there)) {
		if k >= string(lower) && k < string(upper) && !fn([]byte(k), there[k]) {
			break
		}
	}
	return nil
}

func (e *engine) Apply(c *replica.Change) error {
	if c.Remove {
		return e.Delete(c.Key, c.Delta)
	}
	return e.Set(c.Key, c.Value, c.Delta)
}

func (e *engine) Scan(lower, upper []byte, fn func(k, v []byte) bool) error {
	e.reads.Add(1)
	e.mu.Lock()
	for _, r := range e.lost {
		if bytes.Compare(lower, r[1]) < 0 && bytes.Compare(r[0], upper) < 0 {
			e.mu.Unlock()
			return errUnreadable
		}
	}
	if e.dirty {
		e.order, e.dirty = slices.Sorted(maps.Keys(e.records)), false
	}
	order := e.order
	e.mu.Unlock()
	i, _ := slices.BinarySearch(order, string(lower))
	for ; i < len(order) && order[i] < string(upper); i++ {
		e.mu.Lock()
		v, ok := e.records[order[i]]
		e.mu.Unlock()
		if ok && !fn([]byte(order[i]), v) {
			break
		}
	}
	return nil
}

// side implements the part of Store that the engine provides; the replica implements the rest.
type side struct {
	*replica.Replica
	*engine
}

func (s side) AppendSums(dst []uint64, lo, hi uint32) []uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append(dst, s.sums[lo:hi]...)
}

func (s side) Sum(lo, hi uint32) (x uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for l := lo; l < hi; {
		if l%blockLeaves == 0 && hi-l >= blockLeaves {
			x ^= s.blocks[l/blockLeaves]
			l += blockLeaves
			continue
		}
		x ^= s.sums[l]
		l++
	}
	return x
}

// blockLeaves is the number of leaves in a block, whose sums are combined for Sum.
const blockLeaves = 4096

// resum recomputes sums and blocks from the records. The caller holds mu, or has the only
// reference.
func (e *engine) resum(lo, hi uint32) {
	clear(e.sums[lo:hi])
	for k, v := range e.there() {
		token, _, _, _ := key.ParseUser([]byte(k))
		if l := leafOf(ring.Token(token)); l >= lo && l < hi {
			e.sums[l] ^= replica.Sum([]byte(k), v)
		}
	}
	e.reblock()
}

// reblock recomputes the blocks from the sums.
func (e *engine) reblock() {
	clear(e.blocks[:])
	for l, s := range e.sums {
		e.blocks[l/blockLeaves] ^= s
	}
}

// len returns the number of records.
func (e *engine) len() int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.records)
}

// at returns the record of a key, or nil.
func (e *engine) at(name string) []byte {
	e.mu.Lock()
	defer e.mu.Unlock()
	return bytes.Clone(e.records[string(engineKey(name))])
}

// lose makes damage cost all records of a partition.
func (e *engine) lose(p ring.Partition) { e.loseLeaves(testLeaves(p)) }

func (e *engine) loseLeaves(l leafRange) {
	lower, upper := l.tokens().bounds()
	e.losses.Add(1)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.lost, e.dirty, e.inexact[l.hi-1] = append(e.lost, [2][]byte{lower, upper}), true, true
	for _, s := range l.sections() { // stands for all leaves
		e.inexact[s.lo] = true
	}
	maps.DeleteFunc(e.records, func(k string, _ []byte) bool { return e.isLost([]byte(k)) })
}

// loseKey makes damage cost all records of a key's leaf. Below contains the older records that this
// uncovers.
func (e *engine) loseKey(name string, below image) {
	e.mu.Lock()
	e.left = below.records
	e.mu.Unlock()
	l := leafOf(ring.TokenOf(0, []byte(name)))
	e.loseLeaves(leafRange{l, l + 1})
}

// damaged reports whether records are lost.
func (e *engine) damaged() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.lost) > 0
}

// image is a copy of a disk.
type image struct {
	records map[string][]byte
	marks   map[ring.Partition][]byte
}

func (e *engine) image() image {
	e.mu.Lock()
	defer e.mu.Unlock()
	return image{maps.Clone(e.records), maps.Clone(e.marks)}
}

// restore replaces the contents with an image. No node may use the engine.
func (e *engine) restore(i image) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.records, e.marks, e.dirty = maps.Clone(i.records), maps.Clone(i.marks), true
	e.resum(0, Leaves)
}

func (s side) Exact(lo, hi uint32) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for l := range s.inexact {
		if l >= lo && l < hi {
			return false
		}
	}
	return true
}

func (s side) Rebuild(_ context.Context, lo, hi uint32) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rebuilt += int(hi - lo)
	for k, v := range s.records {
		s.SumAnew([]byte(k), replica.Describer{}.AppendHead(nil, []byte(k), v))
	}
	s.resum(lo, hi)
	maps.DeleteFunc(s.inexact, func(l uint32, _ bool) bool { return l >= lo && l < hi })
	return nil
}

func (s side) Lost(lower, upper []byte) (out [][2][]byte) {
	s.mu.Lock()
	if after := s.looked; after != nil {
		s.looked = nil
		defer after()
	}
	defer s.mu.Unlock()
	for _, r := range s.lost {
		if bytes.Compare(r[0], upper) < 0 && bytes.Compare(lower, r[1]) < 0 {
			out = append(out, r)
		}
	}
	return out
}

// LostValues implements Store. This engine has no value tables; the simulator's has.
func (s side) LostValues(_, _ []byte) (unreadable, replaced []ring.Token, forget func() error) {
	return nil, nil, nil
}

func (s side) ClearRestored(_, _ []byte, _ func()) (bool, error) { return false, nil }

// ClearerOfLost implements Store. It spares all losses if there are new ones.
func (s side) ClearerOfLost(_, _ []byte) func([][2][]byte) error {
	before := s.losses.Load()
	return func(ranges [][2][]byte) error {
		if s.losses.Load() != before {
			return nil
		}
		return s.ClearLost(ranges)
	}
}

func (s side) ClearLost(ranges [][2][]byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	there := s.there()
	s.lost = boundsOf(without(spansOfBounds(s.lost), spansOfBounds(ranges)))
	for k, v := range there {
		if !s.isLost([]byte(k)) {
			s.records[k], s.dirty = v, true
		}
	}
	return nil
}

func spansOfBounds(ranges [][2][]byte) (spans []span) {
	for _, r := range ranges {
		spans = append(spans, span{paddedToken(r[0]), paddedToken(r[1])})
	}
	return spans
}

func (s side) Marks(p ring.Partition) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.marks[p], nil
}

func (s side) SaveMarks(marks map[ring.Partition][]byte) error {
	s.mu.Lock()
	saving := s.saving
	s.saving = nil
	s.mu.Unlock()
	if saving != nil {
		saving()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.Copy(s.marks, marks)
	return nil
}

func (s side) Commit(bool) error {
	if s.full.Load() {
		return errFull
	}
	return nil
}

var errFull = errors.New("the disk is full")

// testLeaves returns the leaves of a partition in the ring with which each test begins.
func testLeaves(p ring.Partition) leafRange {
	const each = Leaves / partitions
	return leafRange{uint32(p) * each, (uint32(p) + 1) * each}
}
