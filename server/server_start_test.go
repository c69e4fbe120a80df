package server

import (
	"testing"
)

func TestPeersRunNoProgramBeforeTheStart(t *testing.T) {
	c := newFake()
	s, err := New(Options{}.on(c))
	if err != nil {
		t.Fatal(err)
	}
	if c.programs != nil {
		t.Error("the cluster has the programs before the server could be configured")
	}
	if s.Attach(); c.programs == nil {
		t.Error("the cluster has no programs after the start")
	}
	if err := s.Detach(t.Context()); err != nil {
		t.Error(err)
	}
}
