package greeting

import (
	"context"
	"testing"
	"testing/synctest"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/tests/pinned"
)

func TestPinned070Greeting(t *testing.T) { synctest.Test(t, checkPinnedGreeting) }

func checkPinnedGreeting(t *testing.T) {
	p := pinned.Open(t)
	var g *Greeter
	g = NewGreeter(Options{
		Handle: func(context.Context, ring.NodeID, call.Method, []byte) ([]byte, error) { return []byte("answer"), nil },
		Ask: func(ctx context.Context, id ring.NodeID, _ call.Method, request []byte) ([]byte, error) {
			answer, err := g.Serve(ctx, id, request)
			p.Check("request", request)
			p.Check("answer", answer)
			return answer, err
		},
	})
	open := func(ring.NodeID) ([]byte, Finish) {
		return []byte("digest"), func(context.Context, []byte) error { return nil }
	}
	if err := g.New([]Topic{{Method: call.Users, Open: open}, {Method: call.Settings, Open: open}}).Run(t.Context(), 2); err != nil {
		t.Fatal(err)
	}
}
