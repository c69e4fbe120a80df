package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// atLeaderAndFollower runs act in one scene for a client of the leader, and in another for a client of a follower.
func atLeaderAndFollower(t *testing.T, act func(s logScene, m *machine)) {
	t.Run("leader", func(t *testing.T) { inLogScene(t, func(s logScene) { act(s, s.leader) }) })
	t.Run("follower", func(t *testing.T) { inLogScene(t, func(s logScene) { act(s, s.followers[0]) }) })
}

// expectCalls checks how often a machine has counted some commands.
func (s manyKeys) expectCalls(want map[string]int) {
	s.t.Helper()
	stats := s.l.do("info commandstats").String()
	for name, calls := range want {
		if !strings.Contains(stats, fmt.Sprintf("cmdstat_%s:calls=%d,", name, calls)) {
			s.t.Errorf("want %d calls of %s:\n%s", calls, name, stats)
		}
	}
}

func TestLogPopsThatFindItemsShareAFlush(t *testing.T) {
	const flush = 200 * time.Millisecond
	atLeaderAndFollower(t, func(s logScene, m *machine) {
		for _, m := range s.machines {
			m.up().Hub().SetEvents("KAm")
		}
		c, events := s.at(m), s.at(m).subscribeTo("__keyspace@0__:*")
		c.expect(times(40, 0, "get first -> 1")...) // a new connection has few commands under way
		s.runFor(time.Second)
		slowLogs(flush, s.machines...)
		began := time.Now()
		s.expectReplies(c.sendRows(times(10, 0,
			"rpush l a b c -> 3", "blpop none l 0 -> l a", "blmove l to left left 0 -> b", "brpop l 0 -> l c", "lpop to -> b",
			"zadd z 1 a -> 1", "bzpopmin z 0 -> z a 1", "blpop l -1 -> ERR timeout is negative")...))
		if took := time.Since(began); took >= 3*flush {
			s.t.Errorf("the packet takes %v, and a flush %v", took, flush)
		}
		c.expectCalls(map[string]int{"blpop": 20, "blmove": 10, "brpop": 10, "bzpopmin": 10, "lpop": 10})
		s.runFor(time.Second)
		together := slices.Clone(*events)
		*events = nil
		for _, command := range []string{"rpush l a b c", "blpop none l 0", "blmove l to left left 0", "brpop l 0", "lpop to", "zadd z 1 a", "bzpopmin z 0"} {
			c.l.do(command)
		}
		s.runFor(time.Second)
		alone := slices.Repeat(*events, 10)
		if slices.Sort(together); len(alone) == 0 || !slices.Equal(together, slices.Sorted(slices.Values(alone))) {
			s.t.Errorf("the events are %q, want ten times %q", together, *events)
		}
	})
}

func TestLogPopThatFindsNothingHoldsUpItsPacket(t *testing.T) {
	atLeaderAndFollower(t, func(s logScene, m *machine) {
		for round, behind := range [][]string{
			{"incr after -> 1", "rpush l c -> 1", "blpop l 0 -> l c", "blpop l 0.01 -> ", "get after -> 1"},
			{"select 1 -> OK", "incr after -> 1"},
			{"multi -> OK", "incr after -> QUEUED", "exec -> 1"},
			{"incr after -> 1", "get -> ERR wrong number of arguments for 'get' command"},
			{},
		} {
			s.l.do("flushall")
			c := s.at(m)
			p := c.sendRows(append([]string{"rpush l a -> 1", "blpop l 0 -> l a", "incr before -> 1", "blpop l 0 -> l b"}, behind...)...)
			if s.runFor(2 * time.Second); len(*p.got) != 3 {
				s.t.Errorf("round %d: the replies before the push are %q", round, *p.got)
			}
			s.expect("mget before after -> 1 nil", "rpush l b -> 1")
			s.expectReplies(p)
			if info, want := c.l.do("client info").String(), fmt.Sprint("tot-cmds=", len(p.want)); !strings.Contains(info, want) {
				s.t.Errorf("round %d: want %s in %s", round, want, info)
			}
		}
		s.at(m).expectCalls(map[string]int{"blpop": 12})
	})
}

