package admission

import (
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const most = 1024

// backend finishes commands of cost 1 in their order: each after a delay, and no more than one for each step.
type backend struct {
	gate        *Gate
	delay, step time.Duration

	mu    sync.Mutex
	free  time.Time       // from when it can take the next command
	times []time.Duration // of all commands, from their beginning
}

func newBackend(delay, step, distance time.Duration) *backend {
	return &backend{gate: NewLane(most, func() RoundTrip { return RoundTrip{distance, distance} }).Common(), delay: delay, step: step}
}

// run sends a pipeline, and waits for its replies.
func (b *backend) run(c *Client, commands int) {
	woken, replies := make(chan struct{}, 1), new(sync.WaitGroup)
	c.Wake = func() { woken <- struct{}{} }
	for left := commands; left > 0; left-- {
		for !b.gate.Ask(c, 1, left) {
			<-woken
		}
		ticket, took := b.gate.Begin(c, 1, left), b.take()
		replies.Go(func() { time.Sleep(took); b.gate.End(ticket) })
	}
	c.Pass()
	replies.Wait()
}

func (b *backend) take() time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	if now := time.Now(); b.free.Before(now) {
		b.free = now
	}
	b.free = b.free.Add(b.step)
	b.times = append(b.times, time.Until(b.free)+b.delay)
	return b.times[len(b.times)-1]
}

// load lets clients send pipelines for a time, and returns how many each has sent.
func (b *backend) load(clients, depth int, d time.Duration) []int {
	var all sync.WaitGroup
	sent, end := make([]int, clients), time.Now().Add(d)
	for i := range clients {
		all.Go(func() {
			for c := new(Client); time.Now().Before(end); sent[i]++ {
				b.run(c, depth)
			}
		})
	}
	all.Wait()
	return sent
}

// expectRest checks that the gate of a backend without clients stops its periods.
func (b *backend) expectRest(t *testing.T) {
	t.Helper()
	time.Sleep(time.Minute)
	b.gate.mu.Lock()
	defer b.gate.mu.Unlock()
	if b.gate.ticking || b.gate.window.used() != 0 {
		t.Errorf("an idle gate has %+v", b.gate.window)
	}
}

func TestBackendStaysBusyAndPrompt(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct{ delay, step, distance, longest time.Duration }{
		"quick":   {ms, ms / 10, 0, 250 * ms},
		"slow":    {ms, 2 * ms, 0, 350 * ms},
		"distant": {200 * ms, ms / 10, 100 * ms, 900 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, began := newBackend(c.delay, c.step, c.distance), time.Now()
				sent := b.load(100, 50, 30_000*c.step)
				if busy := float64(len(b.times)) * float64(c.step) / float64(time.Since(began)); busy < 0.9 {
					t.Errorf("the backend has worked for %.2f of the time", busy)
				}
				if longest := slices.Max(b.times); longest > c.longest {
					t.Errorf("a command was under way for %v", longest)
				}
				if slices.Max(sent) > slices.Min(sent)+2 {
					t.Errorf("clients have sent %d to %d pipelines", slices.Min(sent), slices.Max(sent))
				}
				b.expectRest(t)
			})
		})
	}
}

// loadInSteps lets clients send pipelines whose commands run one after the other. It returns the longest time that one
// of them was under way.
func (b *backend) loadInSteps(clients, depth int, d time.Duration) time.Duration {
	var all sync.WaitGroup
	longest, end := make([]time.Duration, clients), time.Now().Add(d)
	for i := range clients {
		all.Go(func() {
			for c := new(Client); time.Now().Before(end); {
				longest[i] = max(longest[i], b.runSteps(c, depth))
			}
		})
	}
	all.Wait()
	return slices.Max(longest)
}

func (b *backend) runSteps(c *Client, commands int) time.Duration {
	woken := make(chan struct{}, 1)
	for c.Wake = func() { woken <- struct{}{} }; !b.gate.Ask(c, commands, 1); {
		<-woken
	}
	tickets, began := make([]Ticket, commands), time.Now()
	for i := range tickets {
		tickets[i] = b.gate.Begin(c, 1, commands-i)
	}
	for c.Pass(); len(tickets) > 0; {
		time.Sleep(b.take())
		b.gate.End(tickets[0])
		tickets = tickets[1:]
		for i, ticket := range tickets {
			tickets[i] = b.gate.Postpone(ticket)
		}
	}
	return time.Since(began)
}

