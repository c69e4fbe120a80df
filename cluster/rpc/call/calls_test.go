package call

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/internal/work"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock/hlc"
)

// wired is a transport between two nodes in one process.
type wired struct {
	self ring.NodeID
	to   *Calls
	down atomic.Bool
	full atomic.Bool
	bulk atomic.Int32 // messages of that class
}

func (w *wired) Send(_ ring.NodeID, class rpc.Class, m *wire.Message) error {
	if class == rpc.Bulk {
		w.bulk.Add(1)
	}
	if w.down.Load() {
		return rpc.ErrUnreachable
	}
	if w.full.Load() {
		return rpc.ErrOverloaded
	}
	sent := *m
	if m.Kind == wire.ControlReply {
		w.to.Answered(&sent)
	} else {
		w.to.Receive(w.self, &sent)
	}
	return nil
}

func (w *wired) Call(context.Context, string, *wire.Message) (*wire.Message, error) {
	return nil, rpc.ErrUnreachable
}
func (w *wired) Connected(ring.NodeID) bool { return !w.down.Load() }
func (w *wired) Speaks(ring.NodeID) uint16  { return rpc.Newest }

// pair returns the calls of nodes 1 and 2, which are connected. The clock of node 1 is ahead by
// some time.
func pair(t *testing.T, ahead time.Duration) (a, b *Calls, link *wired) {
	t.Helper()
	node := func(id ring.NodeID, ahead time.Duration) *Calls {
		w := work.NewGroup(func() {})
		t.Cleanup(func() { w.Cancel(); w.Wait() })
		return New(Options{
			Self: id, Clock: hlc.New(hlc.Options{Now: func() time.Time { return time.Now().Add(ahead) }}),
			Ring: func() *ring.Ring { return nil }, Name: ring.NodeID.String, EndTurn: func() {}, Work: w,
		})
	}
	a, b = node(1, ahead), node(2, 0)
	link = &wired{self: 1, to: b}
	a.SetTransport(link)
	b.SetTransport(&wired{self: 2, to: a})
	return a, b, link
}

func TestAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, _ := pair(t, 0)
		echo := func(_ context.Context, from ring.NodeID, body []byte) ([]byte, error) {
			return append([]byte{byte(from)}, body...), nil
		}
		a.Handle(Ring, echo)
		b.Handle(Ring, echo)
		b.HandleBackground(Handoff, echo)
		b.Handle(Join, func(context.Context, ring.NodeID, []byte) ([]byte, error) { return nil, ErrRefused })
		for _, c := range []struct {
			to     ring.NodeID
			method Method
			want   string
		}{{2, Ring, "\x01x"}, {2, Handoff, "\x01x"}, {1, Ring, "\x01x"}} {
			if got, err := a.Ask(t.Context(), c.to, c.method, []byte("x")); err != nil || string(got) != c.want {
				t.Errorf("method %d of node %v answers %q, %v", c.method, c.to, got, err)
			}
		}
		if _, err := a.Ask(t.Context(), 2, Join, nil); !IsAnswer(err) || strings.Contains(err.Error(), unknownMethod) {
			t.Errorf("a refusal: %v", err)
		} else if text, refused := Refusal(err); !refused || text != ErrRefused.Error() {
			t.Errorf("a refusal says %q", text)
		}
		if _, err := a.Ask(t.Context(), 2, Trace, nil); !IsAnswer(err) || !strings.HasSuffix(err.Error(), "unknown service 25") {
			t.Errorf("a method that the callee does not have: %v", err)
		}
	})
}

func TestAnAnswerWaitsForItsQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, _ := pair(t, 0)
		b.Handle(Ring, func(context.Context, ring.NodeID, []byte) ([]byte, error) { return []byte("x"), nil })
		back := b.transport.(*wired)
		back.full.Store(true)
		time.AfterFunc(2*UpWithin, func() { back.full.Store(false) })
		if got, err := a.Ask(t.Context(), 2, Ring, nil); string(got) != "x" {
			t.Errorf("the answer is %q, %v", got, err)
		}
	})
}

func TestARefusalWaitsForItsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, _ := pair(t, time.Hour)
		if _, err := a.o.Clock.Now(); err != nil {
			t.Fatal(err)
		}
		back := b.transport.(*wired)
		back.down.Store(true)
		time.AfterFunc(UpWithin/2, func() { back.down.Store(false) })
		if _, err := a.Ask(t.Context(), 2, Ring, nil); !IsClockRefusal(err) {
			t.Errorf("the call ends with %v", err)
		}
	})
}

// A caller learns at once that its callee is lost, before the call and during it.
func TestACallEndsWithItsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, link := pair(t, 0)
		b.o.Work.Close() // node 2 takes calls and answers none
		ended := make(chan error, 1)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		go func() {
			_, err := a.Ask(ctx, 2, Ring, nil)
			ended <- err
		}()
		synctest.Wait()
		link.down.Store(true)
		a.Lost(2)
		if err := <-ended; !errors.Is(err, ErrLost) {
			t.Errorf("the call ended with %v", err)
		}
		if _, err := a.Ask(ctx, 2, Ring, nil); !errors.Is(err, rpc.ErrUnreachable) || ctx.Err() != nil {
			t.Errorf("the next call ended with %v", err)
		}
		if len(a.waiting) != 0 {
			t.Errorf("%d calls wait", len(a.waiting))
		}
	})
}

// A node runs a bounded number of handlers, and refuses nodes whose clock is ahead.
func TestRefusedCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, _ := pair(t, 0)
		hold := make(chan struct{})
		b.Handle(Scan, func(context.Context, ring.NodeID, []byte) ([]byte, error) { <-hold; return nil, nil })
		for range maxServing {
			go func() { _, _ = a.Ask(t.Context(), 2, Scan, nil) }()
		}
		synctest.Wait()
		_, err := a.Ask(t.Context(), 2, Scan, nil)
		if e, ok := errors.AsType[*Error](err); !ok || e.Status != wire.Overloaded {
			t.Errorf("one call too many: %v", err)
		}
		close(hold)
		synctest.Wait()
		if _, err := a.Ask(t.Context(), 2, Scan, nil); err != nil {
			t.Errorf("afterwards: %v", err)
		}
		a, _, _ = pair(t, time.Hour)
		if _, err := a.o.Clock.Now(); err != nil {
			t.Fatal(err)
		}
		if _, err := a.Ask(t.Context(), 2, Scan, nil); !IsClockRefusal(err) {
			t.Errorf("of a node whose clock is ahead: %v", err)
		}
	})
}

// A node restarts while its call is being served, and gets the answer over its new connection.
func TestAnswerToAnEarlierProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		before, b, _ := pair(t, 0)
		after, _, link := pair(t, 0)
		link.to = b
		b.SetTransport(&wired{self: 2, to: after})
		b.Handle(Ring, func(_ context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
			time.Sleep(time.Second)
			return body, nil
		})
		killed, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		_, _ = before.Ask(killed, 2, Ring, []byte("old"))
		if got, err := after.Ask(t.Context(), 2, Ring, []byte("new")); string(got) != "new" {
			t.Errorf("the answer is %q, %v", got, err)
		}
	})
}

func TestLeadsAndTermsDoNotQueueBehindLargeValues(t *testing.T) {
	for _, c := range []struct {
		method Method
		size   int
		bulk   int32
	}{{Lead, 100, 0}, {Terms, 100, 0}, {Lead, maxPrompt + 1, 1}, {Handoff, 100, 1}} {
		a, b, link := pair(t, 0)
		b.Handle(c.method, func(_ context.Context, _ ring.NodeID, body []byte) ([]byte, error) { return body, nil })
		_, err := a.Ask(t.Context(), 2, c.method, make([]byte, c.size))
		if asked, answered := link.bulk.Load(), b.transport.(*wired).bulk.Load(); err != nil || asked != c.bulk || answered != c.bulk {
			t.Errorf("%+v: %d calls and %d answers on the bulk connection, %v", c, asked, answered, err)
		}
	}
}
