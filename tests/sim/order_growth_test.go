package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/tests/need"
)

// inGrownScene runs a test on machines with the profile redis, whose partitions have leaders and journals. Their
// pipelines are transactions.
func inGrownScene(t *testing.T, machines int, act func(s manyKeys)) {
	inSeriesScene(t, func(c *Config) {
		c.Machines, c.Members, c.Redis, c.StrictOnly = machines, machines, true, true
		c.Storage.MemtableSize = 8 << 20 // so that followers can preview
	}, func(s manyKeys) {
		for _, m := range s.machines {
			m.process.frontend.server.SetPipelineTransactions(true)
		}
		s.expect(times(100, 0, "set warm# 1 -> OK")...)
		s.runFor(10 * time.Second)
		act(s)
	})
}

func TestRoundTripsOfALoneClientOnFourNodes(t *testing.T) {
	inGrownScene(t, 4, func(s manyKeys) {
		for m := range s.machines {
			s.l = s.listen(m)
			s.expect(times(100, 0, "exists other# -> 0")...) // a new connection has few commands under way
			for n := 4 * m; n < 4*m+2; n++ {
				s.atMost("a pipeline", s.expect(times(16, n, "incr p<N>:# -> 1")...), 4)
				s.atMost("MULTI", s.expect(slices.Concat([]string{"multi -> OK"}, times(8, n, "set m<N>:# 1 -> QUEUED"), []string{"exec -> OK"})...), 4)
			}
		}
	})
}

// sendAtOnce sends a pipeline from each of some clients, spread over the machines. It returns their replies.
func (s manyKeys) sendAtOnce(clients []*listener, pipeline func(client int) []string) (replies [][]string) {
	replies = make([][]string, len(clients))
	for i, l := range clients {
		commands := pipeline(i)
		for range commands {
			l.waiting = append(l.waiting, func(r redcon.RESP) { replies[i] = append(replies[i], replyText(r)) })
		}
		l.later(func() { l.socket.receive([]byte(strings.Join(commands, "\r\n") + "\r\n")) })
	}
	s.await(time.Minute, "the replies of all pipelines", func() bool {
		return !slices.ContainsFunc(clients, func(l *listener) bool { return len(l.waiting) > 0 })
	})
	return replies
}

// busyClients returns clients of all machines that may have many commands under way.
func (s manyKeys) busyClients(n int) (clients []*listener) {
	for i := range n {
		s.l = s.listen(i % len(s.machines))
		s.expect(times(100, 0, "exists other# -> 0")...)
		clients = append(clients, s.l)
	}
	return clients
}

func TestPipelinesPayForNodesAndNotForKeys(t *testing.T) {
	for machines, most := range map[int]int{4: 80, 6: 200} {
		inGrownScene(t, machines, func(s manyKeys) {
			const keys = 16
			clients := s.busyClients(24)
			s.sent()
			replies := s.sendAtOnce(clients, func(client int) []string { return times(keys, client, "incrby k<N>:# <N>") })
			s.runFor(5 * manyKeysRoundTrip)
			messages := 0
			for _, count := range s.sent().byMachine {
				messages += count
			}
			s.atMost(fmt.Sprint("messages for 100 commands on ", machines, " machines"), 100*messages/(keys*len(clients)), most)
			for client, got := range replies {
				if want := times(keys, client, "<N>"); !slices.Equal(got, want) {
					t.Errorf("client %d has got %q", client, got)
				}
			}
		})
	}
}

// Each pipeline counts in all partitions, so equal numbers show that it ran once and alone. Every fifth has a reply
// that is too long for a series, which only the last round of its group shows.
func TestPipelinesOfAGroupGetTheirOwnReplies(t *testing.T) {
	inGrownScene(t, 4, func(s manyKeys) {
		s.expect(times(8, 0, "setrange long# 400000 x -> 400001")...)
		clients := s.busyClients(20)
		replies := s.sendAtOnce(clients, func(client int) []string {
			switch counts := times(12, 0, "incr n#"); client % 5 {
			case 0:
				return append(counts, fmt.Sprint("get long", client/5), fmt.Sprint("get long", 4+client/5))
			case 1:
				return append([]string{`eval "return redis.call('get', KEYS[1]) == redis.call('get', KEYS[2])" 2 n0 n11`}, counts...)
			default:
				return counts
			}
		})
		var numbers []string
		for client, got := range replies {
			if client%5 == 1 {
				if got[0] != "1" {
					t.Errorf("the script of client %d has seen half a pipeline: %q", client, got[0])
				}
				got = got[1:]
			}
			if counts := slices.Compact(slices.Clone(got[:12])); len(counts) != 1 || slices.Contains(numbers, counts[0]) {
				t.Errorf("client %d has got %q", client, counts)
			}
			numbers = append(numbers, got[0])
		}
		s.expect("get n0 -> 20", "get n11 -> 20")
	})
}

