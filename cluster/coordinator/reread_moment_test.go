package coordinator

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/liveness"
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
	return s.questionsOf(s.read(s.reader, op.Quorum, s.program), want)
}

// questionsOf is questions for a read that has begun.
func (s spreadScene) questionsOf(r *clientRequest, want string) int {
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

// Otherwise a node that only rereads would never learn when an answer is late, and hedge most rounds under load.
func TestRoundsReportHowLongReplicasTake(t *testing.T) {
	inSpreadScene(t, op.Strict, func(s spreadScene) {
		const delay = 10 * time.Millisecond
		var longest time.Duration
		s.reader.node.Options.Answered = func(_ ring.NodeID, took time.Duration) { longest = max(longest, took) }
		r := s.read(s.reader, op.Quorum, s.program)
		time.Sleep(delay)
		s.flow()
		if s.expect(r, "old,old,"); longest <= delay/2 || longest > delay {
			t.Errorf("answers after %v are reported as %v", delay, longest)
		}
	})
}

func TestAHedgeIsNotChargedToTheReplicaThatAnswersIt(t *testing.T) {
	inSpreadScene(t, op.Strict, func(s spreadScene) {
		s.reader.node.Options.Answered = func(_ ring.NodeID, took time.Duration) {
			if took > rereadHedge/2 {
				t.Errorf("a prompt replica has taken %v", took)
			}
		}
		if !s.answersWithout(s.a, s.read(s.reader, op.Quorum, s.program)) {
			t.Error("the read waits for the silent replica")
		}
		s.flow()
	})
}

func TestRoundsWaitLongerIfSeveralReplicasAreLate(t *testing.T) {
	inSpreadScene(t, op.Strict, func(s spreadScene) {
		unhedged := s.questions("old,old,") / 2
		for wait, isHedged := range map[time.Duration]bool{3 * rereadHedge: false, liveness.PingEvery + 2*rereadHedge: true} {
			s.questions("old,old,") // so that one round suffices
			r := s.read(s.reader, op.Quorum, s.program)
			time.Sleep(wait)
			if asked := s.questionsOf(r, "old,old,"); (asked > unhedged) != isHedged {
				t.Errorf("after %v it has asked %d questions, and a round has %d", wait, asked, unhedged)
			}
		}
	})
}
