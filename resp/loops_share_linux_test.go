package resp

import (
	"sync"
	"testing"
	"time"
)

// Each call waits for the others, so the test ends only if they run at once.
func TestIdleLoopsTakeSharedWork(t *testing.T) {
	const calls = 3
	l, err := NewLoops(calls - 1)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for _, e := range l.all {
		for !e.asleep.Load() {
			time.Sleep(time.Millisecond)
		}
	}
	var inside sync.WaitGroup
	inside.Add(calls)
	var called [calls]int
	l.Share(calls, func(i int) {
		called[i]++
		inside.Done()
		inside.Wait()
	})
	if called != [calls]int{1, 1, 1} {
		t.Errorf("calls of each number: %v", called)
	}
}
