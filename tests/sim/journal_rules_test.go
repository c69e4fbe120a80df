//go:build invariants

package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/owner/journal"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/tests/need"
)

// These methods of wire.Branch must match package txn.
const methodCommit, methodVote, methodJournal = 4, 10, 12

func isMethod(m *wire.Message, methods ...uint8) bool {
	return m.Kind == wire.Branch && slices.Contains(methods, m.Method)
}

// journalScenes has, for each rule of the journal, a schedule that tears a transaction without it.
var journalScenes = map[term.Rule]func(s *journalScene){
	term.Journal: loneCommit, // the next leader replaces one effect, and the other arrives later
	term.Base: func(s *journalScene) { // a copy outlives the write that it has copied
		s.hold(func(_ int, m *wire.Message) bool { return m.Kind == wire.Replicate })
		s.adds = append(s.adds, addition{s.command(s.a, "incrby", s.x, "10"), []string{s.x, s.x2}})
		s.runFor(noticed)
		s.command(s.a, "copy", s.x, s.x2, "replace")
		s.runFor(noticed)
		s.kill(s.a)
		s.hold(nil)
		s.finish(s.add(s.b, s.x))
	},
	term.Claim: func(s *journalScene) { // a vote arrives after the run was aborted
		s.hold(func(to int, m *wire.Message) bool { return to == s.b && isMethod(m, methodVote) })
		s.add(s.a, s.x, s.y)
		s.runFor(time.Second)
		s.finish(s.add(s.a, s.x))
		s.deliver()
	},
	term.Hold: func(s *journalScene) { // a write comes between the end of a claim and the effects
		s.hold(func(_ int, m *wire.Message) bool { return isMethod(m, methodCommit, methodJournal) })
		s.add(s.a, s.x, s.y)
		s.runFor(time.Second)
		s.add(s.b, s.y)
		s.runFor(noticed)
		s.deliver()
	},
	term.ConfirmYes: func(s *journalScene) { // a leader dies with its entry
		r := s.machines[s.a].up().Ring()
		p := r.PartitionOf(ring.TokenOf(0, []byte(s.y)))
		s.hold(func(_ int, m *wire.Message) bool {
			return m.Kind.Replicates() && r.PartitionOf(m.Token) == p || m.Kind == wire.Log && m.ID == uint64(p)
		})
		s.add(s.a, s.x, s.y)
		s.runFor(noticed)
		s.hold(nil)
		s.kill(s.b)
		s.finish(s.add(s.c, s.y))
	},
	term.ConfirmNo: func(s *journalScene) { // a deposed leader does not know the entry
		s.cut(s.a, s.b)
		s.hold(func(to int, m *wire.Message) bool {
			isApply := isMethod(m, methodJournal) && (to == s.b || journal.Method(m.Body[0]) == journal.Apply)
			couldTellTerm := to == s.a && (m.Kind == wire.Control || m.Kind == wire.ControlReply)
			return isApply || isMethod(m, methodCommit) || couldTellTerm
		})
		s.add(s.b, s.x, s.z)
		s.runFor(2 * time.Second)
	},
	term.All: func(s *journalScene) { // a leader dies before its vote
		s.hold(func(_ int, m *wire.Message) bool { return isMethod(m, methodVote) })
		s.add(s.a, s.x, s.y)
		s.runFor(noticed)
		s.kill(s.b)
	},
	term.Keep: func(s *journalScene) { // one partition does not get its effects in time
		s.hold(func(to int, m *wire.Message) bool {
			isApply := isMethod(m, methodJournal) && (to == s.a || journal.Method(m.Body[0]) == journal.Apply)
			return isApply || isMethod(m, methodCommit)
		})
		s.add(s.a, s.x, s.y)
		s.runFor(5 * time.Second)
	},
	term.Inherit: func(s *journalScene) { // a new leader writes a key before it has finished an entry
		orphan(s)
		s.add(s.b, s.x)
		s.runFor(10 * noticed)
		s.deliver()
	},
	term.CarryJournal: func(s *journalScene) { // an entry returns that the next leader has not seen
		loneCommit(s)
		s.heal()
		s.finish(s.add(s.a, s.x))
	},
	term.Recover: func(s *journalScene) { // the node of the program dies between the effects
		s.hold(func(_ int, m *wire.Message) bool { return isMethod(m, methodCommit) })
		s.add(s.a, s.x, s.y)
		s.runFor(noticed)
		s.kill(s.a)
	},
	term.Proof: func(s *journalScene) { // other nodes commit and drop a run whose node waits for a vote
		s.machines[s.a].up().Coordination.SetTimeouts(time.Second, 900*time.Millisecond) // by default it waits while the voter is heard
		s.holdVoteAnswer(func(int, *wire.Message) bool { return false })
		s.finish(s.add(s.a, s.x, s.y))
	},
	term.Pending: func(s *journalScene) { readHalf(s, s.y, s.c, func() {}) },
}

