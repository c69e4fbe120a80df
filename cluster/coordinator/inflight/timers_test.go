package inflight

import (
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/tests/need"
)

func TestTimerInThePastFires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fired := make(chan uint64, 2)
		a := newTimers(func(id uint64, _ Reason) { fired <- id }, slices.Clone, func() {}, func() bool { return false })
		defer a.Close()
		a.Set(1, WakeDeadline, -time.Minute)
		select {
		case <-fired:
		case <-time.After(5 * time.Second):
			t.Fatal("the timer did not fire")
		}
	})
}

// Timers of requests that ended long before their deadline do not accumulate.
func TestTimersOfEndedRequestsAreDropped(t *testing.T) {
	need.Long(t)
	synctest.Test(t, func(t *testing.T) {
		fired := 0
		live := func(all []timerEntry) []timerEntry {
			return slices.DeleteFunc(all, func(e timerEntry) bool { return e.id != 1 })
		}
		a := newTimers(func(uint64, Reason) { fired++ }, live, func() {}, func() bool { return false })
		defer a.Close()
		for id := range uint64(1000) {
			a.Set(id, WakeDeadline, time.Hour)
		}
		time.Sleep(2 * wheelSize * Tick)
		synctest.Wait()
		a.mu.Lock()
		waiting := a.waiting
		a.mu.Unlock()
		if waiting != 1 {
			t.Errorf("%d timers are set for one request", waiting)
		}
		time.Sleep(time.Hour)
		synctest.Wait()
		if fired != 1 {
			t.Errorf("%d timers fired", fired)
		}
	})
}

func TestWheelRestsOnceItsRequestsHaveEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ticks, fired, waits atomic.Uint64 // waits is the id of the only request that does
		live := func(all []timerEntry) []timerEntry {
			return slices.DeleteFunc(all, func(e timerEntry) bool { return e.id != waits.Load() })
		}
		a := newTimers(func(id uint64, _ Reason) { fired.Add(id) }, live, func() {}, func() bool { ticks.Add(1); return false })
		defer a.Close()
		for id := range uint64(20) {
			a.Set(id+1, WakeDeadline, time.Second)
			time.Sleep(50 * time.Millisecond)
		}
		if time.Sleep(time.Second); ticks.Load() > 8 {
			t.Errorf("%d ticks for 20 requests that have ended at once", ticks.Load())
		}
		waits.Store(31)
		a.Set(30, WakeDeadline, time.Second/2)
		a.Set(31, WakeDeadline, time.Second)
		if time.Sleep(time.Second - Tick); fired.Load() != 0 {
			t.Error("a timer has fired early")
		}
		if time.Sleep(4 * Tick); fired.Load() != 31 {
			t.Error("the timer of a waiting request has not fired")
		}
	})
}

func TestTimersFireOnTimeWhileTheWheelRestsAndSkips(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timers = 2000
		var due [timers]time.Time
		var fired atomic.Int64
		fire := func(id uint64, _ Reason) {
			if late := time.Since(due[id]); late < 0 || late > 2*Tick {
				t.Errorf("timer %d is %v late", id, late)
			}
			fired.Add(1)
		}
		a, r := newTimers(fire, slices.Clone, func() {}, func() bool { return false }), rand.New(rand.NewPCG(1, 2))
		defer a.Close()
		some := func() time.Duration { return time.Duration(r.Int64N(int64(time.Millisecond) << r.IntN(10))) }
		for id := range uint64(timers) {
			d := some()
			due[id] = time.Now().Add(d)
			a.Set(id, WakeDeadline, d)
			time.Sleep(some())
		}
		if time.Sleep(time.Second); fired.Load() != timers {
			t.Errorf("%d of %d timers have fired", fired.Load(), timers)
		}
	})
}
