package server

import (
	"testing"

	"kvstore/cluster/coordinator"
)

// allowMulti lets a session run transactions that need no cluster.
type allowMulti struct{ transactor }

func (allowMulti) AllSpeak(uint16) bool { return true }

func (allowMulti) Replication() (int, coordinator.Levels) { return 1, coordinator.Levels{} }

// TestReplySkipInsideMulti checks that only the command after EXEC loses its reply. As in Redis,
// CLIENT REPLY SKIP adds nothing to the reply of EXEC.
func TestReplySkipInsideMulti(t *testing.T) {
	s, p := open(t, newFake(), Options{})
	s.transactor = allowMulti{}
	got := p.send(cmd("MULTI") + cmd("CLIENT", "REPLY", "SKIP") + cmd("EXEC") + cmd("SET", "a", "1") + cmd("GET", "a"))
	if want := "+OK\r\n+QUEUED\r\n*1\r\n$1\r\n1\r\n"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