// readHalf has a transaction change x, and keeps its effect from a key of b. After a fault it reads both keys at a
// machine.
func readHalf(s *journalScene, key string, at int, fault func(), call ...string) {
	s.hold(func(_ int, m *wire.Message) bool { return isMethod(m, methodCommit, methodJournal) })
	s.command(s.a, "mset", s.x, "11", key, "11")
	s.runFor(noticed)
	fault()
	first := s.command(at, "get", s.x)
	s.finish(first)
	second := s.command(at, append(call, "get", key)...)
	s.runFor(noticed)
	s.deliver()
	if s.finish(second); first.Reply != second.Reply || first.Outcome != Acknowledged {
		s.fail("atomic", "%v, and then %v", first, second)
	}
}

func TestReadsSeeNoHalfTransaction(t *testing.T) {
	limitGC(t)
	for name, schedule := range map[string]func(*journalScene){
		"at the leader": func(s *journalScene) { readHalf(s, s.y, s.b, func() {}) },
		"of a new key":  func(s *journalScene) { readHalf(s, "{"+s.y+"}new", s.a, func() {}) },
		"at local_quorum": func(s *journalScene) {
			readHalf(s, s.y, s.c, func() {}, "quorum", "call", "local_quorum", "-")
		},
		"after the leader has died": func(s *journalScene) {
			readHalf(s, "{"+s.y+"}new", s.c, func() { s.kill(s.b) })
		},
	} {
		t.Run(name, func(t *testing.T) { playJournalScene(t, *fromSeed, 0, schedule).report(t) })
	}
}

// The nodes have to find the entry on their disks.
func TestReadsSeeNoHalfTransactionAfterARestart(t *testing.T) {
	playJournalScene(t, *fromSeed, 0, func(s *journalScene) {
		s.hold(func(_ int, m *wire.Message) bool { return isMethod(m, methodCommit, methodJournal) })
		s.add(s.a, s.x, s.y)
		s.runFor(noticed)
		for _, m := range s.machines {
			m.kill()
		}
		s.runFor(noticed)
		for _, m := range s.machines {
			m.start()
		}
		read := s.command(s.c, "get", s.y)
		if s.finish(read); read.Reply != "$2\r\n11\r\n" {
			s.fail("atomic", "%v", read)
		}
	}).report(t)
}

func TestStrictMGetOutlivesALeader(t *testing.T) {
	playJournalScene(t, *fromSeed, 0, func(s *journalScene) {
		s.hold(func(to int, _ *wire.Message) bool { return to == s.a })
		read := s.command(s.c, "mget", s.x, s.y)
		s.runFor(noticed)
		s.kill(s.a)
		if s.finish(read); read.Outcome != Acknowledged {
			s.fail("available", "%v", read)
		}
	}).report(t)
}

// loneCommit isolates a leader whose transaction no other node has. The next leader writes one of its keys.
func loneCommit(s *journalScene) {
	s.hold(func(_ int, m *wire.Message) bool { return m.Kind.Replicates() })
	s.add(s.a, s.x, s.x2)
	s.cut(s.a, s.b, s.c)
	s.hold(nil)
	s.finish(s.add(s.b, s.x))
}

// orphan leaves a committed run on x and z without effects, kills a, and keeps other nodes from finishing it.
func orphan(s *journalScene) {
	s.holdVoteAnswer(func(_ int, m *wire.Message) bool { return isMethod(m, methodJournal) })
	s.add(s.a, s.x, s.z)
	s.runFor(noticed)
	s.kill(s.a)
}

