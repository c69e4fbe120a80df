package coordinator

import (
	"testing"

	"kvstore/cluster/op"
)

// speaking is a Gate whose oldest member speaks this version.
type speaking uint16

func (s speaking) Allows(protocol uint16) error {
	if protocol > uint16(s) {
		return op.ErrOldMember
	}
	return nil
}

func TestGateRefusesNewWrites(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		put := *s.a.node.Options.Ops["set"]
		put.Name, put.Protocol = "put", 10
		oldest := speaking(9)
		for _, n := range s.nodes {
			n.node.Options.Ops["put"], n.node.Options.Protocols = &put, &oldest
		}
		s.expect(s.submit(s.a, &put, op.Levels{}, "put A1 x"), op.ErrOldMember)
		s.expect(s.run(s.a, "set A1 x; put A2 x"), op.ErrOldMember)
		s.expect(s.run(s.a, "set A1 x; put B1 x"), op.ErrOldMember)
		s.holds(s.a, "A1")
		oldest = 10
		s.expect(s.run(s.a, "put A1 x; put B1 x"), "OK,OK,")
	})
}
