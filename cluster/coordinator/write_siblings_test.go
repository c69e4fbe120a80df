package coordinator

import (
	"slices"
	"testing"
	"time"

	"kvstore/cluster/op"
)

// A first attempt replaces only what its node holds, even if the write that it has not seen is earlier.
func TestSetKeepsAnUnseenWrite(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		for i, n := range []*testNode{s.a, s.b} {
			s.whileIsolated(n, func() { s.expect(n.submitAt(op.Levels{W: op.One}, "set", "k", "ab"[i:i+1]), "OK") })
			time.Sleep(time.Millisecond)
		}
		if got := s.getFromAll(s.c, "k"); got != "b" {
			t.Errorf("GET returns %q", got)
		}
		for _, n := range s.nodes {
			if got := slices.Sorted(slices.Values(n.values("k"))); !slices.Equal(got, []string{"a", "b"}) {
				t.Errorf("node %v holds %q", n.id, got)
			}
		}
	})
}
