package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/storage"
)

// logScene is three machines with the replicated log. Its listener is at the leader.
type logScene struct {
	manyKeys
	leader    *machine
	followers []*machine
}

// inLogScene runs act on a cluster whose log serves.
func inLogScene(t *testing.T, act func(s logScene), changes ...func(*Config)) {
	configure := func(c *Config) {
		c.StrictOnly = true
		c.Storage = storage.Options{MemtableSize: 8 << 20, CacheSize: 8 << 20, Fsync: storage.SyncAlways}
		for _, change := range changes {
			change(c)
		}
	}
	inSeriesScene(t, configure, func(s manyKeys) {
		defer slowLogs(0, s.machines...)
		s.expect("set first 1 -> OK")
		s.runFor(time.Second)
		leader := s.machines[slices.IndexFunc(s.machines, func(m *machine) bool { return m.up().Requests.LeadsLog(0) })]
		for _, m := range s.machines {
			if log := m.up().Logs.Of(0); log != nil && log.Progress().Applied == 0 {
				t.Fatalf("%s takes no part in the log", m.name())
			}
		}
		act(logScene{manyKeys{s.scene, s.listen(leader.index)}, leader, s.machinesBut(leader)})
	})
}

// at returns a new client of a machine.
func (s logScene) at(m *machine) manyKeys { return manyKeys{s.scene, s.listen(m.index)} }

// entriesOf returns how many entries the log commits for some work.
func (s logScene) entriesOf(work func()) int {
	before := s.leader.up().Logs.Of(0).Progress().Commit
	work()
	s.runFor(manyKeysRoundTrip) // a follower may have answered first
	return int(s.leader.up().Logs.Of(0).Progress().Commit - before)
}

// later sends commands in one packet, and returns the list that gets their replies.
func (s manyKeys) later(commands ...string) *[]string {
	replies := s.expectLater(len(commands))
	s.l.later(func() { s.l.socket.receive([]byte(strings.Join(commands, "\r\n") + "\r\n")) })
	return replies
}

// expectLater returns the list that gets the next n replies.
func (s manyKeys) expectLater(n int) *[]string {
	replies := new([]string)
	for range n {
		s.l.waiting = append(s.l.waiting, func(r redcon.RESP) { *replies = append(*replies, replyText(r)) })
	}
	return replies
}

func TestLogSharesOneFlushWithinAPipeline(t *testing.T) {
	const flush = 100 * time.Millisecond
	inLogScene(t, func(s logScene) {
		slowLogs(flush, s.machines...)
		for n, between := range []string{"select 3 -> OK", "time -> ", "wait 1 0 -> 1", "get first -> "} {
			s.runFor(3 * flush)
			began := time.Now()
			s.expect(times(40, n, "set k# <N> -> OK", between)...)
			if took := time.Since(began); took < flush || took >= 2*flush {
				t.Errorf("40 writes with %q between them take %v, and a flush takes %v", between, took, flush)
			}
		}
	})
}

func TestLogGivesTheWritesOfAPacketOneEntry(t *testing.T) {
	inLogScene(t, func(s logScene) {
		for _, m := range s.machines {
			m.up().Hub().SetEvents("KA")
		}
		var events []string
		subscriber := s.listen(s.followers[0].index)
		subscriber.do("psubscribe __keyspace@0__:*")
		subscriber.pushed = func(r redcon.RESP) {
			words := strings.Fields(replyText(r))
			events = append(events, words[len(words)-1])
		}
		s.runFor(time.Second)
		entries := s.entriesOf(func() {
			s.expect("set s a -> OK", "append s b -> 2", "get s -> ab", "lpush s x -> WRONGTYPE", "append s c -> 3",
				"rpush l a -> 1", "rpush l b -> 2", "lpop l -> a", "incr n -> 1", "append s d -> 4", "get first -> 1", "incr n -> 2")
		})
		s.runFor(time.Second)
		if want := "set append append rpush rpush lpop incrby append incrby"; entries != 1 || strings.Join(events, " ") != want {
			t.Errorf("%d entries and the events %q, want 1 and %q", entries, events, want)
		}
		s.at(s.followers[1]).expect("get s -> abcd", "lrange l 0 -1 -> b", "get n -> 2")
	})
}

