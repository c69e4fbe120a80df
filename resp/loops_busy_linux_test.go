package resp

import (
	"testing"
	"time"
)

func TestLoopIsBusyFromItsLastSleepOn(t *testing.T) {
	l, err := NewLoops(1)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	const work = 5 * time.Millisecond
	for end := time.Now().Add(time.Minute); time.Now().Before(end); { // until the loop has slept before its work
		time.Sleep(work)
		posted, busy := time.Now(), time.Duration(0)
		w := &loopCall{run: func() { time.Sleep(work); busy = l.BusyFor() }, done: make(chan struct{})}
		l.all[0].post(w)
		if <-w.done; busy < work {
			t.Fatalf("busy for %v after %v of work", busy, work)
		}
		if busy <= time.Since(posted) {
			return
		}
	}
	t.Error("a sleep counts as work")
}
