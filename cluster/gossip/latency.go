package gossip

import (
	"math/bits"
	"sync/atomic"
	"time"
)

const (
	// latencyShift makes the first bucket 8 µs wide. Shorter times need no distinction.
	latencyShift = 13
	// Four buckets for each doubling determine the 95th percentile to about a fifth. 88 buckets
	// reach beyond a minute.
	latencyBuckets = 88
	// latencyWindow is the number of records after which the older ones count half.
	latencyWindow = 1024
	// latencyEvery is the number of records between two computations of the percentile, and before
	// the first.
	latencyEvery = 32
)

// Latency estimates the 95th percentile of recent durations. It is a histogram with buckets on a
// logarithmic scale, which is halved every latencyWindow records. The zero Latency is ready for
// use. Record costs two atomic additions. Concurrent calls may lose a few counts during a halving,
// which does not matter for an estimate.
type Latency struct {
	counts [latencyBuckets]atomic.Uint32
	total  atomic.Uint32 // records since the last halving, plus half of those before
	p95    atomic.Int64
}

// Record adds one duration.
func (l *Latency) Record(d time.Duration) {
	l.counts[bucketOf(d)].Add(1)
	n := l.total.Add(1)
	if n%latencyEvery != 0 {
		return
	}
	l.p95.Store(int64(l.compute()))
	if n >= latencyWindow && l.total.CompareAndSwap(n, n/2) {
		for i := range l.counts {
			l.counts[i].Store(l.counts[i].Load() / 2)
		}
	}
}

// P95 returns the estimate, rounded up to the end of its bucket, or 0 before the first latencyEvery
// records.
func (l *Latency) P95() time.Duration { return time.Duration(l.p95.Load()) }

func (l *Latency) compute() time.Duration {
	var sum, seen uint64
	for i := range l.counts {
		sum += uint64(l.counts[i].Load())
	}
	for i := range l.counts {
		seen += uint64(l.counts[i].Load())
		if seen*100 >= sum*95 {
			return bucketEnd(i)
		}
	}
	return bucketEnd(latencyBuckets - 1)
}

// bucketOf returns the bucket of a duration. In units of 8 µs, 0 to 3 have one bucket each, and
// every doubling from 4 on has four.
func bucketOf(d time.Duration) int {
	u := uint64(max(d, 0)) >> latencyShift
	if u < 4 {
		return int(u)
	}
	exponent := bits.Len64(u) - 3
	return min(4+exponent*4+int(u>>exponent)-4, latencyBuckets-1)
}

// bucketEnd returns the first duration beyond a bucket.
func bucketEnd(i int) time.Duration {
	i++
	if i < 4 {
		return time.Duration(i) << latencyShift
	}
	exponent := (i - 4) / 4
	return time.Duration(4+(i-4)%4) << (exponent + latencyShift)
}
