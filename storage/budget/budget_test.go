package budget

import (
	"runtime/debug"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/storage/recycle"
)

func TestReservations(t *testing.T) {
	const mib = 1 << 20
	synctest.Test(t, func(t *testing.T) {
		var live, garbage, allocated int64
		process.Store(&ledger{
			room: func() int64 { return 80 * mib }, collect: func() { garbage = 0 },
			heap: func() (int64, int64) { return live + garbage, allocated },
		})
		defer Set(nil)
		expect := func(what string, got, want error) {
			t.Helper()
			if got != want {
				t.Errorf("%s: %v, want %v", what, got, want)
			}
		}
		expect("more than seven eighths", TryReserve(71*mib), ErrTooLarge)
		expect("the first", TryReserve(40*mib), nil)
		expect("beside its promise", TryReserve(40*mib), ErrShort)
		live, allocated = 40*mib, 40*mib
		expect("a kept promise counts once", TryReserve(30*mib), nil)
		live, allocated = 70*mib, 70*mib
		expect("a large one in the last eighth", TryReserve(mib), ErrShort)
		expect("a small one there", TryReserve(Large-1), nil)
		began := time.Now()
		if expect("waiting in vain", Await(t.Context(), mib), ErrShort); time.Since(began) < Patience || !ShortWithin(time.Second) {
			t.Errorf("it has waited %v", time.Since(began))
		}
		live, garbage = 0, 70*mib
		expect("in the place of garbage", Reserve(60*mib), nil)
		expect("once the promise has faded", Reserve(60*mib), nil)
	})
}

// Poll leaves a collection to another goroutine, and does not wait for one that runs.
func TestPollDoesNotWait(t *testing.T) {
	const room = 80 << 20
	synctest.Test(t, func(t *testing.T) {
		var used atomic.Int64
		collected := make(chan int64)
		process.Store(&ledger{
			room: func() int64 { return room }, collect: func() { used.Store(<-collected) },
			heap: func() (int64, int64) { return used.Load(), 0 },
		})
		defer Set(nil)
		for _, c := range []struct {
			live int64
			want error
		}{{0, nil}, {room, ErrShort}} {
			used.Store(room)
			for range 2 {
				if err := Poll(Large); err != ErrShort {
					t.Errorf("before the garbage is collected: %v", err)
				}
				synctest.Wait()
			}
			collected <- c.live
			if synctest.Wait(); ShortWithin(time.Second) != (c.want != nil) || Poll(Large) != c.want {
				t.Errorf("with %d bytes alive: short %v, want %v", c.live, ShortWithin(time.Second), c.want)
			}
			time.Sleep(time.Second)
		}
	})
}

func TestIdleBuffersGiveWayToARequest(t *testing.T) {
	const idle = 64 << 20
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	collect()
	before, _ := Heap()
	for range idle / recycle.Most {
		recycle.Release(make([]byte, 0, recycle.Most))
	}
	Set(func() int64 { return before + idle })
	defer Set(nil)
	err := TryReserve(idle / 2)
	if after, _ := Heap(); err != nil || after-before > idle/2 {
		t.Errorf("the heap has grown by %d bytes: %v", after-before, err)
	}
}
