package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/tests/need"
)

// oneWay is the time of a message in these scenes. Clients are much nearer to their nodes.
const oneWay = 5 * time.Millisecond

// runWithOneLeader runs a scene on three strict nodes with one partition, which node 0 leads.
func runWithOneLeader(t *testing.T, strictOnly bool, act func(*scene), changes ...func(*Config)) {
	runScene(t, func(c *Config) {
		c.Machines, c.Pipeliners, c.Loops, c.Mode, c.Unrecorded = 3, 1, 1, op.Strict, true
		c.Partitions, c.Preferred, c.StrictOnly = 1, []int{0}, strictOnly
		for _, change := range changes {
			change(c)
		}
	}, func(s *scene) {
		s.awaitSettled()
		s.net.Steady(oneWay)
		s.listen(1).do("mset first 1 second 2")
		s.runFor(time.Second)
		act(s)
	})
}

// roundTrips returns the reply to a command, and how many round trips between nodes it has taken.
func (l *listener) roundTrips(command string) (reply redcon.RESP, trips int) {
	began := time.Now()
	l.send(command, func(r redcon.RESP) { reply, trips = r, int(time.Since(began)/(2*oneWay)) })
	l.s.await(time.Minute, command, func() bool { return len(l.waiting) == 0 })
	return reply, trips
}

func TestTransactionTakesOneRoundTripAtAnyNode(t *testing.T) {
	const lookAtAbsentKeys = `eval "for i = 1, 6 do redis.call('exists', 'absent' .. i) end redis.call('rpush', KEYS[1], 1) return redis.call('incr', 'n')" 1 list`
	runWithOneLeader(t, true, func(s *scene) {
		s.listen(0).do("rpush list" + strings.Repeat(" element", 500))
		for nodes := 3; nodes >= 2; nodes-- {
			for m := range nodes {
				for _, command := range []string{"mset first 3 second 4", lookAtAbsentKeys, `eval "return redis.call('rpush', KEYS[1], 1)" 1 list`} {
					s.runFor(100 * time.Millisecond)
					if reply, trips := s.listen(m).roundTrips(command); reply.Type == redcon.Error || trips != 1 {
						t.Errorf("%s at node %d of %d: %q after %d round trips", command, m, nodes, reply.Raw, trips)
					}
				}
			}
			if nodes == 3 {
				s.machines[2].kill()
				s.runFor(5 * time.Second)
				s.listen(0).do(lookAtAbsentKeys) // the lead has ended with the connection
			}
		}
	})
}

// The leader stores the effects last, so a client may have its reply before.
func TestLeaderShowsWhatAnotherNodeHasAnswered(t *testing.T) {
	runWithOneLeader(t, false, func(s *scene) {
		s.machines[2].kill()
		s.runFor(5 * time.Second)
		writer, reader, count := s.listen(1), s.listen(0), ""
		writer.do("mset first 3 second 4")
		writer.send(`eval "redis.call('del', KEYS[1], KEYS[2])" 2 first second`, func(redcon.RESP) { reader.send("dbsize", func(r redcon.RESP) { count = r.String() }) })
		if s.runFor(time.Second); count != "0" {
			t.Errorf("the leader counts %q keys, want 0", count)
		}
	})
}

// The third node and the leader are a majority, and neither has the effects yet.
func TestSloppyReadSeesWhatAnotherNodeHasAnswered(t *testing.T) {
	runWithOneLeader(t, false, func(s *scene) {
		writer, reader, value := s.listen(1), s.listen(2), ""
		reader.do("quorum set sloppy")
		s.net.Block(0, 2)
		writer.send("mset first 3 second 4", func(redcon.RESP) {
			s.net.Unblock(0, 2)
			reader.send("get second", func(r redcon.RESP) { value = r.String() })
		})
		s.runFor(3 * oneWay / 2)
		s.net.Block(1, 0)
		s.net.Block(1, 2)
		// The leader's branch waits for its lost messages until its timeout. Only then do others finish the run.
		if s.runFor(1500 * time.Millisecond); value != "4" {
			t.Errorf("the read returns %q, want 4", value)
		}
	})
}

// A leader that has lost a node trusts its absent records only if no node writes in the default mode.
func TestKeyFromBehindAPartitionIsNotAbsent(t *testing.T) {
	for _, strictOnly := range []bool{false, true} {
		runWithOneLeader(t, strictOnly, func(s *scene) {
			s.net.Block(0, 2)
			s.net.Block(2, 0)
			s.runFor(5 * time.Second)
			leader, writer := s.listen(0), s.listen(2)
			leader.do("mset first 3 second 4")
			s.runFor(time.Second)
			writer.do("quorum set sloppy")
			if reply := writer.do("set new 7"); reply.Type == redcon.Error {
				t.Fatalf("with strict_only %v: %s", strictOnly, reply.Raw)
			}
			if reply := leader.do(`eval "redis.call('set', 'first', 1) return redis.call('incr', KEYS[1])" 1 new`); reply.String() != "8" {
				t.Errorf("with strict_only %v, the script returns %q, want 8", strictOnly, reply.Raw)
			}
		})
	}
}

// Each write of the journal repeats all its entries.
func TestLargeTransactionsTakeTurns(t *testing.T) {
	need.Long(t)
	const clients, size = 6, 300 << 10
	value := strings.Repeat("x", size)
	script := fmt.Sprintf("local v = string.rep('x', %d) return redis.call('mset', KEYS[1], v, KEYS[2], v)", size)
	for name, command := range map[string]func(a, b string) []string{
		"long arguments": func(a, b string) []string { return []string{"mset", a, value, b, value} },
		"a short script": func(a, b string) []string { return []string{"eval", script, "2", a, b} },
	} {
		t.Run(name, func(t *testing.T) {
			runWithOneLeader(t, true, func(s *scene) {
				sent, done := s.net.Bytes(0, 1), 0
				for i := range clients {
					s.listen(0).post(func(r redcon.RESP) {
						if done++; r.String() != "OK" {
							t.Errorf("client %d: %s", i, r.Raw)
						}
					}, command(fmt.Sprint("a", i), fmt.Sprint("b", i)))
				}
				s.await(time.Minute, "the replies", func() bool { return done == clients })
				if copies := float64(s.net.Bytes(0, 1)-sent) / (clients * 2 * size); copies > 2.2 {
					t.Errorf("a replica has got each value %.1f times, want once in the journal and once as an effect", copies)
				}
			})
		})
	}
}
