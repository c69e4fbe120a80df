package work

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Background work begins at once, on an idle goroutine if there is one. Idle goroutines end.
func TestBackgroundReusesIdleGoroutines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var started, ran atomic.Int32
		g := NewGroup(func() { started.Add(1) })
		check := func(what string, goroutines, functions int32) {
			t.Helper()
			synctest.Wait()
			if started.Load() != goroutines || ran.Load() != functions {
				t.Errorf("%s: %d goroutines were started, want %d, and ran %d functions, want %d", what, started.Load(), goroutines, ran.Load(), functions)
			}
		}
		one := func() { ran.Add(1) }
		g.Background(one)
		check("the first function", 1, 1)
		g.Background(one)
		check("the next one", 1, 2)
		var hold sync.WaitGroup
		hold.Add(1)
		for range 3 {
			g.Background(func() { one(); hold.Wait() })
		}
		check("three at once", 3, 5)
		hold.Done()
		time.Sleep(idleFor + time.Second)
		g.Background(one)
		check("after a pause", 4, 6)
		g.Cancel()
		g.Wait()
	})
}

// The goroutines of a peak do not stay because there is always a little to do.
func TestBackgroundShrinksAfterAPeak(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hold sync.WaitGroup
		g := NewGroup(func() {})
		before := runtime.NumGoroutine()
		hold.Add(1)
		for range 80 {
			g.Background(hold.Wait)
		}
		synctest.Wait()
		hold.Done()
		for range 2 * idleFor / (100 * time.Millisecond) {
			time.Sleep(100 * time.Millisecond)
			g.Background(func() {})
		}
		synctest.Wait()
		if left := runtime.NumGoroutine() - before; left > 2 {
			t.Errorf("%d goroutines run a little work", left)
		}
		g.Cancel()
		g.Wait()
	})
}

func TestAClosedGroupRefuses(t *testing.T) {
	g := NewGroup(func() {})
	ran := make(chan bool, 2)
	if !g.TryGo(func() { ran <- true }) || !g.TryBackground(func() { ran <- true }) {
		t.Error("an open group refuses")
	}
	<-ran
	<-ran
	g.Cancel()
	g.Wait()
	if g.TryGo(func() { t.Error("it runs") }) || g.TryBackground(func() { t.Error("it runs") }) {
		t.Error("a closed group accepts")
	}
}
