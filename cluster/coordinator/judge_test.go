package coordinator

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/replica/hold"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/tests/need"
)

func (s *txnScene) tokenOfA1() ring.Token { return ring.TokenOf(0, []byte(s.tags.Replace("A1"))) }

// doubts has a way to each doubt of package judge, about the copy of A1 at a node.
var doubts = map[string]func(*txnScene, *testNode){
	"none":     func(*txnScene, *testNode) {},
	"unfilled": func(s *txnScene, n *testNode) { n.node.Note(owner.Emptied, s.ring.PartitionOf(s.tokenOfA1())) },
	"no vote":  func(s *txnScene, n *testNode) { n.node.Options.Terms.Of(s.tokenOfA1()).Lose() },
	"unvouched": func(s *txnScene, n *testNode) {
		state := n.node.Options.Terms.Of(s.tokenOfA1())
		late := &vclock.Object{Strict: vclock.Strict{Term: state.Promised(), Carried: 1}}
		if err := errors.Join(state.Raise(late.Term+1), state.Learn(late)); err != nil {
			s.t.Fatal(err)
		}
	},
	"pending effect": func(s *txnScene, n *testNode) { // only n gets the journal, and no replica the effect
		s.run(s.a, "set A1 new; set B1 new")
		for !n.node.HasPendingEffect(s.tokenOfA1()) {
			e, ok := s.take(nil, nil, 0)
			if !ok {
				s.t.Fatal("the journal has not arrived")
			}
			if isBystander := e.from == s.a.id && e.to != n.id; !isBystander || !e.kind.Replicates() {
				s.handle(e)
			}
			synctest.Wait()
		}
	},
	"expired": func(s *txnScene, _ *testNode) {
		s.a.node.Options.Ops["brief"] = &op.Op{Name: "brief", Write: true, Run: func(c *op.Call) { c.Put(c.Args[2], c.Now+1) }}
		s.expect(s.plain(s.a, "brief A1 x"), "")
		time.Sleep(2 * time.Millisecond)
	},
}

// readers has each way to read A1.
var readers = map[string]func(*txnScene, *testNode) *clientRequest{
	"one key":  func(s *txnScene, n *testNode) *clientRequest { return s.plain(n, "get A1") },
	"one slot": func(s *txnScene, n *testNode) *clientRequest { return s.read(n, op.Quorum, "get A1; get A2") },
	"two partitions": func(s *txnScene, n *testNode) *clientRequest {
		return s.read(n, op.Quorum, "get A1; get "+s.keyBeside("A1", func(a, b ring.Partition) bool { return a != b }))
	},
}

// The two followers answer beside a silent leader, unless the copy of either is in doubt.
func TestNoReaderTakesADoubtfulCopy(t *testing.T) {
	need.Long(t)
	for doubt, cause := range doubts {
		for reader, read := range readers {
			for where, place := range []string{"here", "there"} {
				t.Run(doubt+"/"+reader+"/"+place, func(t *testing.T) {
					inStrictScene(t, func(s *txnScene) {
						s.expect(s.run(s.a, "set A1 x; set B1 y"), "OK,OK,")
						followers := s.preferenceList(s.tags.Replace("A1"))[1:]
						cause(s, followers[where])
						if answers := s.answersWithout(s.a, read(s, followers[0])); answers != (doubt == "none") {
							t.Errorf("the followers have answered: %v", answers)
						}
						s.flowFor(5 * time.Second)
					})
				})
			}
		}
	}
}

// A flush reaches one node after another, so equal versions prove nothing meanwhile.
func TestRereadDuringAFlushDoesNotCount(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		r, holds := s.read(s.b, op.Quorum, "get A1; get A2"), s.b.node.Options.Replica.Holds()
		holds.Begin(hold.ID{}, hold.Database(0), time.Second, func() {})
		holds.End(hold.ID{})
		if s.expect(r, ",,"); s.transactions() == 0 {
			t.Error("the reread has counted")
		}
	})
}

// The vote of the only reachable replica could not complete a majority, so a read does not wait for it.
func TestLoneReplicaWithoutAVoteRefusesAtOnce(t *testing.T) {
	inStrictScene(t, func(s *txnScene) {
		doubts["no vote"](s, s.a)
		s.takeDown(s.preferenceList(s.tags.Replace("A1"))[1:]...)
		if waited := s.expect(s.plain(s.a, "get A1"), op.ErrNoQuorum); waited > 0 {
			t.Errorf("the read has waited %v", waited)
		}
	})
}
