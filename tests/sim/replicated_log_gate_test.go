package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"
)

// execRows returns the rows of a transaction with the reply of its EXEC.
func execRows(want string, commands ...string) []string {
	rows := []string{"multi -> OK"}
	for _, command := range commands {
		rows = append(rows, command+" -> QUEUED")
	}
	return append(rows, "exec -> "+want)
}

// keepSending sends one command after the other while a condition holds. It returns the longest wait so far.
func (l *listener) keepSending(command func(n int) string, goesOn func(n int, reply redcon.RESP) bool) (slowest *time.Duration) {
	slowest = new(time.Duration)
	var send func(n int)
	send = func(n int) {
		began := time.Now()
		l.send(command(n), func(r redcon.RESP) {
			if *slowest = max(*slowest, time.Since(began)); goesOn(n, r) {
				send(n + 1)
			}
		})
	}
	send(0)
	return slowest
}

// The fourth machine has no copy.
func TestLogServesEachListingInATransaction(t *testing.T) {
	inLogScene(t, func(s logScene) {
		s.expect("select 252 -> OK", "set sloppy 1 -> OK")
		for _, m := range s.machines {
			c := s.at(m)
			c.expect("flushall -> OK", "set a 1 -> OK", "rpush l x y -> 2")
			for _, rows := range [][]string{
				execRows("1 2 a x y", "get a", "dbsize", "keys a", "lrange l 0 -1"),
				execRows("0 l", "scan 0 type list"),
				execRows("OK 3 b 1 2", "set b 2", "dbsize", "keys b*", "del a", "dbsize"),
				execRows("2 OK 3", "dbsize", "set a 1", "dbsize"),
				{"watch a missing -> OK"}, execRows("3", "dbsize"),
				{`eval "return #redis.call('keys', '*') + redis.call('dbsize')" 0 -> 6`},
				{`eval_ro "return redis.call('exists', redis.call('randomkey'))" 0 -> 1`},
				{`eval "redis.call('publish', 'news', 'x') return redis.call('dbsize')" 0 -> 3`},
				{`eval "for _, k in ipairs(redis.call('keys', '[ab]')) do redis.call('del', k) end return redis.call('randomkey')" 0 -> l`},
				{"swapdb 0 1 -> OK", "dbsize -> 0"},
				execRows("nil OK 1 OK x y", "randomkey", "swapdb 0 1", "dbsize", "select 0", "lrange l 0 -1"),
				execRows("OK OK 0 OK c", "set b 1", "flushdb", "dbsize", "set c 1", "keys *"),
				execRows("OK OK OK OK 0", "select 1", "set d 1", "select 0", "flushall", "dbsize"),
				{"mset a 1 b 2 -> OK", "select 1 -> OK", "set c 3 -> OK", "select 0 -> OK"},
				execRows("2 OK 0 OK 1", "dbsize", "flushdb", "dbsize", "select 1", "dbsize"),
				execRows("OK OK 0", "flushdb", "select 0", "dbsize"),
				{"set a 1 -> OK"}, execRows("1 OK nil", "get a", "flushall", "get a"),
				{`eval "redis.call('dbsize') redis.call('select', 252) return redis.call('get', 'x')" 0 -> ERR`},
			} {
				c.expect(rows...)
			}
		}
	}, func(c *Config) { c.Machines, c.Members = 4, 4 })
}

// The counts have an expired key for a while. Its transaction must not count it a second time.
func TestLogCountsAnExpiredKeyOnce(t *testing.T) {
	inLogScene(t, func(s logScene) {
		for wait := 30 * time.Millisecond; wait < 2*time.Second; wait += 170 * time.Millisecond {
			s.expect("set brief 1 px 1 -> OK")
			s.runFor(wait)
			s.expect(execRows("OK 2 1 1", "set brief 2", "dbsize", "del brief", "dbsize")...)
		}
		s.expect("set brief 1 px 1 -> OK")
		s.runFor(time.Second)
		if entries := s.entriesOf(func() { s.at(s.followers[0]).expect(execRows("first nil", "keys *", "get brief")...) }); entries != 1 {
			t.Errorf("a read of an expired key has made %d entries, want the one that ends it", entries)
		}
	})
}

