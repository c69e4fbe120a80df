package coordinator

import (
	"strings"
	"testing"
	"testing/synctest"

	"kvstore/cluster/rpc/wire"
)

// inStrictScene is inTxnScene in strict mode, so that transactions commit by journal.
func inStrictScene(t *testing.T, test func(s *txnScene)) {
	synctest.Test(t, func(t *testing.T) {
		tc := newLeaderlessCluster(t, 3, 3, strictMode)
		for _, n := range tc.nodes {
			n.SetPrograms(testPrograms{ops: n.node.Options.Ops})
		}
		a, b := tc.preferenceList("{10}")[0], tc.preferenceList("{2}")[0]
		if a == b {
			t.Fatal("both keys have one leader")
		}
		test(&txnScene{testCluster: tc, a: a, b: b, tags: strings.NewReplacer("A", "{10}", "B", "{2}")})
	})
}

// methodVote must match package txn.
const methodVote = 10

// flowUntilVote delivers messages up to the first request for a vote, which it returns.
func (s *txnScene) flowUntilVote() envelope {
	for {
		synctest.Wait()
		e, ok := s.take(nil, nil, 0)
		var m wire.Message
		if _, err := m.Decode(e.bytes); !ok || err != nil {
			s.t.Fatal("no branch is asked for its vote")
		}
		if m.Kind == wire.Branch && m.Method == methodVote {
			return e
		}
		s.handle(e)
	}
}

// A key changes before its branch is asked to vote. The run must leave nothing at the branch that has agreed, and
// the program runs again on the new value.
func TestRefusedVoteAbortsAllBranches(t *testing.T) {
	inStrictScene(t, func(s *txnScene) {
		s.expect(s.run(s.a, "incr A1; incr B1"), "1,1,")
		s.flow()
		r := s.run(s.a, "incr A1; incr B1")
		vote := s.flowUntilVote()
		s.expect(s.plain(s.b, "incr B1"), "2")
		s.handle(vote)
		s.expect(r, "2,3,")
		s.expect(s.run(s.a, "get A1; get B1"), "2,3,")
	})
}