// A buffer of replies grows with use. Then a reply lies in place, unless it is longer than the room that is left.
func TestLogKeepsRepliesOfAllLengthsApart(t *testing.T) {
	inLogScene(t, func(s logScene) {
		var commands, want []string
		for i, length := range []int{1, 40_000, 0, 20_000, 300, 60_000, 5} {
			key, value := fmt.Sprint("k", i), strings.Repeat(fmt.Sprint(i), length)
			s.expect("set " + key + ` "` + value + `" -> OK`)
			commands, want = append(commands, "get "+key, "strlen "+key), append(want, value, fmt.Sprint(length))
		}
		for round := range 4 * len(commands) {
			n := 2 + round/2%(len(commands)-1)
			if got, _ := s.together(commands[:n]...); !slices.Equal(got, want[:n]) {
				t.Fatalf("round %d: %.20q", round, got)
			}
		}
	})
}

// A program at the leader has one entry and the same effects, whether it can run as a burst or has to run again.
func TestLogGivesAProgramOneEntry(t *testing.T) {
	inLogScene(t, func(s logScene) {
		script := func(body string) string { return `eval "redis.call('incr', 'runs') ` + body + ` return 1" 1 runs -> 1` }
		for i, rows := range [][]string{
			{"multi -> OK", "incr runs -> QUEUED", "set s a -> QUEUED", "append s b -> QUEUED", "lpush s x -> QUEUED", "exec -> 1 OK 2 WRONGTYPE"},
			{"multi -> OK", "incr runs -> QUEUED", "rpush l a b -> QUEUED", "mget s first -> QUEUED", "lpop l -> QUEUED", "exec -> 2 2 ab 1 a"},
			{script("for i = 1, 3 do redis.call('set', 'few' .. i, redis.call('get', 's') .. i) end")},
			{script("for i = 1, 40 do redis.call('set', 'many' .. i, i) end")},
			{script("for i = 1, 2000 do redis.call('incr', 'long') end")},
			{script("redis.call('publish', 'news', 'x')")},
		} {
			if entries := s.entriesOf(func() { s.expect(rows...) }); entries != 1 {
				t.Errorf("%q has %d entries", rows, entries)
			}
			s.expect(fmt.Sprint("get runs -> ", i+1))
		}
		s.at(s.followers[0]).expect("mget few1 few3 many40 long -> ab1 ab3 40 2000", "lrange l 0 -1 -> b")
	})
}

// Earlier replies to MULTI and its commands would cost a system call. Those to other commands must not wait.
func TestLogAnswersMultiTogetherWithExec(t *testing.T) {
	const flush = 100 * time.Millisecond
	inLogScene(t, func(s logScene) {
		slowLogs(flush, s.machines...)
		alone, behindPing := s.later("multi", "incr a", "incr b", "exec"), s.at(s.leader).later("ping", "multi", "incr c", "exec")
		if s.runFor(flush / 2); len(*alone) != 0 || len(*behindPing) != 3 {
			t.Errorf("before the commit: %q and %q", *alone, *behindPing)
		}
		if s.runFor(3 * flush); len(*alone) != 4 || len(*behindPing) != 4 {
			t.Errorf("after the commit: %q and %q", *alone, *behindPing)
		}
	})
}

