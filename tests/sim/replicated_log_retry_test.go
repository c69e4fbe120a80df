package sim

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/storage"
)

// TestLogFailover is TestFailover on the replicated log. A third of the seeds have several partitions.
func TestLogFailover(t *testing.T) {
	limitGC(t)
	for i := range max(*failoverSeeds, 8) {
		seed := *fromSeed + i**stride
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			playFailoverWith(t, seed, (*failover).random, func(c *Config) {
				c.StrictOnly, c.Partitions, c.Ordered = true, []int{1, 1, 8}[seed%3], seed/4%2 == 0
				c.Mode, c.Storage.Fsync = onLog(*c).Mode, storage.SyncAlways
			}).report(t)
		})
	}
}

// packet is commands that a client has sent together, with their replies and those that it wants.
type packet struct {
	got  *[]string
	want []string
}

// sendRows is expect that does not wait.
func (s manyKeys) sendRows(rows ...string) (p packet) {
	var commands []string
	for _, row := range rows {
		command, want, _ := strings.Cut(row, " -> ")
		commands, p.want = append(commands, command), append(p.want, want)
	}
	p.got = s.later(commands...)
	return p
}

func (s logScene) expectReplies(packets ...packet) {
	s.t.Helper()
	for _, p := range packets {
		s.await(time.Minute, "the replies", func() bool { return len(*p.got) == len(p.want) })
		if !slices.Equal(*p.got, p.want) {
			s.t.Errorf("the replies are %.30q, want %.30q", *p.got, p.want)
		}
	}
}

// countingRows returns rows that count a key up, with reads, and with other commands that end a burst.
func countingRows(key string, n int, between ...string) (rows []string) {
	for i := range n {
		rows = append(rows, "incr "+key+" -> "+strconv.Itoa(i+1), "get "+key+" -> "+strconv.Itoa(i+1))
		if i%20 == 0 {
			rows = append(rows, between...)
		}
	}
	return rows
}

// The clients of a leader notice nothing of its end, whether the next leader has all its entries, or none.
func TestLogRunsTheSuffixOfADeposedLeaderAgain(t *testing.T) {
	for _, isSent := range []bool{false, true} {
		inLogScene(t, func(s logScene) {
			clients := make([]manyKeys, 9)
			for i := range clients {
				clients[i] = s.at(s.leader)
			}
			for _, m := range s.machines {
				m.up().Hub().SetEvents("KA")
			}
			events := s.at(s.leader).subscribeTo("__keyspace@0__:*")
			if s.runFor(time.Second); !isSent {
				s.separate(s.leader.index, s.followers[0].index, s.followers[1].index)
			}
			packets := []packet{
				clients[0].sendRows(countingRows("burst", 70)...),
				clients[1].sendRows(countingRows("bursts", 70, "select 0 -> OK", "get first -> 1", "wait 1 0 -> 1")...),
				clients[2].sendRows("get early -> nil", "select 0 -> OK", "incr early -> 1", "select 1 -> OK", "incr early -> 1"),
				clients[3].sendRows("incr single -> 1"),
				clients[4].sendRows("get first -> 1"),
				clients[5].sendRows("multi -> OK", "incr exec -> QUEUED", "incr exec -> QUEUED", "exec -> 1 2"),
				clients[6].sendRows(`eval "for i = 1, 2000 do redis.call('exists', 'long') end return redis.call('incr', 'long')" 1 long -> 1`),
				clients[7].sendRows("incr mixed -> 1", "select 0 -> OK", "mset m 1 n 2 -> OK", "incr mixed -> 2"),
				clients[8].sendRows("mget first first -> 1 1"),
			}
			s.runFor(manyKeysRoundTrip * 3 / 4)
			s.net.Pause(s.leader.index)
			s.at(s.followers[0]).expect("select 5 -> OK", "set other 1 -> OK")
			s.net.Resume(s.leader.index)
			s.heal()
			s.expectReplies(packets...)
			s.expect("mget burst bursts early single exec long mixed -> 70 70 1 1 2 1 2")
			if s.runFor(time.Second); len(*events) != 149 {
				t.Errorf("%d events, want 149", len(*events))
			}
		})
	}
}

// subscribeTo returns the list that gets the messages of a pattern.
func (s manyKeys) subscribeTo(pattern string) *[]string {
	messages := new([]string)
	s.l.do("psubscribe " + pattern)
	s.l.pushed = func(r redcon.RESP) {
		*messages = append(*messages, strings.Join(strings.Fields(replyText(r))[2:], " "))
	}
	return messages
}

// The error of a script that is stopped may tell of a value too.
func TestLogTellsOfNoEntryByAnAbortedRun(t *testing.T) {
	const flush = 400 * time.Millisecond
	inLogScene(t, func(s logScene) {
		slowLogs(flush, s.followers...)
		s.later("set x 252")
		s.runFor(flush / 8)
		var waiting []*[]string
		for _, m := range []*machine{s.leader, s.followers[0]} {
			for _, keys := range []string{"0", "1 x"} {
				for _, steps := range []int{1, 2000} {
					script := fmt.Sprintf("for i = 1, %d do redis.call('exists', 'x') end redis.call('select', redis.call('get', 'x'))", steps)
					if steps == 1 || m == s.leader {
						waiting = append(waiting, s.at(m).later(`eval "`+script+`" `+keys))
					}
				}
			}
		}
		s.runFor(flush / 2)
		for i, replies := range waiting {
			if len(*replies) > 0 {
				t.Errorf("script %d is answered before the commit: %q", i, *replies)
			}
		}
		s.runFor(4 * flush)
		for i, replies := range waiting {
			if len(*replies) == 0 || !strings.HasPrefix((*replies)[0], crossesLine) {
				t.Errorf("script %d after the commit: %q", i, *replies)
			}
		}
	}, withRedis)
}
