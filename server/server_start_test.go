package server

import (
	"testing"

	"kvstore/cluster/op"
	"kvstore/server/command"
)

// programCluster is a fakeCluster that keeps the programs of its server.
type programCluster struct {
	*fakeCluster
	transactor
	programs op.Programs
}

func (c *programCluster) SetPrograms(p op.Programs) { c.programs = p }

func (c *programCluster) Replication() (int, op.Levels) { return c.fakeCluster.Replication() }

func TestPeersRunNoProgramBeforeTheStart(t *testing.T) {
	c := &programCluster{fakeCluster: newFake()}
	s, err := New(Options{Env: &command.Env{Cluster: c}})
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