// Keys are renamed all the time. The script counts them page by page, and reads each.
func TestLogGivesAReadingScriptOneMoment(t *testing.T) {
	const script = `eval "local at, n = '0', 0 repeat local page = redis.call('scan', at, 'count', 20) at = page[1] ` +
		`for _, k in ipairs(page[2]) do n = n + redis.call('get', k) end until at == '0' return n + redis.call('dbsize')" 1 key39`
	inLogScene(t, func(s logScene) {
		s.expect(times(200, 0, "set key# 1 -> OK")...)
		isOver, answers := false, 0
		slowest := s.l.keepSending(func(n int) string { return fmt.Sprint("rename key", n, " key", n+200) }, func(n int, _ redcon.RESP) bool {
			isOver = n == 40
			return !isOver
		})
		for _, m := range s.machines {
			s.listen(m.index).keepSending(func(int) string { return script }, func(_ int, r redcon.RESP) bool {
				if answers++; r.Int() != 402 {
					t.Errorf("at %s: %q", m.name(), r.Raw)
				}
				return !isOver
			})
		}
		s.await(time.Minute, "the renames", func() bool { return isOver })
		if s.runFor(time.Second); *slowest >= 2*manyKeysRoundTrip || answers < 30 {
			t.Errorf("a write has waited for %v, beside %d scripts", *slowest, answers)
		}
	})
}

// seatOf returns a script that takes one of some seats. Its keys are declared, or not.
func seatOf(count, name string, seats int, isDeclared bool) string {
	keys := "0"
	if isDeclared {
		keys = "1 " + name
	}
	return fmt.Sprintf(`eval "if %s < %d then return redis.call('incr', '%s') end return 0" %s`, count, seats, name, keys)
}

func TestLogLetsScriptsThatCountKeysTakeTurns(t *testing.T) {
	for _, count := range []string{"#redis.call('keys', '*')", "redis.call('dbsize')", "#redis.call('scan', 0)[2]"} {
		inLogScene(t, func(s logScene) {
			admitted, answered := 0, 0
			for i := range 12 {
				s.listen(i%3).send(seatOf(count, fmt.Sprint("seat", i), 5, i%2 == 0), func(r redcon.RESP) {
					if answered++; r.Type != redcon.Integer {
						t.Errorf("%s: %s", count, r.Raw)
					}
					admitted += int(r.Int())
				})
			}
			if s.await(time.Minute, "the scripts", func() bool { return answered == 12 }); admitted != 4 {
				t.Errorf("%s admits %d of 4", count, admitted)
			}
		})
	}
}

// Each write adds a key and counts it. A write that slipped between the list and the entry of the script would show in
// the count, which the script reads last and has not declared.
func TestLogGateStopsEachKindOfWrite(t *testing.T) {
	const check = `eval "local n = redis.call('dbsize') redis.call('incr', 'first') return n - 2 - redis.call('get', 'added')" 0`
	inLogScene(t, func(s logScene) {
		s.expect("set added 0 -> OK")
		slowLogs(3*time.Millisecond, s.machines...)
		isOver := false
		for i, m := range s.machines {
			for j, keys := range []string{"0", "1 added"} {
				add := func(n int) string {
					return fmt.Sprintf(`eval "redis.call('set', 'k%d.%d.%d', 1) return redis.call('incr', 'added')" %s`, i, j, n, keys)
				}
				s.listen(m.index).keepSending(add, func(_ int, r redcon.RESP) bool {
					if r.Type != redcon.Integer {
						t.Errorf("a write at %s: %s", m.name(), r.Raw)
					}
					return !isOver
				})
			}
		}
		for i := range 30 {
			s.at(s.machines[i%3]).expect(check + " -> 0")
		}
		isOver = true
		s.runFor(time.Second)
	})
}