func TestStepsKeepTheBackendBusyAndPrompt(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct{ delay, step, distance time.Duration }{
		"in zones": {15 * ms, ms / 4, 8 * ms},
		"slow":     {ms, 2 * ms, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, began := newBackend(c.delay, c.step, c.distance), time.Now()
				if longest := b.loadInSteps(200, 16, 40_000*c.step); longest > 10*period {
					t.Errorf("a pipeline was under way for %v", longest)
				}
				if busy := float64(len(b.times)) * float64(c.step) / float64(time.Since(began)); busy < 0.85 {
					t.Errorf("the backend has worked for %.2f of the time", busy)
				}
				b.expectRest(t)
			})
		})
	}
}

func TestStepsAreLateWhileClientsGiveUp(t *testing.T) {
	for _, patience := range []time.Duration{0, time.Second} {
		w := window{most: most, patience: patience}
		w.reset(0)
		ticket := w.begin(w.size)
		w.endPeriod(RoundTrip{})
		w.postpone(ticket)
		if w.endPeriod(RoundTrip{}); w.isLate() != (patience > 0) {
			t.Errorf("with a patience of %v, %d of the work is late", patience, w.late)
		}
	}
}

func TestBurstOfPromptCommandsGetsTheWholeWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay, windows = 2 * time.Millisecond, 16
		b, began := newBackend(delay, 0, 0), time.Now()
		if b.load(windows, most, delay); time.Since(began) > 2*windows*delay {
			t.Errorf("%d windows of commands have taken %v", windows, time.Since(began))
		}
	})
}

func TestPromptWorkWidensNoWindowWithLateWork(t *testing.T) {
	w := window{most: most}
	w.reset(0)
	w.begin(w.size / 2)
	w.endPeriod(RoundTrip{})
	w.endPeriod(RoundTrip{})
	before := w.size
	for w.wanted = true; w.prompt < 4*most; {
		w.end(w.begin(1))
	}
	if w.size != before {
		t.Errorf("the window has grown from %d to %d", before, w.size)
	}
}

func TestLightClientPassesPipelines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackend(0, time.Millisecond/2, 0)
		var heavy sync.WaitGroup
		heavy.Go(func() { b.load(200, 100, time.Second) }) // a round of turns takes over three seconds
		time.Sleep(4 * time.Second)
		for c, i := new(Client), 0; i < 10; i++ {
			began := time.Now()
			if b.run(c, 1); time.Since(began) > 3*period {
				t.Errorf("command %d has taken %v", i, time.Since(began))
			}
			time.Sleep(100 * time.Millisecond)
		}
		if s := b.gate.lane.Stats(); s.Waiting < 100 || s.Waited == 0 {
			t.Errorf("the heavy clients do not wait: %+v", s)
		}
		heavy.Wait()
	})
}

func TestNewClientsStarveNoOldOne(t *testing.T) {
	var q queue
	old := &Client{wants: quantum}
	q.join(old)
	q.next(time.Now())
	q.join(old)
	for turns := 0; old.place != 0; turns++ {
		if q.join(&Client{wants: 1}); turns > 1000 {
			t.Fatal("the old client gets no turn")
		}
		q.next(time.Now())
	}
}

func TestStuckWorkHoldsUpNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, c := newBackend(time.Millisecond, 0, 0), new(Client)
		var stuck []Ticket
		for !b.gate.lane.IsShut() && b.gate.Ask(c, 1, 1) {
			stuck = append(stuck, b.gate.Begin(c, 1, 1))
		}
		began := time.Now()
		if b.run(c, 100); time.Since(began) > 5*period {
			t.Errorf("the other commands have taken %v", time.Since(began))
		}
		if b.gate.End(stuck[0]); b.gate.window.used() != len(stuck)-1 {
			t.Error("work that moves again does not count")
		}
		for _, ticket := range stuck[1:] {
			b.gate.End(ticket)
		}
		if b.gate.lane.IsShut() {
			t.Error("the gate stays shut")
		}
	})
}

