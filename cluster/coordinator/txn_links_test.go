package coordinator

import (
	"bytes"
	"sync/atomic"
	"testing"

	"kvstore/cluster/coordinator/internal/replicate"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// If the leader fails between the two messages, no replica could tell otherwise whether the earlier write has run.
func TestTransactionSendsTheLinkOfAWriteThatItOvertakes(t *testing.T) {
	for _, program := range []string{"set A1 y", "alone A1; set A1 y", "set A1 y; get A2", "alone A1; set A1 y; get A2"} {
		inStrictScene(t, func(s *txnScene) {
			s.expect(s.run(s.a, "set A1 x; set A2 x"), "OK,OK,")
			var earlier replicate.Replication
			var isSent atomic.Bool
			link := []byte("the link of an earlier write")
			earlier.Init(s.a.replicas, nil, nil)
			earlier.OfferLink(ring.TokenOf(0, []byte(s.tags.Replace("A1"))), link)
			s.a.onSend = func(m *wire.Message) error {
				isSent.CompareAndSwap(false, bytes.Contains(m.Lineage, link))
				return nil
			}
			r := s.run(s.a, program)
			if s.flow(); !r.finished() || !isSent.Load() {
				t.Errorf("%s: finished: %v, with the link: %v", program, r.finished(), isSent.Load())
			}
		})
	}
}