// The gate opens at the index, not at the commit, and no follower has one.
func TestLogGateIsBriefAndAtTheLeaderAlone(t *testing.T) {
	const flush = 200 * time.Millisecond
	inLogScene(t, func(s logScene) {
		slowLogs(flush, s.machines...)
		replies, closedFor := s.at(s.followers[0]).later("multi", "set a 1", "dbsize", "exec"), time.Duration(0)
		for ; len(*replies) < 4; s.runFor(time.Millisecond) {
			for _, m := range s.machines {
				if m.up().Replica.Holds().Pause.Over() == nil {
					continue
				}
				if closedFor += time.Millisecond; m != s.leader {
					t.Fatalf("%s pauses", m.name())
				}
			}
		}
		if (*replies)[3] != "OK 2" || closedFor == 0 || closedFor > 2*manyKeysRoundTrip {
			t.Errorf("the gate was closed for %v, and the replies are %q", closedFor, *replies)
		}
	})
}

// The leader is lost at each moment of a script that takes the last seat. Another script takes it at the next leader.
func TestLogGateOutlastsNoLeader(t *testing.T) {
	for name, lose := range map[string]func(s logScene) (back func()){
		"killed": func(s logScene) func() { s.leader.kill(); return s.leader.start },
		"cut off": func(s logScene) func() {
			s.separate(s.leader.index, s.followers[0].index, s.followers[1].index)
			return s.heal
		},
		"frozen": func(s logScene) func() {
			s.net.Pause(s.leader.index)
			return func() { s.net.Resume(s.leader.index) }
		},
	} {
		for delay := time.Duration(0); delay < 5*manyKeysRoundTrip; delay += manyKeysRoundTrip / 2 {
			t.Run(fmt.Sprint(name, " after ", delay), func(t *testing.T) {
				inLogScene(t, func(s logScene) {
					take := func(m *machine, seat string) *[]string {
						return s.at(m).later(seatOf("redis.call('dbsize')", seat, 2, false))
					}
					replies := map[string]*[]string{"seat0": take(s.leader, "seat0"), "seat1": take(s.followers[0], "seat1")}
					s.runFor(delay)
					back := lose(s)
					s.runFor(5 * time.Second)
					replies["seat2"] = take(s.followers[1], "seat2")
					s.runFor(5 * time.Second)
					back()
					s.runFor(20 * time.Second)
					taken := replyText(s.listen(s.leader.index).do("keys seat*"))
					if replies[taken] == nil || len(*replies["seat2"]) == 0 || len((*replies["seat2"])[0]) != 1 {
						t.Errorf("the seats %q are taken, and the last script has got %q", taken, *replies["seat2"])
					}
					for seat, reply := range replies {
						if got := strings.Join(*reply, ""); got == "1" && seat != taken || got == "0" && seat == taken {
							t.Errorf("the script of %s has got %s, and %q is taken", seat, got, taken)
						}
					}
				})
			})
		}
	}
}

// The holder of a gate learns that its lists are worth nothing, also if its node leads again by then.
func TestLogGateEndsWithItsTerm(t *testing.T) {
	inLogScene(t, func(s logScene) {
		gate := s.takeSnapshot(s.leader.index, true)
		defer gate.Close()
		s.runBeside("the check", func() error { return gate.Confirm(s.t.Context()) })
		s.separate(s.leader.index, s.followers[0].index, s.followers[1].index)
		s.runFor(5 * time.Second)
		s.at(s.followers[0]).expect("set slipped 1 -> OK")
		if s.tryBeside("the check", func() error { return gate.Confirm(s.t.Context()) }) == nil {
			t.Error("a deposed leader confirms its gate")
		}
		s.heal()
		if s.runFor(time.Minute); gate.Check(s.t.Context()) == nil {
			t.Error("the gate has outlasted its term")
		}
	})
}

func TestLogListsBelowAMajorityWithoutALeader(t *testing.T) {
	inLogScene(t, func(s logScene) {
		s.expect("set second 2 -> OK")
		s.expect("quorum set r one -> OK", "dbsize -> 2")
		s.runFor(time.Second)
		s.leader.kill()
		s.followers[0].kill()
		s.runFor(5 * time.Second)
		c := s.at(s.followers[1])
		c.expect("dbsize -> NOQUORUM", "scan 0 -> NOQUORUM", `eval "return redis.call('dbsize')" 0 -> NOQUORUM`)
		if trips := c.expect("quorum set r one -> OK", "dbsize -> 2", "scan 0 match f* -> 0 first", "keys s* -> second"); trips > 1 {
			t.Errorf("%d round trips", trips)
		}
	})
}
