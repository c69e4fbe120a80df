package coordinator

import (
	"testing"

	"kvstore/cluster/op"
)

func TestFullDisksTakeTransactionsThatFreeSpace(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		s.expect(s.run(s.a, "set A1 x; set B1 x; push A2 3; push B2 2000"), "OK,OK,3,2000,")
		for _, n := range s.nodes {
			n.store.refusesGrowth = true
		}
		s.expect(s.run(s.a, "del A1; set B1 y"), op.ErrFull)
		s.expect(s.run(s.a, "del B1; push A2 1"), op.ErrFull)
		s.expect(s.run(s.a, "del A1; del B1; pop A2; pop B2"), ",,0,0,")
	})
}