// The input behind a pop is parsed twice.
func TestLogPopKeepsBrokenInputBehindIt(t *testing.T) {
	atLeaderAndFollower(t, func(s logScene, m *machine) {
		for _, row := range []struct{ end, rest, want string }{
			{"*2\r\n$4\r\necho\r\n$2\r\na", "b\r\n", "ab"},
			{"*2\r\n$4\r\necho\r\n!", "", "ERR Protocol error: expected '$', got '!'"},
		} {
			c := s.at(m)
			p := packet{got: c.expectLater(5), want: []string{"1", "l a", "l b", "0", row.want}}
			c.l.later(func() { c.l.socket.receive([]byte("rpush l a\r\nblpop l 0\r\nblpop l 0\r\nllen l\r\n" + row.end)) })
			if s.runFor(time.Second); row.rest != "" {
				c.l.later(func() { c.l.socket.receive([]byte(row.rest)) })
			}
			s.expect("rpush l b -> 1")
			s.expectReplies(p)
		}
	})
}

func TestLogPopPassesNoWaitingClient(t *testing.T) {
	atLeaderAndFollower(t, func(s logScene, m *machine) {
		for _, other := range s.machines {
			first := s.at(other).sendRows("blpop l 0 -> l a")
			s.runFor(time.Second)
			s.expectReplies(s.at(m).sendRows("incr n"+other.name()+" -> 1", "rpush l a b -> 2", "blpop l 0 -> l b", "llen l -> 0"), first)
		}
	})
}

func TestLogPopsOfAClientThatLeavesTakeNothing(t *testing.T) {
	const flush = 400 * time.Millisecond
	atLeaderAndFollower(t, func(s logScene, m *machine) {
		slowLogs(flush, s.machines...)
		for i := range 12 {
			key, c := fmt.Sprint("l", i), s.at(m)
			s.expect("rpush " + key + " a b c -> 3")
			got := c.later("blpop "+key+" 0", "blpop "+key+" 0", "llen "+key)
			if s.runFor(time.Duration(i/2) * flush / 3); i%2 == 0 {
				c.l.socket.leave()
			} else {
				c.l.socket.giveUp(time.Second)
			}
			s.runFor(10 * flush)
			if left := joined(s.l.do("lrange " + key + " 0 -1")); left != "abc"[min(len(*got), 2):] || i < 6 && left != "abc" {
				s.t.Errorf("%s holds %q, and its client has got %q", key, left, *got)
			}
		}
	})
}

// A client that stays gets each item once. The items of a client that leaves are in their list once.
func TestLogPopsOutlastTheirLeader(t *testing.T) {
	for _, isSent := range []bool{false, true} {
		atLeaderAndFollower(t, func(s logScene, m *machine) {
			s.expect("rpush l 0 1 2 3 4 5 6 7 8 9 last -> 11", "rpush left a b c -> 3")
			stays, leaves := s.at(m), s.at(m)
			if s.runFor(time.Second); !isSent {
				s.separate(s.leader.index, s.followers[0].index, s.followers[1].index)
			}
			p := stays.sendRows(times(10, 0, "rpush own # -> 1", "blpop l 0 -> l #", "blmove own to left left 0 -> #")...)
			got := leaves.later("blpop left 0", "blpop left 0")
			s.runFor(manyKeysRoundTrip * 3 / 4)
			s.net.Pause(s.leader.index)
			leaves.l.socket.leave()
			s.at(s.followers[1]).expect("select 5 -> OK", "set other 1 -> OK")
			s.net.Resume(s.leader.index)
			s.heal()
			s.expectReplies(p)
			s.runFor(5 * time.Second)
			s.expectReplies(s.sendRows("lrange l 0 -1 -> last", "llen to -> 10", "llen own -> 0", "lrange left 0 -1 -> "+"a b c"[2*len(*got):]))
		})
	}
}