// holdVoteAnswer holds the answer to the first vote, and the messages that match.
func (s *journalScene) holdVoteAnswer(matches func(int, *wire.Message) bool) {
	var vote uint64
	s.hold(func(to int, m *wire.Message) bool {
		if vote == 0 && isMethod(m, methodVote) {
			vote = m.ID
		}
		if m.Kind == wire.ReplicateMany {
			m.Origin = 0 // a rider would answer the vote too
		}
		return m.Kind == wire.WriteReply && m.ID == vote || matches(to, m)
	})
}

// With three replicas the journal costs no round trip.
func TestJournalRoundTrips(t *testing.T) {
	const delay = 20 * time.Millisecond // of each machine, so a round trip takes four of them
	trips := make(map[term.Rule][]time.Duration)
	for _, without := range []term.Rule{0, term.Journal} {
		playJournalScene(t, *fromSeed, without, func(s *journalScene) {
			for m := range s.machines {
				s.net.Slow(m, delay)
			}
			for _, keys := range [][]string{{s.x}, {s.x, s.x2}, {s.x, s.y}, {s.x, s.y, s.z}} {
				s.runFor(time.Second)
				add := s.add(s.a, keys...)
				s.finish(add)
				trips[without] = append(trips[without], add.Done-add.At)
			}
		}).report(t)
	}
	with, without := trips[0], trips[term.Journal]
	t.Logf("one key, one slot, two nodes, three nodes: %v; without the journal %v", with, without)
	for i := range with {
		if trip := without[0]; with[i] > without[i]+trip/2 {
			t.Errorf("transaction %d takes %v, and %v without the journal", i, with[i], without[i])
		}
	}
}

// TestJournalRules is TestStrictRules for the rules of the journal.
func TestJournalRules(t *testing.T) {
	need.Long(t)
	const maxSeeds = 10
	limitGC(t)
	for rule := term.Journal; rule < term.Force; rule++ {
		scene := journalScenes[rule]
		switch {
		case isOnLogs(t) && slices.Contains(rulesWithoutSceneOnLogs, rule):
			continue
		case isOnLogs(t) && rule == term.Journal: // one partition needs none
			scene = journalScenes[term.Recover]
		}
		t.Run(rule.String(), func(t *testing.T) {
			var s *journalScene
			for seed := *fromSeed; seed < *fromSeed+maxSeeds; seed++ {
				if s = playJournalScene(t, seed, rule, scene); s.failed() && s.failures[0].Invariant == "atomic" {
					t.Logf("without it, seed %d: %v", seed, s.failures[0])
					playJournalScene(t, seed, 0, scene).report(t)
					return
				}
			}
			t.Errorf("no transaction is torn without the rule: %v; the last run:\n%s", s.failures, strings.Join(s.story, "\n"))
		})
	}
}

// A context removes an element that the same transaction has added. The entry has that element among its edits,
// and is all that the next leader has.
func TestEntryThatRemovesItsOwnElements(t *testing.T) {
	long := strings.Repeat("x", 2000)
	for length, commands := range map[string][][]string{
		"hlen": {{"hset", "{x}k", "a", long, "b", long, "c", long}, {"hdel", "{x}k", "a"}},
		"llen": {{"rpush", "{x}k", long, long, long}, {"lpop", "{x}k"}},
		"xlen": slices.Repeat([][]string{{"xadd", "{x}k", "maxlen", "2", "*", "f", long}}, 3),
	} {
		t.Run(length, func(t *testing.T) {
			playJournalScene(t, *fromSeed, 0, func(s *journalScene) {
				s.holdVoteAnswer(func(int, *wire.Message) bool { return false })
				s.pipelineAt(s.a, multi(append(commands, []string{"incrby", s.z, "0"})...)...)
				s.runFor(noticed)
				s.kill(s.a)
				read := s.command(s.c, length, "{x}k")
				if s.finish(read); read.Reply != ":2\r\n" {
					s.fail("available", "%v", read)
				}
			}).report(t)
		})
	}
}
