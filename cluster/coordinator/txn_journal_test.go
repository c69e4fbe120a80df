package coordinator

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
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

// A forwarded transaction waits for room in the journal. Its client may have written since.
func TestLargeTransactionOfAClientThatHasLeftDoesNotRunAfterItsWait(t *testing.T) {
	large := strings.Repeat("x", 2*op.Large)
	for leaves, want := range map[impatientSender]string{false: "3", true: "2"} {
		inStrictScene(t, func(s *txnScene) {
			s.expect(s.run(s.a, "set A1 x; set A2 x; set A3 x; incr A4"), "OK,OK,OK,1,")
			s.flow()
			first := s.run(s.a, "set A1 "+large+"; set A2 "+large)
			r := &clientRequest{done: make(chan struct{})}
			r.Args = bytes.Split([]byte(s.tags.Replace("set A3 "+large+"; incr A4")), []byte("; "))
			r.Op, r.Done, r.Sender, r.Key = op.Transaction, r, new(impatientSender), []byte(s.tags.Replace("A3"))
			s.b.Submit(&r.Request)
			s.deliver(s.b, s.a, wire.Write)
			for until := time.Now().Add(liveness.LapseAfter + inflight.Tick); time.Now().Before(until); time.Sleep(inflight.Tick) {
				s.a.Heartbeat()
			}
			if leaves {
				*r.Sender.(*impatientSender) = true
				s.b.CancelAbandoned()
				s.deliver(s.b, s.a, wire.Branch)
			}
			s.expect(first, "OK,OK,")
			s.flowFor(time.Second)
			s.expect(s.plain(s.a, "incr A4"), want)
		})
	}
}

// The time that a script computes is no wait for the lost node, so the script runs again at the next leader.
func TestSlowScriptOutlivesALeader(t *testing.T) {
	inStrictScene(t, func(s *txnScene) {
		s.expect(s.run(s.a, "incr A1; incr B1"), "1,1,")
		r := s.run(s.a, "incr A1; incr B1; sleep 3s")
		s.flow()
		s.takeDown(s.b)
		s.expect(r, "2,2,")
	})
}