// In random use, no client waits while the window has room, and no work is left in the end.
func TestRandomUse(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			r, g := rand.New(rand.NewPCG(seed, 0)), NewLane(128, func() RoundTrip { return RoundTrip{} }).Common()
			clients := make([]Client, 20)
			var tickets []Ticket
			for range 2000 {
				c, cost := &clients[r.IntN(len(clients))], 1+r.IntN(maxCost)
				g.mu.Lock()
				mayAsk := !c.isWaiting()
				g.mu.Unlock()
				switch step := r.IntN(10); {
				case step < 4 && mayAsk:
					if c.Wake = func() {}; g.Ask(c, cost, 1+r.IntN(50)) {
						tickets = append(tickets, g.Begin(c, cost, 1+r.IntN(50)))
					}
				case step < 7 && len(tickets) > 0:
					i := r.IntN(len(tickets))
					g.End(tickets[i])
					tickets = slices.Delete(tickets, i, i+1)
				case step == 7:
					c.Leave()
				default:
					time.Sleep(time.Duration(r.IntN(30)) * time.Millisecond)
					synctest.Wait()
				}
				g.mu.Lock()
				w, waiting := g.window, g.queue.len()
				g.mu.Unlock()
				if waiting > 0 && w.used() < w.size || w.used() < 0 {
					t.Fatalf("seed %d: %d wait: %+v", seed, waiting, w)
				}
			}
			for i := range clients {
				clients[i].Leave()
			}
			for _, ticket := range tickets {
				g.End(ticket)
			}
			if g.lane.IsShut() || g.window.used() != 0 {
				t.Errorf("seed %d: in the end: %+v", seed, g.window)
			}
		})
	}
}

// A backend that answers nothing for seconds has the work of its first window, and little more, when it goes on.
func TestSlowBackendGetsNoEndlessWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackend(4*time.Second, 0, 0)
		var clients sync.WaitGroup
		clients.Go(func() { b.load(most, 1, time.Millisecond) })
		time.Sleep(b.delay - period)
		b.mu.Lock()
		if b.delay = 0; len(b.times) > most/firstShare*3 {
			t.Errorf("%d commands are under way", len(b.times))
		}
		b.mu.Unlock()
		clients.Wait()
	})
}

// Nodes under a limit of processor time add a delay that no window can shorten.
func TestDelayOfNodesLeavesTheBackendBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay = 130 * time.Millisecond
		b, began := newBackend(delay, time.Millisecond/2, 0), time.Now()
		b.gate.roundTrip = func() RoundTrip { return RoundTrip{Usual: delay / 2} }
		b.load(400, 2, 10*time.Second)
		if busy := float64(len(b.times)) * float64(b.step) / float64(time.Since(began)); busy < 0.9 {
			t.Errorf("the backend has worked for %.2f of the time", busy)
		}
	})
}

// Half of the commands need a node that answers all it has once a second. The others end at once.
func TestSlowNodeAmongQuickOnesGetsNoEndlessWork(t *testing.T) {
	w := window{most: most}
	w.reset(0)
	var slow []Ticket
	for i := range 120 {
		for w.wanted = true; w.used() < w.size; {
			w.end(w.begin(1))
			slow = append(slow, w.begin(1))
		}
		if w.endPeriod(RoundTrip{}); i%12 < 11 {
			continue
		}
		if i > 60 && len(slow) > 2*most/leastShare {
			t.Fatalf("the slow node has %d commands after %d periods", len(slow), i)
		}
		for _, ticket := range slow {
			w.end(ticket)
		}
		slow = nil
	}
}

func TestDisksThatSlowDownLeaveTheWindowOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const quick, slow, flushesInSeries = time.Millisecond, 50 * time.Millisecond, 4
		began := time.Now()
		flush := func() time.Duration {
			if time.Since(began) < time.Second {
				return quick
			}
			return slow
		}
		b := &backend{delay: flushesInSeries * quick, step: time.Millisecond / 4}
		b.gate = NewLane(most, func() RoundTrip { return RoundTrip{Least: flush()} }).Common()
		var before int
		time.AfterFunc(time.Second, func() {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.delay, before = flushesInSeries*slow, len(b.times)
		})
		b.load(100, 16, 11*time.Second)
		if rate := (len(b.times) - before) / 10; rate < 3000 {
			t.Errorf("%d commands end in a second, of 4000 that the backend can take", rate)
		}
	})
}

func TestSlowFlushesUnderLoadWidenNoBounds(t *testing.T) {
	w := window{most: most}
	w.reset(0)
	w.wanted = true
	w.endPeriod(RoundTrip{Least: 50 * time.Millisecond})
	if _, _, largest := w.bounds(); largest != most {
		t.Errorf("the window may grow to %d, want %d", largest, most)
	}
}
