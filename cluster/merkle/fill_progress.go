package merkle

import (
	"sync"
	"time"
)

// FillProgress is the progress of other replicas in filling copies of this node. It covers all fills
// since there was none running.
type FillProgress struct {
	Partitions, Done int
	Keys, Bytes      int64     // copied, including data that was present already
	Began, Ended     time.Time // Ended is zero while it runs; both are zero if there was none
}

// Left estimates the remaining time from the duration of the finished partitions. It is 0 when
// unknown.
func (r *FillProgress) Left(now time.Time) time.Duration {
	if r.Done == 0 || !r.Ended.IsZero() {
		return 0
	}
	return now.Sub(r.Began) / time.Duration(r.Done) * time.Duration(r.Partitions-r.Done)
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
