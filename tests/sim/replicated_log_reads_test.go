package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"
)

// took returns the time of expect.
func (s manyKeys) took(rows ...string) time.Duration {
	s.t.Helper()
	began := time.Now()
	s.expect(rows...)
	return time.Since(began)
}

func TestLogFollowerReadsItsOwnStore(t *testing.T) {
	inLogScene(t, func(s logScene) {
		c := s.at(s.followers[0])
		s.expect(times(2000, 0, "rpush large "+strings.Repeat("x", 200)+"# -> ")...)
		served := s.leader.up().Coordination.Metrics.Served.Load()
		for i := range 5 {
			s.expect(fmt.Sprint("incr n -> ", i+1))
			c.expect(fmt.Sprint("get n -> ", i+1))
		}
		if trips := c.expect("get n -> 5", "get first -> 1", "llen large -> 2000", "get absent -> nil"); trips != 1 {
			t.Errorf("a pipeline of reads takes %d round trips", trips)
		}
		c.expect("lrange large 0 -1 -> xxx")
		if s.leader.up().Coordination.Metrics.Served.Load() != served || s.followers[0].up().Coordination.Metrics.StrictLeaderReads.Load() != 0 {
			t.Error("the leader has answered reads of a follower")
		}
		s.expect("set brief 1 px 100 -> OK")
		s.runFor(200 * time.Millisecond)
		c.expect("get brief -> nil")
		s.leader.kill()
		c.expect("get n -> 5")
	})
}

func TestLogRepliesWaitForNoDiskBeyondTheMajority(t *testing.T) {
	const flush = 900 * time.Millisecond
	for slow := range 2 {
		inLogScene(t, func(s logScene) {
			slowLogs(flush, []*machine{s.leader, s.followers[0]}[slow])
			for n, m := range s.machines {
				c := s.at(m)
				for _, rows := range [][]string{
					{"incr n# -> 1"}, {"get n# -> 1"}, {"incr n# -> 2", "get n# -> 2"}, {"mget n# first -> 2 1"},
					{"multi -> OK", "incr n# -> QUEUED", "exec -> 3"}, {`eval "return redis.call('incr', 'n#')" 0 -> 4`},
					{"rpush q# a -> 1"}, {"blpop q# 0 -> q"},
				} {
					for i := range rows {
						rows[i] = strings.ReplaceAll(rows[i], "#", fmt.Sprint(n))
					}
					// A slow leader hands over after a while, and that waits for its disk.
					if took := c.took(rows...); took > flush/2 && s.leader.up().Logs.Of(0).Status().IsServing {
						t.Errorf("beside the slow disk %d, %q takes %v at %s", slow, rows, took, m.name())
					}
				}
			}
		})
	}
}

func TestLogAnswersAFollowersWriteAfterOneRoundTrip(t *testing.T) {
	inLogScene(t, func(s logScene) {
		c := s.at(s.followers[0])
		for _, rows := range [][]string{{"incr n -> 1"}, {"incr n -> 2", "select 1 -> OK", "incr n -> 1", "mget n -> 1"}} {
			if trips := c.expect(rows...); trips != 1 {
				t.Errorf("%q takes %d round trips", rows, trips)
			}
		}
		s.expect("get n -> 2")
	})
}

func TestLogServesEachLevel(t *testing.T) {
	const flush = 300 * time.Millisecond
	inLogScene(t, func(s logScene) {
		slowLogs(flush, s.followers[1])
		var readers []manyKeys
		for _, m := range s.machines {
			readers = append(readers, s.at(m))
			readers[len(readers)-1].expect("quorum set r one -> OK")
		}
		n := 0
		for _, m := range s.machines {
			c := s.at(m)
			c.expect("quorum set r all w all -> OK")
			for _, rows := range [][]string{{"incr n -> "}, {"get first -> 1", "incr n -> "}, {"multi -> OK", "incr n -> QUEUED", "exec -> "}} {
				if n++; c.took(rows...) < flush {
					t.Errorf("%q at %s does not wait for the third disk", rows, m.name())
				}
				for _, r := range readers {
					r.expect(fmt.Sprint("get n -> ", n))
				}
			}
			c.expect(fmt.Sprint("get n -> ", n))
		}
		s.followers[1].kill()
		s.runFor(time.Second)
		s.expect("quorum call - all incr n -> NOQUORUM", "quorum call all - get n -> NOQUORUM", "quorum call - each_quorum get n -> 9")
		s.leader.kill()
		s.runFor(time.Second)
		c := readers[slices.Index(s.machines, s.followers[0])]
		c.expect("get n -> 9", "quorum call quorum - get n -> NOQUORUM")
	})
}

// A copy that is being filled counts for writes, and refuses reads at once.
func TestLogServesTheLevelAllBesideAFill(t *testing.T) {
	inLogScene(t, func(s logScene) {
		for i := range 200 {
			s.l.do(fmt.Sprint("set filler", i, " ", strings.Repeat("v", 2000)))
		}
		emptied := s.followers[1]
		s.fillSlowly(emptied)
		defer emptied.setMoveRate(0)
		s.runFor(time.Second)
		for n, m := range s.machines {
			rows := []string{fmt.Sprint("quorum call - all incr n -> ", n+1), "quorum call all - get n -> NOQUORUM"}
			if took := s.at(m).took(rows...); took > 200*time.Millisecond {
				t.Errorf("the requests at %s take %v", m.name(), took)
			}
			if log := emptied.up().Logs.Of(0); !log.Status().HasHole || log.Progress().Applied < s.leader.up().Logs.Of(0).Progress().Commit {
				t.Errorf("the emptied copy has %+v", log.Progress())
			}
		}
	}, func(c *Config) { c.LogTail = 1 << 10 })
}

