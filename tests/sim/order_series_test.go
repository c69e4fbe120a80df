package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/cluster/replica/hold"
	"kvstore/tests/need"
)

// inSeriesScene runs a test on strict machines with ordered pipelines, whose messages all take the same time.
func inSeriesScene(t *testing.T, change func(*Config), act func(s manyKeys)) {
	c := sceneConfig(*fromSeed)
	c.Machines, c.Timeout, c.Ordered, c.Unrecorded, c.Period = c.Members, 0, true, true, time.Hour
	change(&c)
	c.StrictOnly = c.StrictOnly || c.Mode == op.Strict && !c.Registers
	inBubble(t, c, func(t *testing.T, c Config) {
		s := &scene{newWorld(c), t}
		defer s.close()
		if !s.awaitFormed() {
			t.Fatal("no cluster has formed")
		}
		s.awaitSettled()
		s.net.Steady(manyKeysRoundTrip / 2)
		if act(manyKeys{s, s.listen(0)}); s.failed() {
			t.Error(s.failures)
		}
	})
}

// withRegisters is for a scene of a way that logs do not take.
func withRegisters(c *Config) { c.Registers = true }

func onMachines(n int) func(*Config) {
	return func(c *Config) { c.Machines, c.Members, c.Partitions = n, n, 16 }
}

// together sends commands in one packet, and returns their replies as text, and the round trips of all.
func (s manyKeys) together(commands ...string) (replies []string, trips int) {
	began := time.Now()
	for range commands {
		s.l.waiting = append(s.l.waiting, func(r redcon.RESP) { replies, trips = append(replies, replyText(r)), tripsSince(began) })
	}
	s.l.later(func() { s.l.socket.receive([]byte(strings.Join(commands, "\r\n") + "\r\n")) })
	s.await(time.Minute, "the replies of a pipeline", func() bool { return len(s.l.waiting) == 0 })
	return replies, trips
}

// expect sends commands together. Each is followed by an arrow and the beginning of its reply.
func (s manyKeys) expect(rows ...string) (trips int) {
	s.t.Helper()
	var commands, wanted []string
	for _, row := range rows {
		command, want, _ := strings.Cut(row, " -> ")
		commands, wanted = append(commands, command), append(wanted, want)
	}
	replies, trips := s.together(commands...)
	for i, reply := range replies {
		if !strings.HasPrefix(reply, wanted[i]) {
			s.t.Errorf("%.60s: %.60q, want %q", commands[i], reply, wanted[i])
		}
	}
	return trips
}

// times repeats rows. # stands for the number of the repetition, and <N> for a number.
func times(n, number int, rows ...string) (all []string) {
	for i := range n {
		for _, row := range rows {
			all = append(all, strings.NewReplacer("#", fmt.Sprint(i), "<N>", fmt.Sprint(number)).Replace(row))
		}
	}
	return all
}

const publishing = `eval "local n = redis.call('incr', KEYS[1]) redis.call('publish', 'news', n) return n" 1 `

// mixedRows returns a hundred commands for their nth run.
func mixedRows(n int) []string {
	return times(10, n,
		"set a# <N> -> OK", "get a# -> <N>", "hincrby h# f 1 -> <N>", "multi -> OK", "incr m# -> QUEUED", "exec -> <N>",
		publishing+"e# -> <N>", "mget e# m# -> <N> <N>", "publish news x -> 0", "rename a# b# -> OK")
}

func TestRoundTripsOfAnOrderedPipeline(t *testing.T) {
	need.Long(t)
	for _, row := range []struct {
		name         string
		change       func(*Config)
		mixed, reads int
	}{{"one partition", func(*Config) {}, 3, 3}, {"three machines", onMachines(3), 8, 6}, {"five machines", onMachines(5), 12, 6}} {
		t.Run(row.name, func(t *testing.T) {
			inSeriesScene(t, row.change, func(s manyKeys) {
				s.expect(mixedRows(1)...) // the partitions get their leaders
				for i := range 3 {
					s.l = s.listen(i)
					s.expect(times(100, 0, "exists other# -> 0")...) // a new connection has few commands under way
					s.atMost("mixed commands", s.expect(mixedRows(i+2)...), row.mixed)
					reads := times(10, i+2, "get b# -> <N>", "hget h# f -> <N>", "get none# -> nil")
					for range 3 { // the copies get in sync, and the node learns when to hedge
						s.runFor(10 * time.Second)
						s.expect(reads...)
					}
					s.atMost("reads", s.expect(reads...), row.reads)
				}
			})
		})
	}
}

// Scripts that may use any key share their round trips without the setting, too.
func TestRoundTripsOfScriptsThatPublish(t *testing.T) {
	for _, row := range []struct {
		machines, most int
		mode           op.Mode
	}{{3, 6, op.Sloppy}, {3, 6, op.Strict}, {5, 10, op.Sloppy}, {5, 10, op.Strict}} {
		t.Run(fmt.Sprint(row.machines, " machines, mode ", row.mode), func(t *testing.T) {
			inSeriesScene(t, func(c *Config) { onMachines(row.machines)(c); c.Mode, c.Ordered = row.mode, false }, func(s manyKeys) {
				s.expect(times(30, 1, "set k# 1 -> OK")...)
				s.expect(times(30, 2, publishing+"k# -> <N>")...)
				s.atMost("scripts", s.expect(times(30, 3, publishing+"k# -> <N>")...), row.most)
			})
		})
	}
}

