package admission

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// loop stands for the event loop of the clients. Ask reserves nothing, so without it any number of them could pass
// a gate before the first one begins.
var loop sync.Mutex

// runOn runs one command on a slot, as a session does, and returns how long it has waited for its turn.
func runOn(l *Lane, c *Client, slot int, work func()) (waited time.Duration) {
	woken, began := make(chan struct{}, 1), time.Now()
	c.Wake = func() { woken <- struct{}{} }
	loop.Lock()
	g := l.GateOf(slot)
	for ; !g.Ask(c, 1, 1); g = l.GateOf(slot) {
		loop.Unlock()
		<-woken
		loop.Lock()
	}
	if g.IsBusy() {
		defer g.Count(slot).Add(-1)
	}
	ticket := g.Begin(c, 1, 1)
	c.Pass()
	loop.Unlock()
	waited = time.Since(began)
	work()
	g.End(ticket)
	return waited
}

func TestHotSlotsHoldUpNoOthers(t *testing.T) {
	for _, c := range []struct {
		name    string
		slots   int
		each    time.Duration // of a command, while it has its slot
		settled time.Duration
	}{
		{"dear commands", 1, 10 * time.Millisecond, 3 * period},
		{"cheap commands", 1, time.Millisecond, 4 * period},
		{"long scripts", 1, 3 * time.Second, 3 * period},
		{"two slots", 2, 10 * time.Millisecond, 20 * period},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, end := NewLane(most, func() RoundTrip { return RoundTrip{} }), time.Now().Add(10*time.Second)
			var clients sync.WaitGroup
			for slot := range c.slots {
				lock := make(chan struct{}, 1)
				for range 1000 {
					clients.Go(func() {
						for client := new(Client); time.Now().Before(end); {
							runOn(l, client, slot, func() { lock <- struct{}{}; time.Sleep(c.each); <-lock })
						}
					})
				}
			}
			time.Sleep(c.settled + time.Millisecond)
			for client, slot := new(Client), 100; time.Now().Before(end); slot++ {
				if waited := runOn(l, client, slot, func() { time.Sleep(20 * time.Millisecond) }); waited > 0 {
					t.Errorf("%s: another key has waited for %v", c.name, waited)
					break
				}
			}
			clients.Wait()
			if time.Sleep(time.Second); l.Common() == nil || l.IsShut() {
				t.Errorf("%s: an idle lane has %+v", c.name, l.routes.Load())
			}
		})
	}
}

func TestLoadOnManySlotsKeepsOneWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, end := NewLane(most, func() RoundTrip { return RoundTrip{} }), time.Now().Add(3*time.Second)
		var clients sync.WaitGroup
		processor := make(chan struct{}, 1)
		for slot := range 500 {
			clients.Go(func() {
				for client := new(Client); time.Now().Before(end); {
					runOn(l, client, slot%50, func() { processor <- struct{}{}; time.Sleep(5 * time.Millisecond); <-processor })
					if l.Common() == nil {
						t.Error("a slot is hot")
						return
					}
				}
			})
		}
		clients.Wait()
	})
}
