package pace

import (
	"context"
	"sync"
	"time"

	"kvstore/cluster/internal/work"
)

// Kind is a kind of work whose bytes are limited.
type Kind int

const (
	// Repair compares replicas, or collects their tombstones. It is the least urgent.
	Repair Kind = iota
	// Copy fills or moves a partition. The data may have a replica less meanwhile.
	Copy
	// Backup reads whole files. It takes no lock, so it is no Task, and only its bytes are limited.
	Backup
)

const (
	// These are the parts of their rates that the kinds keep when clients need the whole node.
	leastRepair, leastCopy, leastBackup = 1.0 / 64, 1.0 / 3, 1.0 / 8
	// halvingRequests is the number of requests a second beside which a backup has half its rate. A
	// node serves many times that, unless it shares its processors.
	halvingRequests = 4000

	// adaptEvery is how often a rate follows the load, and how soon a waiting caller notices a new one.
	adaptEvery = 100 * time.Millisecond
	// growth is the part of the full rate that is regained each time. A rate falls by halves.
	growth = 1.0 / 16
	// burst is how long an unused rate is saved up. It spares short sleeps.
	burst = 50 * time.Millisecond
)

// shareBeside returns the part of its rate that a kind of work gets beside a load.
func (k Kind) shareBeside(l Load) float64 {
	switch {
	case k == Backup && l.pilesUp(): // Late does not count: a busy machine has it without any client
		return leastBackup
	case k == Backup:
		load := l.Requests / halvingRequests
		return max(1/(1+load*load), leastBackup)
	case !l.Busy():
		return 1
	case k == Copy:
		return leastCopy
	}
	return leastRepair
}

// Limit limits the bytes that several goroutines read or send together.
type Limit struct {
	load func() Load
	kind Kind

	mu             sync.Mutex // guards the rest
	full           int64      // the rate of an idle node, in bytes a second
	share          float64    // the present part of it
	taken, allowed float64    // bytes since the start
	last, adapted  time.Time  // of the last changes of allowed and of share
}

// NewLimit returns a limit of rate bytes a second.
func (p *Pacer) NewLimit(kind Kind, rate int64) *Limit {
	return &Limit{load: p.load, kind: kind, full: rate, share: 1}
}

// SetRate changes the rate of an idle node.
func (l *Limit) SetRate(rate int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.full = rate
}

// Rate returns the rate of an idle node.
func (l *Limit) Rate() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.full
}

// Failed halves the present rate, because a peer has not answered.
func (l *Limit) Failed() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.share = max(l.share/2, leastRepair)
}

// Take waits until n more bytes are within the rate. It returns the error of ctx if that ends.
func (l *Limit) Take(ctx context.Context, n int) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	rate := l.advance()
	l.taken += float64(n)
	for own := l.taken; l.allowed < own && ctx.Err() == nil; rate = l.advance() {
		wait := time.Duration((own - l.allowed) / rate * float64(time.Second))
		l.mu.Unlock()
		work.Sleep(ctx.Done(), min(wait+shortestRest, adaptEvery))
		l.mu.Lock()
	}
	if ctx.Err() != nil {
		l.allowed += float64(n) // later work does not pay for this one
	}
	return ctx.Err()
}

// advance allows the bytes of the time that has passed, and returns the rate. The caller holds mu.
func (l *Limit) advance() (rate float64) {
	now := time.Now()
	if now.Sub(l.adapted) >= adaptEvery {
		wanted := l.kind.shareBeside(l.load())
		l.share, l.adapted = min(max(wanted, l.share/2), l.share+growth), now
	}
	rate = float64(l.full) * l.share
	l.allowed, l.last = min(l.allowed+rate*now.Sub(l.last).Seconds(), l.taken+rate*burst.Seconds()), now
	return rate
}
