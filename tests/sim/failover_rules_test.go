//go:build invariants

package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/owner/term"
	"kvstore/cluster/rpc/wire"
	"kvstore/tests/need"
)

// failoverScenes has a schedule for each rule of package retry that the random ones do not need.
var failoverScenes = map[term.Rule]func(s *failover){
	term.Force: func(s *failover) { // the second attempt has no effect, and the first one returns
		s.hold(func(int, *wire.Message) bool { return s.isFromA() })
		script := "local t = redis.call('time') if t[1] * 1e6 + t[2] < ARGV[1] + 0 then return redis.call('incr', KEYS[1]) end return 0"
		sent := s.command(s.c, "eval", script, "1", "{x}n", fmt.Sprint(time.Now().Add(noticed).UnixMicro()))
		s.dieBefore(sent)
		s.expect(sent, "exists Kn", textOf(sent))
	},
	term.Bar: func(s *failover) { // a living leader gets the first attempt after the second
		s.hold(func(_ int, m *wire.Message) bool {
			isFirst := m.Kind == wire.Write && len(s.held) == 0
			if isFirst {
				givenUp := &wire.Message{Kind: wire.WriteReply, ID: m.ID, Status: wire.Timeout}
				s.loop.after(0, func() { s.receive(s.c, s.a, givenUp) })
			}
			return isFirst
		})
		sent := s.sendAt(s.c, "incr Kn")
		s.finish(sent[0])
		s.deliver()
		s.expect(sent[0], "get Kn", "1")
	},
	term.Chain: func(s *failover) { // a replica has the version without its link
		s.hold(func(to int, m *wire.Message) bool {
			if m.Kind.Replicates() {
				m.Lineage = nil
			}
			return to == s.c && s.isFromA()
		})
		sent := s.sendAt(s.c, "incr Kn")
		s.dieBefore(sent[0])
		s.expect(sent[0], "get Kn", "1")
	},
	term.Behind: func(s *failover) { // a pop has found nothing, and the push behind it has run
		s.run(s.b, "rpush Kq a; lpop Kq")
		s.run(s.c, "incr Kn")
		s.hold(func(to int, _ *wire.Message) bool { return to == s.c && s.isFromA() })
		sent := s.sendAt(s.c, "lpop Kq; rpush Kq b")
		s.dieBefore(sent[1])
		s.expect(sent[0], "llen Kq", "1")
	},
}

// receive gives a machine a message in the name of another one.
func (s *failover) receive(to, from int, m *wire.Message) {
	h := s.machines[to].process.rpc.o.Handler
	h.Receive(s.machines[from].nodeID, m)
	h.EndBatch()
}

// dieBefore kills a before it has answered a command, and lets it return after the reply.
func (s *failover) dieBefore(c *Command) {
	s.runFor(noticed)
	s.kill(s.a)
	s.finish(c)
	s.heal()
}

func (s *failover) expect(after *Command, read, want string) {
	if got := s.run(s.a, read); got != want {
		s.fail("once", "%v, and then %s replies %s", after, read, got)
	}
}

// TestFailoverRules is TestStrictRules for the rules of package retry.
func TestFailoverRules(t *testing.T) {
	need.Long(t)
	const maxSeeds = 100
	limitGC(t)
	isWrong := func(v Violation) bool { return v.Invariant == "once" || v.Invariant == "stays" }
	for rule := term.Force; rule <= term.Hide; rule++ {
		t.Run(rule.String(), func(t *testing.T) {
			var s *failover
			for seed := *fromSeed; seed < *fromSeed+maxSeeds; seed++ {
				schedule := failoverScenes[rule]
				if schedule == nil {
					schedule = (*failover).random
				}
				if isSloppy := seed%3 == 0; isSloppy != (rule == term.Hide) {
					continue
				}
				if s = playFailover(t, seed, rule, schedule); slices.ContainsFunc(s.failures, isWrong) {
					t.Logf("without it, seed %d: %v", seed, s.failures[0])
					playFailover(t, seed, 0, schedule).report(t)
					return
				}
			}
			t.Errorf("nothing is wrong without the rule: %v; the last run:\n%s", s.failures, strings.Join(s.story, "\n"))
		})
	}
}

// A transaction with overflow records outlasts its leader like any other: it takes effect once, and has its reply.
func TestLargeTransactionRunsOnce(t *testing.T) {
	need.Long(t)
	playFailover(t, 1, 0, func(s *failover) {
		const large = "redis.call('set', KEYS[1], string.rep('x', 4300000)) return redis.call('incr', KEYS[2])"
		s.hold(func(to int, m *wire.Message) bool { return to == s.c && s.isFromA() && m.Kind != wire.Control })
		sent := s.command(s.c, "eval", large, "2", "{x}large", "{x}n")
		if s.dieBefore(sent); !strings.HasPrefix(sent.Reply, ":1") {
			s.fail("once", "%v", sent)
		}
		s.expect(sent, "get Kn", "1")
	}).report(t)
}

// Neither an inquiry nor a signature is a change for WATCH, whether the key exists or not.
func TestRetriesLeaveWatchesAlone(t *testing.T) {
	for _, before := range []string{"exists Kw", "set Kw 1"} {
		playFailover(t, 1, 0, func(s *failover) {
			s.run(s.b, before)
			exec := s.sendAt(s.c, "watch Kw; blpop Ygo 5; multi; incr Kw; exec")[4]
			s.runFor(noticed)
			s.run(s.b, "ADD Kw Kn")
			s.hold(func(to int, _ *wire.Message) bool { return to == s.a })
			s.run(s.b, "rpush Ygo now")
			if s.dieBefore(exec); !strings.HasPrefix(exec.Reply, "*1\r\n:") {
				s.fail("served", "%v", exec)
			}
		}).report(t)
	}
}
