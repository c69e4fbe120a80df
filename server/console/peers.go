package console

import (
	"context"
	"encoding/json"
	"sync"
	"time"
)

const (
	// askEvery limits the requests to one member, however many pages are open.
	askEvery = 300 * time.Millisecond
	// validFor limits a request, and the age of the figures that an overview shows.
	validFor = 2 * time.Second
	// An overview waits firstWait for a member without valid figures, which allows for another
	// continent. It waits only refreshWait for newer ones.
	firstWait   = 800 * time.Millisecond
	refreshWait = 100 * time.Millisecond
)

// peers caches the vitals of the other members.
type peers struct {
	ctx  context.Context // ends all requests
	ask  func(ctx context.Context, id string) ([]byte, error)
	work sync.WaitGroup

	mu   sync.Mutex
	byID map[string]*peer // guarded by mu, with the fields of its values
}

// answer is the result of a request to a member.
type answer struct {
	vitals *Vitals // nil after an error
}

type peer struct {
	answer
	asked, answered time.Time
	open            chan struct{} // closed at the end of the request; nil if there is none
}

func newPeers(ctx context.Context, ask func(context.Context, string) ([]byte, error)) *peers {
	return &peers{ctx: ctx, ask: ask}
}

// wait returns when all requests have ended. The context must have ended before.
func (p *peers) wait() {
	p.mu.Lock() // no request starts after this
	p.byID = nil
	p.mu.Unlock()
	p.work.Wait()
}

// collect returns the valid answers of the members by ID.
func (p *peers) collect(ctx context.Context, members []Member) map[string]answer {
	for done, deadline := range p.refresh(members) {
		select {
		case <-done:
		case <-time.After(time.Until(deadline)):
		case <-ctx.Done():
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	answers := make(map[string]answer, len(p.byID))
	for id, x := range p.byID {
		if time.Since(x.answered) < validFor {
			answers[id] = x.answer
		}
	}
	return answers
}

// refresh starts the requests that are due. It returns the open ones, with the time until which each
// is worth waiting for.
func (p *peers) refresh(members []Member) map[chan struct{}]time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	open, known := map[chan struct{}]time.Time{}, p.byID
	p.byID = make(map[string]*peer, len(members))
	for _, m := range members {
		if m.Self || m.State == dead || p.ctx.Err() != nil {
			continue
		}
		x := known[m.ID]
		if x == nil {
			x = &peer{}
		}
		p.byID[m.ID] = x
		if x.open == nil && time.Since(x.asked) >= askEvery {
			x.asked, x.open = time.Now(), make(chan struct{})
			p.work.Go(func() { p.request(m.ID, x) })
		}
		switch {
		case x.open == nil:
		case m.State == alive && time.Since(x.answered) >= validFor-refreshWait:
			open[x.open] = x.asked.Add(firstWait)
		default:
			open[x.open] = x.asked.Add(refreshWait)
		}
	}
	return open
}

func (p *peers) request(id string, x *peer) {
	ctx, cancel := context.WithTimeout(p.ctx, validFor)
	defer cancel()
	body, err := p.ask(ctx, id)
	var a answer
	if v := new(Vitals); err == nil && json.Unmarshal(body, v) == nil {
		a.vitals = v
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	close(x.open)
	x.answer, x.answered, x.open = a, time.Now(), nil
}
