package greeting

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// pair is two nodes with the topics a to e. b has nothing to ask, and e is optional.
type pair struct {
	fails, waits, differs call.Method // its handler fails twice; takes a second; its Finish fails once
	failures              int
	story                 []string // calls in capitals, with G for the greeting; finished topics; ! for an error
}

func (p *pair) handle(ctx context.Context, _ ring.NodeID, m call.Method, body []byte) ([]byte, error) {
	if m == p.fails && p.failures < 2 {
		p.failures++
		return nil, errors.New("failed")
	}
	if m == p.waits {
		select {
		case <-ctx.Done():
			return []byte("too early"), nil
		case <-time.After(time.Second):
		}
	}
	return body, nil
}

func (p *pair) topic(m call.Method) Topic {
	return Topic{Method: m, Optional: m == 'e', Open: func(ring.NodeID) ([]byte, Finish) {
		if m == 'b' {
			return nil, nil
		}
		return []byte{byte(m)}, func(_ context.Context, answer []byte) error {
			if m == p.differs {
				p.differs = 0
				return errors.New("failed")
			}
			p.story = append(p.story, string(answer))
			return nil
		}
	}}
}

func (p *pair) greet(ctx context.Context) string {
	g := NewGreeter(Options{Handle: p.handle})
	g.o.Ask = func(ctx context.Context, id ring.NodeID, m call.Method, body []byte) ([]byte, error) {
		if m == call.Greeting {
			p.story = append(p.story, "G")
			return g.Serve(ctx, id, body)
		}
		p.story = append(p.story, fmt.Sprintf("%c", m-'a'+'A'))
		return p.handle(ctx, id, m, body)
	}
	for in := g.New([]Topic{p.topic('a'), p.topic('b'), p.topic('c'), p.topic('d'), p.topic('e')}); in.Run(ctx, 1) != nil; {
		p.story = append(p.story, "!")
	}
	return strings.Join(p.story, " ")
}

func TestCallsOfAGreeting(t *testing.T) {
	for name, c := range map[string]struct {
		pair
		want string
	}{
		"nothing differs":            {pair{}, "G a c d e"},
		"a handler waits":            {pair{waits: 'c'}, "G a C c D d"},
		"an optional handler waits":  {pair{waits: 'e'}, "G a c d"},
		"a handler fails":            {pair{fails: 'c'}, "G a C ! G c d e"},
		"an exchange fails":          {pair{differs: 'd'}, "G a c ! G d e"},
		"an optional exchange fails": {pair{differs: 'e'}, "G a c d"},
	} {
		synctest.Test(t, func(t *testing.T) {
			if got := c.greet(t.Context()); got != c.want {
				t.Errorf("%s: %s, want %s", name, got, c.want)
			}
		})
	}
}

func TestMalformedGreetings(t *testing.T) {
	g := NewGreeter(Options{Handle: new(pair).handle})
	for _, body := range [][]byte{{'a'}, {'a', 2, 0}, {byte(call.Greeting), 0}} {
		if _, err := g.Serve(t.Context(), 1, body); !errors.Is(err, call.ErrMalformed) {
			t.Errorf("%v: %v", body, err)
		}
	}
}

func TestSilentNodesKeepTheirPlacesBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var asked atomic.Int64
		g := NewGreeter(Options{Ask: func(ctx context.Context, _ ring.NodeID, _ call.Method, _ []byte) ([]byte, error) {
			asked.Add(1)
			<-ctx.Done()
			return nil, ctx.Err()
		}})
		for id := range ring.NodeID(2*maxUnderWay + 1) {
			go g.New(nil).Run(t.Context(), id)
		}
		if synctest.Wait(); asked.Load() != maxUnderWay {
			t.Errorf("%d greetings are under way", asked.Load())
		}
		began := time.Now()
		g.AwaitQueued(t.Context())
		if synctest.Wait(); asked.Load() != 2*maxUnderWay+1 || time.Since(began) != 2*placeFor {
			t.Errorf("%d greetings have begun after %v", asked.Load(), time.Since(began))
		}
	})
}
