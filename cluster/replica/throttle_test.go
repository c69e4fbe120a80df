package replica

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/budget"
)

// slowDisk is a disk that delays writes while owed is not 0.
type slowDisk struct {
	*disk
	owed   atomic.Int64
	rested atomic.Int64
	moved  atomic.Uint64
}

func (d *slowDisk) Progress() uint64 { return d.moved.Load() }

func (d *slowDisk) WriteDelay() time.Duration { return time.Duration(d.owed.Load()) }

func (d *slowDisk) NoteDelay(took time.Duration) { d.rested.Add(int64(took)) }

// While the store delays writes, callers do not block and reads continue. No write is lost or
// overtaken.
func TestDelayedWritesDoNotBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &slowDisk{disk: newDisk()}
		r := New(d, Options{Workers: 1})
		defer r.Close()
		k := named("k", 5)
		if err := apply(t, r, k, 1, "0"); err != nil || r.Pressed() || r.Crowded() {
			t.Fatalf("at rest: %v, pressed %v, crowded %v", err, r.Pressed(), r.Crowded())
		}
		d.owed.Store(int64(20 * time.Millisecond))
		var wg sync.WaitGroup
		began := time.Now()
		for i := range 9 {
			wg.Add(1)
			r.Do(&change{key: k, at: hlc.Timestamp(i), text: fmt.Sprint(i + 1), done: func(err error) {
				if err != nil {
					t.Error(err)
				}
				wg.Done()
			}})
		}
		if time.Since(began) != 0 {
			t.Error("the caller was kept waiting")
		}
		if got := value(r, k); got != "0" || !r.Pressed() || r.Crowded() {
			t.Errorf("meanwhile: %q, pressed %v, crowded %v", got, r.Pressed(), r.Crowded())
		}
		time.Sleep(stalledAfter / 2)
		d.owed.Store(0)
		wg.Wait()
		synctest.Wait()
		if got := value(r, k); got != "0123456789" || r.Pressed() || r.waiting.Load() != 0 {
			t.Errorf("afterwards: %q, pressed %v, %d wait", got, r.Pressed(), r.waiting.Load())
		}
		if d.rested.Load() == 0 {
			t.Error("no rest is counted")
		}
	})
}

// However long a store delays writes, new ones are refused only while it makes no progress.
func TestOnlyAStalledStoreRefusesWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &slowDisk{disk: newDisk()}
		r := New(d, Options{Workers: 1})
		defer r.Close()
		var reports atomic.Int64
		r.OnProgress(time.Second/10, func() { reports.Add(1) })
		d.owed.Store(int64(20 * time.Millisecond))
		var wg sync.WaitGroup
		for i := range 40 {
			wg.Add(1)
			r.Do(&change{key: named(fmt.Sprint(i), ring.Token(i)), at: 1, text: "1", done: func(error) { wg.Done() }})
		}
		for range 10 {
			time.Sleep(stalledAfter / 2)
			d.moved.Add(1)
		}
		if r.Crowded() || reports.Load() == 0 || r.waiting.Load() != 40 {
			t.Errorf("while the store moves: crowded %v, %d reports, %d wait", r.Crowded(), reports.Load(), r.waiting.Load())
		}
		if time.Sleep(stalledAfter + time.Second/10); !r.Crowded() {
			t.Error("not crowded although the store stands still")
		}
		if err := r.Repair([]Record{{}}, 0); !errors.Is(err, ErrBusy) {
			t.Errorf("a repair meanwhile: %v", err)
		}
		d.owed.Store(0)
		wg.Wait()
		synctest.Wait()
		if r.Crowded() || r.Pressed() {
			t.Error("crowded when nothing waits")
		}
	})
}

// sized is a change that holds memory.
type sized struct {
	change
	size int
}

func (s *sized) Size() int { return s.size }

func TestWaitingTasksKeepToTheirShareOfTheBudget(t *testing.T) {
	const room = 512 << 20
	budget.Set(func() int64 { return room })
	defer budget.Set(nil)
	d := newDisk()
	r := New(d, Options{Workers: 1})
	defer r.Close()
	k := named("k", 5)
	if err := apply(t, r, k, 1, "0"); err != nil {
		t.Fatal(err)
	}
	release := sync.OnceFunc(d.chill())
	defer release()
	var wg sync.WaitGroup
	do := func(size int) (refused bool) {
		wg.Add(1)
		r.Do(&sized{change{key: k, at: 1, text: "1", done: func(err error) {
			refused = refused || errors.Is(err, ErrBusy)
			wg.Done()
		}}, size})
		return refused
	}
	for _, c := range []struct {
		size    int
		refused bool
	}{{room / waitingShare, false}, {large + 1, false}, {room, true}, {large, false}} {
		if got := do(c.size); got != c.refused {
			t.Errorf("%d bytes: refused %v", c.size, got)
		}
	}
	if r.Crowded() {
		t.Error("crowded because of large tasks")
	}
	for range room/waitingShare/large - 1 {
		if do(large) {
			t.Fatal("refused too early")
		}
	}
	if !do(1) || do(0) {
		t.Error("the bound does not hold")
	}
	if !r.Crowded() {
		t.Error("not crowded")
	}
	release()
	wg.Wait()
	if r.held.Load() != 0 || r.waiting.Load() != 0 || r.Crowded() {
		t.Errorf("afterwards %d bytes, %d tasks", r.held.Load(), r.waiting.Load())
	}
}

func TestTasksThatWaitForTheStoreReserveTheirBytes(t *testing.T) {
	const room = 4 * large
	taken := make([]byte, room)
	defer runtime.KeepAlive(taken)
	budget.Set(func() int64 { return room })
	defer budget.Set(nil)
	d := &slowDisk{disk: newDisk()}
	r := New(d, Options{Workers: 1})
	defer r.Close()
	do := func(size int) error {
		result := make(chan error, 1)
		r.Do(&sized{change{key: named("k", 5), at: 1, text: "1", done: func(err error) { result <- err }}, size})
		d.owed.Store(0)
		return <-result
	}
	if err := do(budget.Small); err != nil {
		t.Errorf("a task that does not wait: %v", err)
	}
	d.owed.Store(int64(time.Millisecond))
	if err := do(budget.Small); !errors.Is(err, ErrBusy) || !errors.Is(err, budget.ErrShort) {
		t.Errorf("a task that waits while no memory is left: %v", err)
	}
	d.owed.Store(int64(time.Millisecond))
	if err := do(budget.Small - 1); err != nil {
		t.Errorf("a small task that waits: %v", err)
	}
}

// reading is a change that reads the value, and notes whether it was parked.
type reading struct {
	change
	parked bool
}

func (*reading) ReadsValue() bool { return true }
func (c *reading) Keep()          { c.parked = true }

// A task that reads a large value does not run on its caller, which may be an event loop.
func TestCostlyTaskRunsOnAWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New(newDisk(), Options{Workers: 1})
		defer r.Close()
		for size, isCostly := range map[int]bool{CostlyRecord / 2: false, CostlyRecord: true} {
			k := named(fmt.Sprint(size), ring.Token(size))
			if err := apply(t, r, k, 1, strings.Repeat("v", size)); err != nil {
				t.Fatal(err)
			}
			task := &reading{change: change{key: k, at: 2, text: "w", done: func(error) {}}}
			r.Do(task)
			if synctest.Wait(); task.parked != isCostly || len(value(r, k)) != size+1 {
				t.Errorf("%d bytes: parked %v, and %d bytes afterwards", size, task.parked, len(value(r, k)))
			}
		}
	})
}
