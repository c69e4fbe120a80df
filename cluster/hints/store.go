package hints

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/internal/pace"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// Engine stores the hints.
type Engine interface {
	// TryGet reads a record without I/O: ready is false when the disk is needed.
	TryGet(dst, key []byte) (value []byte, found, ready bool, err error)
	// Scan calls fn with the records from lower up to, but not including, upper, in order, until fn
	// returns false.
	Scan(lower, upper []byte, fn func(key, value []byte) bool) error
}

// Options configure a Store; the zero value selects the defaults.
type Options struct {
	// MaxBytes bounds the total size of the hints of each target. Default: DefaultMaxBytes.
	MaxBytes int64
	// MaxAge is how long a hint is kept. Default: DefaultMaxAge.
	MaxAge time.Duration
	// Now is the clock of MaxAge; nil is time.Now.
	Now func() time.Time
	// Dropped is called with the token of a hint that was not kept; may be nil. It must not block,
	// because a key's lock may be held.
	Dropped func(target ring.NodeID, t ring.Token)
	// Go runs a function in the background and returns at once; nil starts a goroutine for each.
	Go func(fn func())
	// Pacer paces replays; nil is that of an idle node.
	Pacer *pace.Pacer
}

const (
	// DefaultMaxBytes is what a node misses in a quarter of an hour at 5,000 writes a second of 1
	// KiB objects.
	DefaultMaxBytes = 4 << 30
	// DefaultMaxAge is one day. After a longer absence, anti-entropy is as good.
	DefaultMaxAge = 24 * time.Hour
)

// Store creates and counts the records of hints.
type Store struct {
	engine Engine
	o      Options

	mu      sync.Mutex
	targets map[ring.NodeID]*target // guarded by mu
	limits  limits                  // guarded by mu
}

type limits struct {
	bytes int64
	age   time.Duration
}

// tally is a number of hints and their total size.
type tally struct{ count, bytes int64 }

func (t *tally) add(count, bytes int64) {
	t.count += count
	t.bytes += bytes
}

// target is the state of one node's hints.
type target struct {
	tally
	oldest    time.Time // lower bound for the creation times; zero if there never was a hint
	delivered time.Time // see DeliveredUpTo
	dropped   uint64
	sent      uint64
	adds      uint64 // calls of Add
	// uncertain is the number of changes that may have been counted wrongly.
	uncertain int
	recent    *tally // changes since the snapshot of a running recount; else nil
	// counted is the start of a running recount, and afterwards the earliest time of the next one.
	counted time.Time
}

// restFactor is the pause before the next recount, as a multiple of the duration of the last one. A
// long absence leaves millions of hints, and a full cache or disk causes doubts every second.
const restFactor = 20

// change updates the counts after a hint was added or ended.
func (t *target) change(count, bytes int64) {
	t.add(count, bytes)
	if t.recent != nil {
		t.recent.add(count, bytes)
	}
}

// owed reports whether there are, or may be, hints.
func (t *target) owed() bool { return t.count != 0 || t.uncertain > 0 || t.recent != nil }

// New returns a store for the hints in engine, which are not counted yet.
func New(engine Engine, o Options) *Store {
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Dropped == nil {
		o.Dropped = func(ring.NodeID, ring.Token) {}
	}
	if o.Pacer == nil {
		o.Pacer = pace.Idle()
	}
	if o.Go == nil {
		o.Go = func(fn func()) { go fn() }
	}
	s := &Store{engine: engine, o: o, targets: make(map[ring.NodeID]*target)}
	s.SetLimits(o.MaxBytes, o.MaxAge)
	return s
}

// SetLimits changes the bounds; zero selects the default.
func (s *Store) SetLimits(maxBytes int64, maxAge time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.limits = limits{cmp.Or(maxBytes, DefaultMaxBytes), cmp.Or(maxAge, DefaultMaxAge)}
}

// of returns a target's entry. The caller holds mu.
func (s *Store) of(id ring.NodeID) *target {
	t := s.targets[id]
	if t == nil {
		t = new(target)
		s.targets[id] = t
	}
	return t
}

// Add counts a hint and appends its record to beside, unless it exists already. Size is that of the
// object. The caller holds the key's lock, and stores beside together with the object; if that
// fails, it calls Undo. Add returns false when the bound is reached and no hint is kept.
//
// Add looks for an existing hint in memory only. If the disk were needed, it writes the hint in any
// case, and a recount corrects the counts.
func (s *Store) Add(beside []replica.Record, id ring.NodeID, k replica.Key, size int) ([]replica.Record, bool) {
	s.mu.Lock()
	s.of(id).adds++
	s.mu.Unlock()
	name := AppendKey(nil, id, k)
	_, found, ready, err := s.engine.TryGet(nil, name)
	if found && ready && err == nil {
		return beside, true
	}
	now, bytes := s.o.Now(), int64(len(k.Name)+size)
	s.mu.Lock()
	t := s.of(id)
	full := t.bytes+bytes > s.limits.bytes
	switch {
	case full:
		t.dropped++
	case ready && err == nil:
		t.change(1, bytes)
	default:
		t.uncertain++
	}
	if !full && (t.oldest.IsZero() || now.Before(t.oldest)) {
		t.oldest = now
	}
	s.mu.Unlock()
	if full {
		s.o.Dropped(id, k.Token)
		return beside, false
	}
	return append(beside, replica.Record{Key: name, Value: appendValue(nil, now, bytes)}), true
}

// Undo records that the counts of a target may be wrong, because a batch that Add or End had
// counted was lost or not stored.
func (s *Store) Undo(id ring.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.of(id).uncertain++
}

// Adds returns the number of calls of Add for a target, whether or not a hint existed already.
// While it does not change, the target has missed nothing new.
func (s *Store) Adds(id ring.NodeID) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.of(id).adds
}

