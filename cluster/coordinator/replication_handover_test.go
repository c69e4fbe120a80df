package coordinator

import (
	"testing"
	"testing/synctest"

	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/rpc/wire"
)

// overtake holds back the messages of a's write until b has taken the lead and run an INCR. It returns the
// INCR when both have ended.
func (s *leadScene) overtake(write *clientRequest) *clientRequest {
	synctest.Wait()
	late := s.takeAll()
	s.forgetHolder(s.b)
	incr := s.b.submit("incr", "k")
	s.await(incr)
	for _, e := range late {
		s.handle(e)
	}
	s.await(write)
	return incr
}

// A write moves with the lead, and the next holder adds to its value before any replica has acknowledged
// it. The write keeps its first reply and its one effect.
func TestWriteThatMovedWithTheLeadStands(t *testing.T) {
	writes := map[string]func(*testNode, string) *clientRequest{
		"1":   func(n *testNode, value string) *clientRequest { return n.submit("getset", "k", value) },
		"OK":  plainWrites["SET"],
		"OK,": plainWrites["transaction"],
	}
	for reply, write := range writes {
		inLeadScene(t, func(s *leadScene) {
			first := write(s.a, "100")
			s.b.node.SetReach(s.a.id, quorum.Suspect)
			second := s.overtake(first)
			if got := s.getFromAll(s.c, "k"); first.Err != nil || string(first.Out) != reply || string(second.Out) != "101" || got != "101" {
				t.Errorf("the write replies %q, %v, want %q; INCR replies %q, and the value is %s", first.Out, first.Err, reply, second.Out, got)
			}
		})
	}
}

// If such a write has missed another one too, it does not run again: that would undo the increment.
func TestWriteThatMovedWithTheLeadRunsOnce(t *testing.T) {
	inLeadScene(t, func(s *leadScene) {
		s.b.node.SetReach(s.a.id, quorum.Slow)
		missed := s.b.submit("set", "k", "50")
		s.drop(s.b, s.a, wire.Replicate)
		s.await(missed)
		first := s.a.submit("getset", "k", "100")
		second := s.overtake(first)
		if got := s.getFromAll(s.c, "k"); first.Err != op.ErrTimeout || got != string(second.Out) {
			t.Errorf("GETSET replies %q, %v; INCR replies %q, and the value is %s", first.Out, first.Err, second.Out, got)
		}
	})
}