// The disks of both followers hang, so no entry is committed. Nothing may tell of it, whichever way it takes.
func TestLogTellsOfNoEntryBeforeItsCommit(t *testing.T) {
	const flush = 400 * time.Millisecond
	inLogScene(t, func(s logScene) {
		slowLogs(flush, s.followers...)
		waiting := map[string]*[]string{"set x 1": s.later("set x 1")}
		s.runFor(flush / 8)
		for _, m := range []*machine{s.leader, s.followers[0]} {
			for _, commands := range [][]string{
				{"get x"}, {"set x 2 nx"}, {"lpush x 1"}, {"get x", "get first"}, {"mget first x"}, {"watch x"}, {"dbsize"},
				{`eval "return redis.call('get', 'x')" 0`}, {`eval "return redis.call('get', 'x') .. nothing" 1 x`},
			} {
				waiting[fmt.Sprint(commands, " at ", m.name())] = s.at(m).later(commands...)
			}
		}
		other := s.at(s.leader).later("get first")
		s.runFor(flush / 2)
		if len(*other) == 0 {
			t.Error("the read of another key waits for a flush")
		}
		for what, replies := range waiting {
			if len(*replies) > 0 {
				t.Errorf("%s is answered before the commit: %q", what, *replies)
			}
		}
		s.runFor(4 * flush)
		for what, replies := range waiting {
			if len(*replies) == 0 || strings.HasPrefix((*replies)[0], "TIMEOUT") {
				t.Errorf("%s after the commit: %q", what, *replies)
			}
		}
	})
}

func TestLogAnswersWithoutAMajority(t *testing.T) {
	inLogScene(t, func(s logScene) {
		s.separate(s.leader.index, s.followers[0].index, s.followers[1].index)
		single, program, read := s.at(s.leader).later("incr a"), s.at(s.leader).later("mset b 1 c 1"), s.at(s.leader).later("get first")
		reads := s.at(s.leader).later("mget first second")
		s.expect("set d 1 -> TIMEOUT", "set e 1 -> TIMEOUT")
		s.await(time.Minute, "all replies", func() bool { return len(*single)+len(*program)+len(*read)+len(*reads) == 4 })
		for _, reply := range slices.Concat(*single, *program) {
			if !strings.HasPrefix(reply, "TIMEOUT") {
				t.Errorf("a write with an index gets %q", reply)
			}
		}
		for _, reply := range slices.Concat(*read, *reads) {
			if !strings.HasPrefix(reply, "TIMEOUT") && !strings.HasPrefix(reply, "NOQUORUM") {
				t.Errorf("a leader without a majority answers a read with %q", reply)
			}
		}
		s.expect("set f 1 -> NOQUORUM", "set g 1 -> NOQUORUM")
	})
}

func TestLogServesEachKindOfCommandAtEachNode(t *testing.T) {
	inLogScene(t, func(s logScene) {
		for n, m := range s.machines {
			c := s.at(m)
			c.expect(mixedRows(n + 1)...)
			c.expect("select 1 -> OK", "flushdb -> OK")
			c.expect(times(100, 0, "rpush large "+strings.Repeat("x", 50)+"# -> ")...)
			for _, row := range []string{
				"llen large -> 100", "lindex large 99 -> " + strings.Repeat("x", 50) + "99", "blpop large 0 -> large x",
				`eval "for i = 1, 2000 do redis.call('incr', 'long') end return redis.call('get', 'long')" 0 -> 2000`,
				"set brief 1 px 20 -> OK", "dbsize -> 3", "keys lo* -> long",
				"select 252 -> OK", "quorum call - one set sloppy 1 -> OK", "quorum call - all set sloppy 2 -> OK", "select 1 -> OK",
			} {
				c.expect(row)
			}
			s.runFor(time.Second)
			c.expect("get brief -> ", "exists brief -> 0")
		}
	})
}

// All stores have the old deadline when it passes, because its renewal waits for the disks.
func TestLogReportsNoExpiryOfARenewedKey(t *testing.T) {
	inLogScene(t, func(s logScene) {
		for _, m := range s.machines {
			m.up().Hub().SetEvents("Ex")
		}
		var expired []string
		subscriber := s.listen(s.followers[0].index)
		subscriber.do("psubscribe __keyevent@0__:*")
		subscriber.pushed = func(r redcon.RESP) { expired = append(expired, strings.Fields(replyText(r))[3]) }
		s.runFor(time.Second)
		s.expect("set renewed 1 px 1000 -> OK", "set left 1 px 1000 -> OK")
		s.runFor(900 * time.Millisecond)
		slowLogs(500*time.Millisecond, s.machines...)
		s.expect("pexpire renewed 60000 -> 1")
		s.runFor(5 * time.Second)
		if !slices.Equal(expired, []string{"left"}) {
			t.Errorf("the keys %q have expired, want only the one that was left", expired)
		}
	})
}
