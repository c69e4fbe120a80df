package progress

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/liveness"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

const (
	peer      ring.NodeID = 2
	roundTrip             = 40 * time.Millisecond
)

// host is a node with one peer, to which the function brings a message.
type host func(m *wire.Message)

func (h host) Tell(_ ring.NodeID, m *wire.Message) bool { h(m); return true }
func (host) RoundTripTo(ring.NodeID) time.Duration      { return roundTrip }
func (host) EndTick() bool                              { return true }

func TestEachRunHasSignsUntilItStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var signs [20]atomic.Int32
		var runs [len(signs)]*Run
		ticker := New(host(func(m *wire.Message) { signs[m.ID].Add(1) }))
		for i := range runs {
			runs[i] = ticker.Keep(Sender{peer, uint64(i)}, new(deadline.Ledger).Start(time.Now(), time.Duration(1+i)*deadline.Every, 0))
			time.Sleep(7 * time.Millisecond)
		}
		for i, r := range runs {
			if time.Sleep(time.Second); r.IsGivenUp() {
				t.Errorf("run %d is given up", i)
			}
			r.Stop()
			signs[i].Store(0)
		}
		time.Sleep(time.Second)
		for i, r := range runs {
			if n := signs[i].Load(); n > 0 || !r.IsGivenUp() {
				t.Errorf("run %d has had %d signs after its end; given up: %v", i, n, r.IsGivenUp())
			}
		}
	})
}

// pair is the two ends of a request, and the link between them.
type pair struct {
	ticker   *Ticker
	sent     time.Time
	receiver deadline.Deadline

	mu     sync.Mutex // guards the rest
	random *rand.Rand
	sender deadline.Deadline
	slow   time.Duration // the longest time of a message
}

const leastTimeout = deadline.Every + liveness.LapseAfter

func newPair(seed uint64) *pair {
	p := &pair{sent: time.Now(), random: rand.New(rand.NewPCG(seed, 0)), slow: liveness.LapseAfter}
	p.sender = new(deadline.Ledger).Start(p.sent, leastTimeout+p.draw(time.Second), time.Duration(seed%2)*liveness.Limit)
	p.receiver = p.sender
	p.ticker = New(host(func(*wire.Message) {
		time.AfterFunc(p.slow-1-p.draw(p.slow)/time.Duration(1+seed%9), p.arrive)
	}))
	return p
}

func (p *pair) draw(most time.Duration) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Duration(p.random.Int64N(int64(most)))
}

func (p *pair) arrive() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now := time.Now(); p.sender.WaitsFor(now, p.sent, p.sent) > 0 {
		p.sender.HeardSign(now)
	}
}

func (p *pair) hasGivenUp() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.sender.WaitsFor(time.Now(), p.sent, p.sent) < 0
}

// taking returns a receiver whose run takes time without a message, as long as it has signs.
func taking(p *pair, more func(now time.Time)) func() bool {
	run := p.ticker.Keep(Sender{peer, 1}, p.receiver)
	time.AfterFunc(p.draw(20*time.Second), run.Stop)
	return func() bool {
		more(time.Now())
		return p.receiver.MayBegin(time.Now()) && !run.IsGivenUp()
	}
}

// No write may begin once its sender has given up. That holds for each reason for more time, and for any delay of
// the messages.
func TestNoWriteBeginsAfterItsSenderGivesUp(t *testing.T) {
	for name, start := range map[string]func(p *pair) (mayBegin func() bool){
		"slow work": func(p *pair) func() bool {
			return func() bool {
				p.receiver.Prolong(time.Now().Add(liveness.Allowance))
				return p.receiver.MayBegin(time.Now())
			}
		},
		"a claim that comes at any time": func(p *pair) func() bool {
			p.slow = roundTrip / 2
			return func() bool {
				p.ticker.Sign(Sender{peer, 1}, &p.receiver, time.Now())
				return p.receiver.MayBegin(time.Now())
			}
		},
		"work": func(p *pair) func() bool {
			return taking(p, func(now time.Time) { p.receiver.AllowWork(now, time.Second) })
		},
		"a queue": func(p *pair) func() bool {
			return taking(p, func(time.Time) { p.receiver.Excuse(time.Second) })
		},
		"a handover": func(p *pair) func() bool {
			return taking(p, func(now time.Time) { p.receiver.AllowHandover(now, time.Second, 1) })
		},
	} {
		extended := 0
		for seed := range uint64(200) {
			synctest.Test(t, func(t *testing.T) {
				p := newPair(seed)
				first, mayBegin, isExtended := p.receiver, start(p), false
				for range 60 {
					time.Sleep(p.draw(time.Duration(1+seed%4) * 450 * time.Millisecond))
					begins := mayBegin()
					if begins && p.hasGivenUp() {
						t.Fatalf("%s, seed %d: the write may begin after its sender has given up", name, seed)
					}
					isExtended = isExtended || begins && !first.MayBegin(time.Now())
				}
				if time.Sleep(time.Minute); isExtended {
					extended++
				}
			})
		}
		if extended < 50 {
			t.Errorf("%s: only %d writes have got more time", name, extended)
		}
	}
}

func TestSignsOfWorkNeedProgress(t *testing.T) {
	for name, c := range map[string]struct {
		happens   func(*Ticker, *Run)
		isGivenUp bool
	}{
		"it hangs":         {func(a *Ticker, _ *Run) { move(a, time.Second); time.Sleep(2 * time.Second) }, true},
		"it gets on":       {func(a *Ticker, _ *Run) { move(a, 2*liveness.Limit) }, false},
		"it has a step":    {func(_ *Ticker, r *Run) { r.AllowWork(time.Now(), time.Minute); time.Sleep(time.Minute) }, false},
		"that step hangs":  {func(_ *Ticker, r *Run) { r.AllowWork(time.Now(), time.Second); time.Sleep(time.Minute) }, true},
		"it can only wait": {func(_ *Ticker, r *Run) { r.KeepOn(); time.Sleep(time.Minute) }, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			a := New(host(func(*wire.Message) {}))
			r := a.KeepWorking(Sender{peer, 1}, new(deadline.Ledger).Start(time.Now(), time.Second, 0))
			if c.happens(a, r); r.IsGivenUp() != c.isGivenUp {
				t.Errorf("%s: the run is given up: %v", name, !c.isGivenUp)
			}
			r.Stop()
			time.Sleep(time.Second)
		})
	}
}

// move lets slow work get on for a time.
func move(t *Ticker, length time.Duration) {
	for end := time.Now().Add(length); time.Now().Before(end); time.Sleep(liveness.LongWait) {
		t.Moved()
	}
}