// The client has its reply before any replica has the effects, and a leader may die just then.
func TestListsAndCountsHaveWhatWasAnswered(t *testing.T) {
	need.Long(t)
	for victim := -1; victim < 4; victim++ {
		inGrownScene(t, 4, func(s manyKeys) {
			s.l = s.listen((victim + 2) % 4)
			s.expect(times(100, 0, "exists other# -> 0")...)
			if s.expect(times(16, 0, "set new# 1 -> OK")...); victim >= 0 {
				s.machines[victim].kill()
				s.runFor(manyKeysRoundTrip) // until the others know
			}
			var listed, counted int64
			s.listen((victim+3)%4).send("dbsize", func(r redcon.RESP) { counted = r.Int() })
			s.l.send("keys new*", func(r redcon.RESP) { listed = int64(r.Count) })
			if s.runFor(10 * time.Second); listed != 16 || counted != 116 {
				t.Errorf("without machine %d: KEYS lists %d of 16 keys, DBSIZE counts %d of 116", victim, listed, counted)
			}
			s.expect(times(16, 0, "get new# -> 1")...)
		})
	}
}

func TestAnyNodeKnowsWhichTransactionsWouldSpanPartitions(t *testing.T) {
	inGrownScene(t, 3, func(s manyKeys) { // its first pipeline spans them
		node, done := s.machines[s.preferenceList("a")[1]].up(), false
		for range 3 {
			s.expect(`eval "return 1" 2 {queue}:wait {queue}:active -> 1`)
			s.expect("multi -> OK", "set {a}1 1 -> QUEUED", "set {b}1 1 -> QUEUED", "exec -> OK")
		}
		go func() {
			if spanning, all := node.Spanning(s.t.Context(), 4); spanning < 4 || all-spanning != 3 {
				t.Errorf("%d of %d transactions would span partitions, want all but 3", spanning, all)
			}
			s.loop.after(0, func() { done = true })
		}()
		s.await(time.Minute, "the answer", func() bool { return done })
	})
}

// A node dies at each stage of a shared run. All pipelines count in the same keys, and in one of their own.
func TestPipelinesOfAGroupRunOnceThroughAFailover(t *testing.T) {
	need.Long(t)
	for stage := range 8 {
		inGrownScene(t, 4, func(s manyKeys) {
			victim := s.preferenceList(fmt.Sprint("n", stage))[0]
			var clients []*listener
			for i, l := range s.busyClients(12) {
				if i%len(s.machines) != victim {
					clients = append(clients, l)
				}
			}
			s.loop.after(time.Duration(4+stage)*manyKeysRoundTrip*2/3, s.machines[victim].kill)
			replies := s.sendAtOnce(clients, func(client int) []string { return append(times(12, 0, "incr n#"), fmt.Sprint("incr own", client)) })
			for client, got := range replies {
				if counts := slices.Compact(slices.Clone(got[:12])); len(counts) != 1 || got[12] != "1" {
					t.Errorf("stage %d: client %d has got %q", stage, client, got)
				}
			}
			s.l = clients[0]
			s.expect(times(12, len(clients), "get n# -> <N>")...)
		})
	}
}

// Only the client's machine has quick links. So its flush overtakes the effects of the pipeline before it.
func TestCheckpointsOfAFlushHaveWhatWasAnswered(t *testing.T) {
	need.Long(t)
	for near := range 4 {
		inGrownScene(t, 4, func(s manyKeys) {
			const keys = 16
			s.l = s.listen(near)
			s.expect(times(100, 0, "exists other# -> 0")...)
			s.net.Steady(0)
			for from, m := range s.machines {
				m.up().Backups.Flushed().SetTime(time.Hour)
				for to := range s.machines {
					if from != near && to != near {
						s.net.SlowLink(from, to, 3*manyKeysRoundTrip)
					}
				}
			}
			s.expect(times(keys, 0, "set new# 1 -> OK")...)
			s.atMost("a flush", s.expect("flushall -> OK"), 20)
			s.runFor(time.Second)
			copies := int64(-3 * 100) // of the scene's own keys
			for _, m := range s.machines {
				for _, checkpoint := range m.up().Backups.Flushed().List() {
					copies += checkpoint.Keys
				}
			}
			if copies < 2*keys {
				t.Errorf("the checkpoints have %d copies of %d keys that machine %d has acknowledged", copies, keys, near)
			}
		})
	}
}

// The flush waits for an answered pipeline, whose recovery needs a new leader for a journal.
func TestFlushDoesNotHoldUpTheRecoveryThatItAwaits(t *testing.T) {
	need.Long(t)
	for victim := range 4 {
		for near := 1; near < 4; near++ {
			inGrownScene(t, 4, func(s manyKeys) {
				s.l = s.listen((victim + near) % 4)
				s.expect(times(100, 0, "exists other# -> 0")...)
				s.expect(times(16, 0, "set new# 1 -> OK")...)
				s.machines[victim].kill()
				s.runFor(manyKeysRoundTrip) // until the others know
				s.atMost("a flush", s.expect("flushall -> OK"), 30)
				s.expect(times(16, 0, "exists new# -> 0")...)
			})
		}
	}
}
