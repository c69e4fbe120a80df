package hot

import (
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/ring"
)

const (
	// HalfLife is the time after which the weight of a request has halved.
	HalfLife = 5 * time.Second
	// SamplesPerSecond is the number of samples of a busy stream. The rate of a key with a
	// hundredth of the requests is then accurate to about a tenth, for one or two thousandths of a
	// processor.
	SamplesPerSecond = 2000
	// strideFor is the shortest time between two choices of the stride, except that a stride that
	// is too small grows at once.
	strideFor = 200 * time.Millisecond
	// maxStride bounds the number of requests that one sample represents.
	maxStride = 1 << 14
	// leastSeconds prevents rates from being computed over too short a time.
	leastSeconds = 1.0
)

// A key becomes hot at these thresholds of the reads that a node coordinates, and stays hot above
// half of either. Below them a key is no burden to the few replicas that serve it, and is better
// cached by these than by all.
const (
	EnterRate  = 100.0    // reads a second
	EnterShare = 1.0 / 64 // of all reads
)

// Tracker samples the requests of a node.
type Tracker struct {
	Reads, Writes Stream
	hot           atomic.Pointer[set]
	enter         float64 // EnterRate, or the argument of New
	mu            sync.Mutex
	scratch       []ring.Token // guarded by mu: reused by Tick
}

// Stream samples the reads or the writes of a node, which the caller numbers from 1.
type Stream struct {
	next atomic.Uint64 // number of the next request to sample; changes under mu
	mu   sync.Mutex
	// The fields below are guarded by mu.
	base    uint64 // first request of the range that the next sample represents
	length  uint64 // length of that range
	stride  uint64 // length of later ranges
	random  rand.PCG
	taken   int    // samples since the stride was last chosen or doubled
	seen    uint64 // number of requests when the stride was chosen
	chosen  time.Time
	last    time.Time // time of the last decay
	seconds float64   // time in which requests were counted, decayed like the counts
	keys    *Summary
	parts   []float64 // by partition
}

// New returns a Tracker whose random choices follow from seed. Enter is the rate in reads a second
// at which a key becomes hot; 0 means EnterRate.
func New(seed uint64, enter float64) *Tracker {
	if enter == 0 {
		enter = EnterRate
	}
	t := &Tracker{enter: enter}
	for i, s := range t.streams() {
		s.keys, s.base, s.stride, s.length = NewSummary(counters), 1, 1, 1
		s.random.Seed(seed, uint64(i))
		s.next.Store(1)
	}
	return t
}

func (t *Tracker) streams() [2]*Stream { return [2]*Stream{&t.Reads, &t.Writes} }

// Due reports whether request number n must be sampled.
func (s *Stream) Due(n uint64) bool { return n >= s.next.Load() }

// Sample counts request number n for all requests since the last sample. If two requests are due at
// once, the later one is skipped.
func (s *Stream) Sample(n uint64, token ring.Token, part ring.Partition, db uint8, key []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.Due(n) {
		return
	}
	s.base += s.length
	weight := float64(s.length)
	if s.base <= n { // an earlier request was due, but was never sampled
		weight += float64(n + 1 - s.base)
		s.base = n + 1
	}
	s.keys.Add(token, db, key, weight)
	for int(part) >= len(s.parts) {
		s.parts = append(s.parts, 0)
	}
	s.parts[part] += weight
	if s.taken++; s.taken >= SamplesPerSecond && s.stride < maxStride {
		s.stride, s.taken = 2*s.stride, 0 // the rate has grown, and the next Tick would be too late
	}
	s.draw()
}

// draw chooses the next sample. The caller holds mu.
func (s *Stream) draw() {
	s.length = s.stride
	s.next.Store(s.base + s.random.Uint64()%s.length)
}

// tick decays the counts up to now and chooses the stride. N is the number of requests so far. The
// caller holds mu.
func (s *Stream) tick(now time.Time, n uint64) {
	passed := now.Sub(s.last).Seconds()
	if s.last.IsZero() || passed < 0 {
		s.last, s.chosen, s.seen = now, now, n
		return
	}
	factor := math.Exp2(-passed / HalfLife.Seconds())
	s.keys.Decay(factor)
	for i := range s.parts {
		s.parts[i] *= factor
	}
	s.seconds = (s.seconds + passed) * factor
	s.last = now
	if passed = now.Sub(s.chosen).Seconds(); passed < strideFor.Seconds() {
		return // too short a time for a rate
	}
	stride := uint64(min(max(math.Ceil(float64(n-s.seen)/passed/SamplesPerSecond), 1), maxStride))
	s.chosen, s.seen, s.taken = now, n, 0
	if stride < s.stride { // the next sample may be far away
		s.base, s.stride = n+1, stride
		s.draw()
	}
	s.stride = stride
}

// rate converts a count to a rate per second. The caller holds mu.
func (s *Stream) rate(count float64) float64 { return count / max(s.seconds, leastSeconds) }

// Tick decays the counts and updates the set of hot keys. It must be called a few times a second,
// with the number of reads and writes so far.
func (t *Tracker) Tick(now time.Time, reads, writes uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.Writes.mu.Lock()
	t.Writes.tick(now, writes)
	t.Writes.mu.Unlock()
	before := t.hot.Load()
	s := &t.Reads
	s.mu.Lock()
	s.tick(now, reads)
	t.scratch = t.scratch[:0]
	total := s.keys.Total()
	s.keys.Keys(total*EnterShare/2, func(k Key) {
		sure, need := k.Count-k.Err, 1.0
		if before.has(k.Token) {
			need = 0.5
		}
		if sure >= need*EnterShare*total && s.rate(sure) >= need*t.enter {
			t.scratch = append(t.scratch, k.Token)
		}
	})
	s.mu.Unlock()
	if !before.is(t.scratch) {
		t.hot.Store(newSet(t.scratch))
	}
}

// Hot reports whether the key of a token is hot among the reads.
func (t *Tracker) Hot(token ring.Token) bool { return t.hot.Load().has(token) }

// HotKeys returns the number of hot keys.
func (t *Tracker) HotKeys() int { return t.hot.Load().len() }
