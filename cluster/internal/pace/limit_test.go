package pace

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// shareOf takes bytes for some time, and returns the part of the rate that it has got.
func shareOf(t *testing.T, l *Limit, length time.Duration) float64 {
	taken, began := 0, time.Now()
	for time.Since(began) < length && l.Take(t.Context(), 1<<10) == nil {
		taken += 1 << 10
	}
	return float64(taken) / time.Since(began).Seconds() / float64(l.Rate())
}

func TestRatesFollowTheLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for kind := range Backup + 1 {
			var load Load
			l := New(func() Load { return load }, 2).NewLimit(kind, 1<<20)
			for _, c := range []struct {
				load Load
				want [3]float64 // of Repair, Copy and Backup
			}{
				{Load{}, [3]float64{1, 1, 1}},
				{Load{Requests: 1000, Late: time.Second}, [3]float64{1.0 / 64, 1.0 / 3, 0.94}},
				{Load{Requests: 20_000}, [3]float64{1, 1, 1.0 / 8}},
				{Load{Requests: 100, Waiting: 1000}, [3]float64{1.0 / 64, 1.0 / 3, 1.0 / 8}},
				{Load{Requests: 100, Pressed: true}, [3]float64{1.0 / 64, 1.0 / 3, 1.0 / 8}},
				{Load{Requests: 100}, [3]float64{1, 1, 1}},
			} {
				load = c.load
				shareOf(t, l, 2*time.Second)
				if got := shareOf(t, l, 5*time.Second); !isNear(got, c.want[kind]) {
					t.Errorf("beside %+v kind %d has %.3f of its rate, want %.3f", load, kind, got, c.want[kind])
				}
			}
		}
	})
}

func TestFailuresLowerTheRateForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := Idle().NewLimit(Repair, 1<<20)
		for range 100 {
			l.Failed()
		}
		if first, later := shareOf(t, l, 2*time.Second), shareOf(t, l, time.Second); first > 0.7 || !isNear(later, 1) {
			t.Errorf("it has %.2f of its rate, and then %.2f", first, later)
		}
	})
}

func TestWaitersNoticeANewRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var read atomic.Int64
		l, began := Idle().NewLimit(Backup, 1<<10), time.Now()
		var readers sync.WaitGroup
		for range 4 {
			readers.Go(func() {
				for range 25 {
					_ = l.Take(t.Context(), 1<<20) // the context does not end
					read.Add(1)
				}
			})
		}
		if time.Sleep(time.Minute); read.Load() > 0 {
			t.Errorf("%d MiB at 1 KiB a second", read.Load())
		}
		l.SetRate(10 << 20)
		readers.Wait()
		if took := time.Since(began).Round(time.Second); took != 70*time.Second {
			t.Errorf("100 MiB at 10 MiB a second ended after %v", took)
		}
	})
}

func TestAbandonedBytesCostNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := Idle().NewLimit(Backup, 1<<20)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := l.Take(ctx, 1<<30); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("it ended with %v", err)
		}
		if got := shareOf(t, l, 5*time.Second); !isNear(got, 1) {
			t.Errorf("the next caller has %.2f of the rate", got)
		}
	})
}
