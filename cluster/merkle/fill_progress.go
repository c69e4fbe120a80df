package merkle

import (
	"sync"
	"time"
)

// FillProgress is the progress of other replicas in filling copies of this node. It covers all fills
// since there was none running.
type FillProgress struct {
	Partitions, Done int
	Begun            float64   // the sum of the parts that are copied of the other partitions
	Keys, Bytes      int64     // copied, including data that was present already
	Began, Ended     time.Time // Ended is zero while it runs; both are zero if there was none
}

// Part returns the part of the work that is done, from 0 to 1.
func (r FillProgress) Part() float64 {
	return min((float64(r.Done)+r.Begun)/float64(max(r.Partitions, 1)), 1)
}

// Left estimates the remaining time from the duration of that part. It is 0 when unknown.
func (r *FillProgress) Left(now time.Time) time.Duration {
	if r.Part() == 0 || !r.Ended.IsZero() {
		return 0
	}
	return time.Duration(float64(now.Sub(r.Began)) * (1/r.Part() - 1))
}

// Rate returns the bytes a second of a running fill.
func (r *FillProgress) Rate(now time.Time) float64 {
	return float64(r.Bytes) / max(now.Sub(r.Began), time.Second).Seconds()
}

// fillProgress contains the running Refill, or the last one.
type fillProgress struct {
	mu  sync.Mutex
	now FillProgress // guarded by mu
}

// fillsStarted records the start of fills.
func (k *Keeper) fillsStarted(copies int64) {
	if copies == 0 {
		return
	}
	f := &k.fillProgress
	f.mu.Lock()
	if f.now.Began.IsZero() || !f.now.Ended.IsZero() {
		f.now = FillProgress{Began: time.Now()}
	}
	f.now.Partitions += int(copies)
	k.Metrics.Filling.Add(copies)
	f.mu.Unlock()
}

// fillEnded records that one copy is filled, or does not belong to this node any more.
func (k *Keeper) fillEnded() {
	f := &k.fillProgress
	f.mu.Lock()
	f.now.Done++
	if k.Metrics.Filling.Add(-1) == 0 {
		f.now.Ended = time.Now()
	}
	f.mu.Unlock()
}

// noteReached records that a fill has copied a larger part of its partition. After a failure or at the end, the
// part is 0 again.
func (k *Keeper) noteReached(before, now float64) {
	f := &k.fillProgress
	f.mu.Lock()
	f.now.Begun = max(f.now.Begun+now-before, 0)
	f.mu.Unlock()
}

// addCopied records copied data.
func (k *Keeper) addCopied(keys int, bytes int64) {
	f := &k.fillProgress
	f.mu.Lock()
	f.now.Keys += int64(keys)
	f.now.Bytes += bytes
	f.mu.Unlock()
}

// LastFill returns the running fill or the last one; Began is zero if there was none.
func (k *Keeper) LastFill() FillProgress {
	f := &k.fillProgress
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.now
}