// Neither a write at the level all that has begun before the jump of an emptied copy, nor a count without voters, waits for the fill.
func TestLogHoldsNoRequestForAFill(t *testing.T) {
	inLogScene(t, func(s logScene) {
		for i := range 200 {
			s.l.do(fmt.Sprint("set filler", i, " ", strings.Repeat("v", 2000)))
		}
		emptied, other := s.followers[1], s.followers[0]
		defer emptied.setMoveRate(0)
		var write func()
		acknowledged, isOver := 0, false
		write = func() {
			s.l.send("quorum call - all incr n", func(r redcon.RESP) {
				if r.Type == redcon.Integer {
					acknowledged++
				}
				if !isOver {
					s.loop.after(time.Millisecond, write)
				}
			})
		}
		write()
		s.fillSlowly(emptied)
		acknowledged = 0
		s.runFor(2 * time.Second)
		if isOver = true; acknowledged == 0 {
			t.Error("the writes wait for the fill")
		}
		s.runFor(time.Second)
		s.leader.kill()
		s.runFor(4 * time.Second)
		if took := s.at(other).took("dbsize -> NOQUORUM"); took > 7*time.Second {
			t.Errorf("DBSIZE takes %v", took)
		}
	}, func(c *Config) { c.LogTail = 1 << 10 })
}

func TestLogShowsAReadOfOneReplicaTheWritesOfItsNode(t *testing.T) {
	atLeaderAndFollower(t, func(s logScene, m *machine) {
		writer, reader := s.at(m), s.at(m)
		reader.expect("quorum set r one -> OK")
		for n := 1; n <= 100 && !t.Failed(); n += 2 {
			if n == 51 { // from here on the leader itself replies
				s.leader.up().Hub().SetEvents("KA")
				s.at(s.leader).subscribeTo("__keyspace@0__:*")
			}
			writer.expect(fmt.Sprint("incr n -> ", n))
			reader.expect(fmt.Sprint("get n -> ", n), fmt.Sprint("incr n -> ", n+1), fmt.Sprint("get n -> ", n+1))
		}
	})
}

func TestLogDelaysNoInfoWithoutAMajority(t *testing.T) {
	inLogScene(t, func(s logScene) {
		for _, m := range s.followers {
			m.kill()
		}
		s.runFor(5 * time.Second)
		if took := s.took("info keyspace -> "); took > 50*time.Millisecond {
			t.Errorf("INFO takes %v", took)
		}
	})
}

// Each listener is at the follower that stays.
func TestLogServesListenersAcrossAFailover(t *testing.T) {
	inLogScene(t, func(s logScene) {
		for _, m := range s.machines {
			m.up().Hub().SetEvents("KA")
		}
		at := s.followers[0]
		events, news := s.at(at).subscribeTo("__keyspace@0__:k"), s.at(at).subscribeTo("news")
		cache, watcher, invalidations := s.at(at), s.at(at), 0
		cache.l.do("hello 3")
		cache.l.do("client tracking on")
		cache.l.pushed = func(redcon.RESP) { invalidations++ }
		for round, writer := range []*machine{s.leader, s.followers[1], s.followers[1], at} {
			cache.l.do("get k")
			watcher.expect("watch k -> OK")
			popped, before := s.at(at).sendRows("blpop jobs 0 -> jobs job"), invalidations
			if s.runFor(time.Second); round == 2 {
				s.leader.kill()
			}
			s.at(writer).expect(fmt.Sprint("incr k -> ", round+1), `eval "redis.call('publish', 'news', 'x') return 1" 1 k -> 1`, "rpush jobs job -> 1")
			s.expectReplies(popped)
			s.expectReplies(watcher.sendRows("multi -> OK", "incr k -> QUEUED", "exec -> "))
			if s.runFor(time.Second); len(*events) != round+1 || len(*news) != round+1 || invalidations == before {
				t.Errorf("round %d: the events %q, the messages %q, and %d invalidations", round, *events, *news, invalidations-before)
			}
		}
	})
}

// A program that declares no key begins at its client's node, even if that has no log.
func TestLogServesANodeWithoutACopy(t *testing.T) {
	inLogScene(t, func(s logScene) {
		for n, m := range s.machines {
			c := s.at(m)
			popped := s.at(m).sendRows("blpop jobs 0 -> jobs job")
			s.runFor(time.Second)
			c.expect(fmt.Sprint(`eval "return redis.call('incr', 'n')" 0 -> `, 2*n+1), "rpush jobs job -> 1")
			s.expectReplies(popped)
			c.expect(fmt.Sprint("quorum call - all incr n -> ", 2*n+2), fmt.Sprint("quorum call one - get n -> ", 2*n+2))
			c.expect(fmt.Sprint("get n -> ", 2*n+2), "get first -> 1")
		}
	}, func(c *Config) { c.Machines, c.Members = 4, 4 })
}