// HasHints reports whether a target has, or may have, hints.
func (s *Store) HasHints(id ring.NodeID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.targets[id]
	return t != nil && t.owed()
}

// Has reports whether there is a hint of a key for a node. Ready is false when the disk is needed.
// For a lasting answer the caller must hold the key's lock.
func (s *Store) Has(id ring.NodeID, k replica.Key) (found, ready bool, err error) {
	_, found, ready, err = s.engine.TryGet(nil, AppendKey(nil, id, k))
	return found, ready, err
}

// End counts the end of a hint and appends its removal to beside; see Add. Delivered means that the
// target has the object. Otherwise the hint is dropped.
func (s *Store) End(beside []replica.Record, h *Hint, delivered bool) []replica.Record {
	if !delivered {
		s.o.Dropped(h.Target, h.Key.Token) // first, so that the missed write is on record at all times
	}
	s.mu.Lock()
	t := s.of(h.Target)
	t.change(-1, -h.Size)
	if delivered {
		t.sent++
	} else {
		t.dropped++
	}
	s.mu.Unlock()
	return append(beside, replica.Record{Key: AppendKey(nil, h.Target, h.Key)})
}

// Expired reports whether a hint is older than the limit.
func (s *Store) Expired(h *Hint) bool {
	s.mu.Lock()
	age := s.limits.age
	s.mu.Unlock()
	return s.o.Now().Sub(h.Made) > age
}

// Count counts a hint from before the start. The record must come from a snapshot that was taken
// before the first Add.
func (s *Store) Count(k, value []byte) error {
	h, err := Parse(k, value)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.of(h.Target)
	t.change(1, h.Size)
	if t.oldest.IsZero() || h.Made.Before(t.oldest) {
		t.oldest = h.Made
	}
	return nil
}

// Doubtful returns the targets that should be recounted now.
func (s *Store) Doubtful() (ids []ring.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, t := range s.targets {
		if t.uncertain > 0 && t.recent == nil && !time.Now().Before(t.counted) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// BeginCount starts a recount. It must be called at the moment of the snapshot, while no task holds
// a key's lock.
func (s *Store) BeginCount(id ring.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.of(id)
	t.uncertain, t.recent, t.counted = 0, new(tally), time.Now()
}

// EndCount ends a recount with the number and size of the hints in the snapshot. With an error the
// recount is repeated later.
func (s *Store) EndCount(id ring.NodeID, count, bytes int64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.of(id)
	if err == nil {
		t.tally = tally{t.recent.count + count, t.recent.bytes + bytes}
	} else {
		t.uncertain++
	}
	t.recent = nil
	t.counted = time.Now().Add(restFactor * time.Since(t.counted))
}

// Stat describes the hints for one node.
type Stat struct {
	Target  ring.NodeID
	Count   int64
	Bytes   int64
	Oldest  time.Time // lower bound for the creation time of the oldest; zero if there is none
	Sent    uint64    // ended because the target has the object, since the start
	Dropped uint64    // not kept, since the start
}

// Stats returns the hints of every node that ever missed a write, sorted by id.
func (s *Store) Stats() (stats []Stat) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, t := range s.targets {
		stat := Stat{Target: id, Count: max(t.count, 0), Bytes: max(t.bytes, 0), Sent: t.sent, Dropped: t.dropped}
		if stat.Count > 0 {
			stat.Oldest = t.oldest
		}
		stats = append(stats, stat)
	}
	slices.SortFunc(stats, func(a, b Stat) int { return cmp.Compare(a.Target, b.Target) })
	return stats
}

// Targets returns the nodes for which there are, or may be, hints.
func (s *Store) Targets() (ids []ring.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, t := range s.targets {
		if t.owed() {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// Outstanding reports whether any hint has a token from lo up to, but not including, hi. The hints for
// the targets in except do not count.
func (s *Store) Outstanding(lo, hi ring.Token, except ...ring.NodeID) (found bool, err error) {
	for _, id := range s.Targets() {
		if slices.Contains(except, id) {
			continue
		}
		lower, upper := Bounds(id, lo, hi)
		err = s.engine.Scan(lower, upper, func(_, _ []byte) bool {
			found = true
			return false
		})
		if found || err != nil {
			return found, err
		}
	}
	return false, nil
}

// Page returns up to limit hints of a target, sorted by engine key. It continues after the engine
// key that the previous page returned as last; nil starts at the first. An empty page is the end.
func (s *Store) Page(id ring.NodeID, after []byte, limit int) (page []Hint, last []byte, err error) {
	lower, upper := Bounds(id, 0, ring.TokenEnd)
	if after != nil {
		lower = append(slices.Clone(after), 0)
	}
	var bad error
	err = s.engine.Scan(lower, upper, func(k, value []byte) bool {
		h, err := Parse(slices.Clone(k), value)
		if err != nil {
			bad = err
			return false
		}
		page = append(page, h)
		last = append(last[:0], k...)
		return len(page) < limit
	})
	if err == nil {
		err = bad
	}
	return page, last, err
}

// Passed is called after a pass over all hints of a target: those that are left were made at or
// after oldest.
func (s *Store) Passed(id ring.NodeID, oldest time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.of(id)
	t.oldest = oldest
	if t.recent == nil {
		t.counted = time.Time{} // few hints are left, mostly
	}
}

// DeliveredUpTo returns when the last pass began that has delivered or dropped every object, or the zero time. A
// hint that it has left stands only for later writes.
func (s *Store) DeliveredUpTo(id ring.NodeID) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.of(id).delivered
}

func (s *Store) setDelivered(id ring.NodeID, upTo time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.of(id).delivered = upTo
}
