package admission

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// try sends one command, and reports whether its reply has come within a time.
func (b *backend) try(timeout time.Duration) bool {
	woken, end := make(chan struct{}, 1), time.Now().Add(timeout)
	c := &Client{Wake: func() { woken <- struct{}{} }}
	defer c.Leave()
	for !b.gate.Ask(c, 1, 1) {
		select {
		case <-woken:
		case <-time.After(time.Until(end)):
			return false
		}
	}
	ticket := b.gate.Begin(c, 1, 1)
	time.Sleep(b.take())
	b.gate.End(ticket)
	return time.Now().Before(end)
}

// Clients that give up after a second offer three times what the backend can do. A client without a timeout is among them.
func TestWorkGoesToClientsThatStillWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const step, timeout, length = 2 * time.Millisecond, time.Second, 10 * time.Second
		b := newBackend(0, step, 0)
		var clients sync.WaitGroup
		var served atomic.Int64
		clients.Go(func() {
			for end := time.Now().Add(length); time.Now().Before(end); {
				if !b.try((outlasts + 1) * timeout) {
					t.Error("the patient client is starved")
				}
			}
		})
		for range 3 * length / step {
			clients.Go(func() {
				if b.try(timeout) {
					served.Add(1)
				}
			})
			time.Sleep(step / 3)
		}
		isCrowded := b.gate.lane.IsCrowded()
		if clients.Wait(); float64(served.Load()) < 0.8*float64(length/step) {
			t.Errorf("%d commands were answered in time, of %d that the backend has run", served.Load(), len(b.times))
		}
		if time.Sleep(2 * crowdedFor); !isCrowded || b.gate.lane.IsCrowded() {
			t.Errorf("the lane is crowded: %v in the spike, and %v after it", isCrowded, b.gate.lane.IsCrowded())
		}
	})
}
