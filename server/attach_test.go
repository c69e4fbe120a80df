package server

import (
	"context"
	"errors"
	"testing"

	"kvstore/resp"
)

// attached returns a server without a listener, and one connection to it.
func attached(t *testing.T, f *fakeCluster) (*Server, *pipe) {
	t.Helper()
	s, err := New(Options{}.on(f))
	if err != nil {
		t.Fatal(err)
	}
	events := s.Attach()
	p := &pipe{posted: make(chan resp.Work, 16)}
	p.session = events.Open(p)
	return s, p
}

func TestAttach(t *testing.T) {
	s, p := attached(t, newFake())
	if got := p.send(cmd("SET", "a", "1") + cmd("GET", "a")); got != "+OK\r\n$1\r\n1\r\n" {
		t.Errorf("the replies are %q", got)
	}
	done := make(chan error, 1)
	go func() { done <- s.Detach(context.Background()) }()
	(<-p.posted).Run()
	if !p.closing {
		t.Error("Detach does not end the session")
	}
	p.session.Closed(nil)
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func TestDetachGivesUp(t *testing.T) {
	s, _ := attached(t, newFake())
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if err := s.Detach(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("Detach returned %v", err)
	}
}
