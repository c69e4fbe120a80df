package coordinator

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// spreadScene has two keys without a common replica, and a reader without a copy of either.
type spreadScene struct {
	*txnScene
	reader  *testNode
	other   string
	program string
}

func inSpreadScene(t *testing.T, mode op.Mode, act func(s spreadScene)) {
	synctest.Test(t, func(t *testing.T) {
		tc, list := newNodes(t, 9, mode, "{a}")
		for _, n := range list {
			n.SetPrograms(testPrograms{ops: n.node.Options.Ops})
		}
		s, reader := &txnScene{testCluster: tc, a: list[0], tags: strings.NewReplacer("A", "{a}")}, list[3]
		other := s.keyBeside("A1", func(a, b ring.Partition) bool {
			isTaken := func(id ring.NodeID) bool { return id == reader.id || s.ring.Holds(a, id) }
			return !slices.ContainsFunc(s.ring.Replicas(b), isTaken)
		})
		s.expect(s.run(s.a, "set A1 old; set "+other+" old"), "OK,OK,")
		s.flowFor(time.Second)
		act(spreadScene{s, reader, other, "getall A1 " + other})
	})
}

// questions reads both keys, and returns how many questions that has taken.
func (s spreadScene) questions(want string) int {
	r := s.read(s.reader, op.Quorum, s.program)
	count := 0
	for _, kind := range s.flow() {
		if kind == wire.Branch {
			count++
		}
	}
	s.expect(r, want)
	return count
}

func TestUnchangedKeysTakeOneRound(t *testing.T) {
	for _, mode := range []op.Mode{op.Sloppy, op.Strict} {
		inSpreadScene(t, mode, func(s spreadScene) {
			both := s.questions("old,old,")
			if got := s.questions("old,old,"); 2*got != both {
				t.Errorf("%v: unchanged keys take %d questions, and two rounds %d", mode, got, both)
			}
			s.expect(s.run(s.a, "set A1 new"), "OK,")
			s.flow()
			if got := s.questions("new,old,"); got != both {
				t.Errorf("%v: a changed key takes %d questions, want %d", mode, got, both)
			}
			s.reader.node.Options.Protocols = speaking(15)
			if got := s.questions("new,old,"); got != both {
				t.Errorf("%v: beside an older node %d questions, want %d", mode, got, both)
			}
		})
	}
}

// A transaction commits after the replicas of one key have answered, and before those of the other key do.
func TestOneRoundSeesNoPartOfATransaction(t *testing.T) {
	for _, mode := range []op.Mode{op.Sloppy, op.Strict} {
		inSpreadScene(t, mode, func(s spreadScene) {
			s.questions("old,old,")
			r := s.read(s.reader, op.Quorum, s.program)
			var late []envelope
			for _, question := range s.takeAll() {
				if slices.Contains(s.preferenceList("{a}"), s.nodes[question.to]) {
					s.handle(question)
				} else {
					late = append(late, question)
				}
			}
			s.expect(s.run(s.a, "set A1 new; set "+s.other+" new"), "OK,OK,")
			s.flow()
			for _, question := range late {
				s.handle(question)
			}
			s.expect(r, "new,new,")
		})
	}
}
