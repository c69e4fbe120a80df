package backup

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestPacerFollowsTheRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var rate, read atomic.Int64
		rate.Store(1 << 10)
		p, began := Pacer{Rate: rate.Load}, time.Now()
		var readers sync.WaitGroup
		for range 4 {
			readers.Go(func() {
				for range 25 {
					_ = p.Take(t.Context(), 1<<20) // the context does not end
					read.Add(1)
				}
			})
		}
		if time.Sleep(time.Minute); read.Load() > 0 {
			t.Errorf("%d MiB at 1 KiB a second", read.Load())
		}
		rate.Store(10 << 20)
		readers.Wait()
		if took := time.Since(began).Round(time.Second); took != 70*time.Second {
			t.Errorf("100 MiB at 10 MiB a second ended after %v", took)
		}
	})
}
