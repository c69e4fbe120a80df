package replica

import (
	"errors"
	"fmt"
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
}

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
		time.Sleep(refuseAfter / 2)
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

// After long delays new writes are refused, until none is delayed any more.
func TestLongDelaysRefuseWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &slowDisk{disk: newDisk()}
		r := New(d, Options{Workers: 1})
		defer r.Close()
		d.owed.Store(int64(20 * time.Millisecond))
		var wg sync.WaitGroup
		for i := range 40 {
			wg.Add(1)
			r.Do(&change{key: named(fmt.Sprint(i), ring.Token(i)), at: 1, text: "1", done: func(error) { wg.Done() }})
		}
		time.Sleep(refuseAfter)
		d.owed.Store(int64(time.Millisecond)) // otherwise maxDelay would end the wait
		for range 10 {
			time.Sleep(maxDelay / 10)
		}
		synctest.Wait()
		if !r.Crowded() {
			t.Error("not crowded after a long rest")
		}
		if r.Spares(1) {
			t.Error("small writes are spared although they are the crowd")
		}
		wg.Add(1)
		r.Do(&sized{change{key: named("larger", 99), at: 1, text: "1", done: func(error) { wg.Done() }}, budget.Small})
		if !r.Spares(1) || r.Spares(budget.Small) {
			t.Error("behind a larger write, only small ones must be spared")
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

func TestWaitingTasksAreBoundedInBytes(t *testing.T) {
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
	}{{maxLargeBytes, false}, {large + 1, true}, {large, false}} {
		if got := do(c.size); got != c.refused {
			t.Errorf("%d bytes: refused %v", c.size, got)
		}
	}
	if r.Crowded() {
		t.Error("crowded because of large tasks")
	}
	for range maxWaitingBytes/large - 1 {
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
	if r.held.Load() != 0 || r.heldLarge.Load() != 0 || r.waiting.Load() != 0 || r.Crowded() {
		t.Errorf("afterwards %d bytes, %d tasks", r.held.Load(), r.waiting.Load())
	}
}

// The effects of a large transaction delay the store for a while, so small writes are spared behind them.
func TestSmallWritesAreSparedBehindATransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New(newDisk(), Options{Workers: 1})
		defer r.Close()
		large, s, g := &change{key: named("k", 5), at: 1, text: strings.Repeat("v", budget.Small)}, new(Scratch), r.NewGroup()
		g.Lock(1, func(int) ring.Token { return large.key.Token }, true)
		_, loadErr := g.Load(s, large.key, true)
		write, applyErr := large.Apply(s)
		g.Stage(s, large.key, write)
		if err := errors.Join(loadErr, applyErr, g.Store()); err != nil {
			t.Error(err)
		}
		g.Unlock()
		if time.Sleep(15 * time.Second); !r.Spares(1) {
			t.Error("not spared while a busy machine may still compact the effects")
		}
		if time.Sleep(largeBacklog); r.Spares(1) {
			t.Error("spared for ever")
		}
	})
}
