package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	calls "kvstore/cluster/rpc/call"
)

const manyKeysRoundTrip = 20 * time.Millisecond

// manyKeys is a cluster with 256 partitions, whose messages all take the same time.
type manyKeys struct {
	*scene
	l *listener // at the first machine
}

func inManyKeysScene(t *testing.T, machines int, act func(t *testing.T, s manyKeys)) {
	for _, mode := range []op.Mode{op.Sloppy, op.Strict} {
		t.Run(fmt.Sprint(machines, " machines, mode ", mode), func(t *testing.T) {
			c := sceneConfig(1)
			c.Machines, c.Members, c.Partitions, c.Timeout, c.Mode = machines, machines, 256, 0, mode
			c.Unrecorded, c.Period = true, time.Hour
			inBubble(t, c, func(t *testing.T, c Config) {
				s := &scene{newWorld(c), t}
				defer s.close()
				if !s.awaitFormed() {
					t.Fatal("no cluster has formed")
				}
				s.net.Steady(manyKeysRoundTrip / 2)
				act(t, manyKeys{s, s.listen(0)})
			})
		})
	}
}

// load sends a command for each number below n.
func (s manyKeys) load(format string, n int) {
	for i := range n {
		s.l.send(fmt.Sprintf(format, i), func(r redcon.RESP) {
			if r.Type == redcon.Error {
				s.t.Errorf("%s: %s", format, r.Raw)
			}
		})
	}
	s.l.do("ping")
	s.runFor(time.Second)
}

// trips returns the reply to a command, and its round trips.
func (s manyKeys) trips(command string) (reply redcon.RESP, trips int) {
	began := time.Now()
	s.l.send(command, func(r redcon.RESP) { reply, trips = r, tripsSince(began) })
	s.l.do("ping")
	return reply, trips
}

func tripsSince(t time.Time) int {
	return int(time.Since(t).Round(manyKeysRoundTrip) / manyKeysRoundTrip)
}

func (s manyKeys) atMost(what string, got, most int) {
	s.t.Helper()
	if s.t.Logf("%s: %d", what, got); got > most {
		s.t.Errorf("%s: %d, want at most %d", what, got, most)
	}
}

// numbered returns a word for each number below n.
func numbered(format string, n int) string {
	var words []string
	for i := range n {
		words = append(words, fmt.Sprintf(format, i))
	}
	return strings.Join(words, " ")
}

func TestScansCostWhatTheyFind(t *testing.T) {
	const flush = `eval "local at, n = '0', 0 repeat local page = redis.call('scan', at, 'match', ARGV[1]) at = page[1] ` +
		`for _, k in ipairs(page[2]) do redis.call('del', k) n = n + 1 end until at == '0' return n" 0 `
	inManyKeysScene(t, 3, func(t *testing.T, s manyKeys) {
		s.load("set k%d v", 1500)
		s.load("set group:%d v", 20)
		scanned := func(command string) (reply redcon.RESP, made int) {
			s.sent()
			return s.l.do(command), s.sent().byClass[fmt.Sprintf("call %d.0", calls.Scan)]
		}
		page, made := scanned("scan 0 match group:* count 100")
		if s.atMost("calls of SCAN with few matches", made, 1); lastOf(page).Count != 20 {
			t.Errorf("SCAN: %.99q", page.Raw)
		}
		for _, row := range []struct {
			pattern       string
			deleted, most int
		}{{"none:*", 0, 2}, {"group:*", 20, 8}, {"k*", 1500, 15}} {
			reply, trips := s.trips(flush + row.pattern)
			if s.atMost("round trips to delete "+row.pattern, trips, row.most); reply.Int() != int64(row.deleted) {
				t.Errorf("%s: %q", row.pattern, reply.Raw)
			}
		}
		s.load("set live%d v", 3)
		page, made = scanned("scan 0")
		if s.atMost("calls of SCAN among deleted keys", made, 1); lastOf(page).Count != 3 {
			t.Errorf("SCAN: %.99q", page.Raw)
		}
	})
}

func TestBlockedClientAsksAllKeysAtOnce(t *testing.T) {
	const keys = 30
	inManyKeysScene(t, 3, func(t *testing.T, s manyKeys) {
		s.load("rpush queue%d x", keys)
		s.load("lpop queue%d", keys)
		s.load("xgroup create stream%d g $ mkstream", keys)
		streams, other := numbered("stream%d", keys), s.listen(1)
		for _, row := range []struct {
			blocks, wakes string
			after         time.Duration
			most          int
		}{
			{"brpop " + numbered("queue%d", keys) + " 20", "lpush queue29 x", 2500 * time.Millisecond, 7},
			{"xread block 20000 streams " + streams + strings.Repeat(" $", keys), "xadd stream29 * a 1", 2500 * time.Millisecond, 7},
			{"xread block 20000 streams " + streams + strings.Repeat(" $", keys), "xadd stream29 * a 2", manyKeysRoundTrip, 7},
			{"xreadgroup group g c block 20000 streams " + streams + strings.Repeat(" >", keys), "xadd stream28 * a 3", 2500 * time.Millisecond, 9},
		} {
			other.do("xgroup setid stream29 g $")
			var woken time.Time
			trips := -1
			s.l.send(row.blocks, func(r redcon.RESP) {
				if trips = tripsSince(woken); !strings.Contains(string(r.Raw), strings.Fields(row.wakes)[1]) {
					t.Errorf("%.10s: %q", row.blocks, r.Raw)
				}
			})
			s.runFor(row.after)
			woken = time.Now()
			other.do(row.wakes)
			s.l.do("ping")
			s.atMost("round trips to wake "+row.blocks[:10], trips, row.most)
		}
	})
}

// Replicas first list only living keys, so one that has missed a deletion has to be outvoted in a second round.
func TestScanOutvotesAReplicaThatMissedDeletions(t *testing.T) {
	inManyKeysScene(t, 3, func(t *testing.T, s manyKeys) {
		s.load("set k%d v", 40)
		s.isolate(0)
		s.runFor(3 * time.Second)
		other := s.listen(1)
		for i := range 20 {
			for _, command := range []string{"del k%d", "set new%d v"} {
				for other.do(fmt.Sprintf(command, i)).Type == redcon.Error {
					s.runFor(time.Second)
				}
			}
		}
		s.heal()
		for range 100 {
			if reply := s.l.do("keys *"); reply.Type == redcon.Error {
				s.runFor(manyKeysRoundTrip)
			} else if reply.Count != 40 || strings.Count(string(reply.Raw), "new") != 20 {
				t.Fatalf("%q", reply.Raw)
			}
		}
	})
}