// A command that needs a run of its own gets one in its place, and the others run once.
func TestSeriesKeepsItsOrderAroundLargeCommands(t *testing.T) {
	inSeriesScene(t, func(*Config) {}, func(s manyKeys) {
		s.l = s.listen(1)
		s.l.do("setrange large 400000 x")
		s.l.do("rpush list" + strings.Repeat(" "+strings.Repeat("x", 100), 500))
		for i, row := range []string{
			"get large -> \x00", "lrange list 0 -1 -> xxx", `eval "for i = 1, 1e6 do end return redis.call('get', 'n')" 0 -> <N>`,
			"evalsha " + strings.Repeat("0", 40) + " 0 -> NOSCRIPT", "lpush n x -> WRONGTYPE", "unknown -> ERR", "keys n -> n",
			"select 0 -> OK", "blpop list 1 -> list", "setrange huge 5000000 x -> 5000001",
		} {
			before := []string{"incr other -> " + fmt.Sprint(2*i+1), "incr n -> " + fmt.Sprint(2*i+1)}
			after := []string{"get n -> <N>", "incr n -> " + fmt.Sprint(2*i+2), "incr other -> " + fmt.Sprint(2*i+2)}
			s.expect(times(1, 2*i+1, slices.Concat(before, []string{row}, after)...)...)
		}
	})
}

func TestSeriesFailsOnlyForKeysWithoutAQuorum(t *testing.T) {
	inSeriesScene(t, onMachines(5), func(s manyKeys) {
		lost := s.preferenceList("lost")
		key := "kept"
		for slices.Contains(s.preferenceList(key)[:3], lost[0]) {
			key += "+"
		}
		s.machines[lost[0]].kill()
		s.machines[lost[1]].kill()
		s.runFor(10 * time.Second)
		s.l = s.listen(lost[2])
		s.expect("incr "+key+" -> 1", "incr lost -> NOQUORUM", "incr "+key+" -> 2", "get lost -> NOQUORUM", "get "+key+" -> 2")
	})
}

// The cache is much smaller than the values, so some reads wait for the disk.
func TestQuietReadsOfASeriesNeedNoTransaction(t *testing.T) {
	inSeriesScene(t, withRegisters, func(s manyKeys) {
		s.net.Steady(0)
		s.expect(times(400, 0, "set k# #"+strings.Repeat(".", 400)+" -> OK")...)
		s.runFor(time.Minute)
		c := &crowd{s: s.scene}
		before := c.transactions()
		for i := range s.machines {
			s.l = s.listen(i)
			s.expect(times(4, 0, fmt.Sprintf("get k1#%d -> 1#%[1]d.", i), "ttl none -> -2")...)
		}
		if n := c.transactions() - before; n != 0 {
			t.Errorf("%d transactions", n)
		}
	})
}

func TestMessagesOfASeriesKeepTheirOrder(t *testing.T) {
	inSeriesScene(t, onMachines(3), func(s manyKeys) {
		var messages []string
		subscriber := s.listen(1)
		subscriber.pushed = func(r redcon.RESP) { messages = append(messages, lastOf(r).String()) }
		subscriber.do("psubscribe news")
		s.expect(times(3, 0, "set k# #0 -> OK", "publish news #0 -> 1", publishing+"k# -> ", "multi -> OK", "publish news #2 -> QUEUED", "exec -> 1")[6:]...)
		if s.runFor(time.Second); strings.Join(messages, " ") != "10 11 12 20 21 22" {
			t.Error(messages)
		}
	})
}

func TestOrderedSubscriptionsShareARoundTrip(t *testing.T) {
	inSeriesScene(t, func(*Config) {}, func(s manyKeys) {
		s.atMost("subscriptions", s.expect(times(10, 0, "subscribe c# -> subscribe c#")...), 2)
	})
}

// The long reply ends the first attempt of the series. A flush has begun by then, which other nodes may have applied.
func TestLaterAttemptsOfASeriesWaitForAFlush(t *testing.T) {
	inSeriesScene(t, func(*Config) {}, func(s manyKeys) {
		const trips = 50
		s.l = s.listen(1)
		s.l.do("setrange large 400000 x")
		s.loop.after(manyKeysRoundTrip/4, func() {
			s.machines[1].up().Replica.Holds().Begin(hold.ID{}, hold.All, trips*manyKeysRoundTrip, func() {})
		})
		if got := s.expect("exists large -> 1", "get large -> \x00"); got < trips {
			t.Errorf("the replies have taken only %d round trips", got)
		}
	})
}

func TestScriptOnALongValueFailsNoNeighbour(t *testing.T) {
	for _, mode := range []op.Mode{op.Strict, op.Sloppy} {
		inSeriesScene(t, func(c *Config) { c.Mode = mode }, func(s manyKeys) {
			s.l.do("rpush list" + strings.Repeat(" "+strings.Repeat("x", 20), 1500))
			for i := range s.machines {
				s.l = s.listen(i)
				count := fmt.Sprintf(`eval "return redis.call('incr', ARGV[1])" 0 n%d -> `, i)
				s.expect(count+"1", `eval "return #redis.call('lrange', KEYS[1], 0, -1)" 1 list -> 1500`, count+"2")
			}
		})
	}
}
