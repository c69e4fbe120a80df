package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	calls "kvstore/cluster/rpc/call"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage"
	"kvstore/tests/need"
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
			c.Unrecorded, c.Period, c.Storage = true, time.Hour, storage.Options{MemtableSize: 8 << 20, CacheSize: 8 << 20}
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
	need.Long(t)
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
		// Without seeks the deleted keys would fill this page.
		page, _ = scanned("scan 0 match live* count 10")
		if lastOf(page).Count != 3 {
			t.Errorf("SCAN: %.99q", page.Raw)
		}
	})
}

func TestBlockedClientAsksAllKeysAtOnce(t *testing.T) {
	need.Long(t)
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
			s.runFor(manyKeysRoundTrip) // until all stores have that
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
	need.Long(t)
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

// readsAll is a script that returns the sum of a field of the hashes in its arguments.
const readsAll = `"local n = 0 for _, k in ipairs(ARGV) do n = n + (redis.call('hget', k, 'f') or 0) end return n"`

func TestReadersShareTheirKeys(t *testing.T) {
	need.Long(t)
	const hashes, clients = 200, 9
	inManyKeysScene(t, 3, func(t *testing.T, s manyKeys) {
		s.load("hset h%d f 1", hashes)
		for _, row := range []struct {
			command         string
			trips, messages int
		}{
			{"eval_ro " + readsAll + " 1 h0 ", 3, 4},
			{"eval_ro " + readsAll + " 9 " + numbered("h%d", 9) + " ", 2, 4},
			{"eval " + readsAll + " 1 h0 ", 8, 40},
		} {
			s.sent()
			began, longest := time.Now(), 0
			for i := range clients {
				s.listen(i%3).send(row.command+numbered("h%d", 2*hashes), func(r redcon.RESP) {
					if longest = tripsSince(began); r.Int() != hashes {
						t.Errorf("%q", r.Raw)
					}
				})
			}
			s.runFor(20 * manyKeysRoundTrip)
			sent := s.sent().byClass
			messages := sent[wire.Branch.String()] + sent[wire.ReplicateMany.String()]
			s.atMost("round trips of the last reader", longest, row.trips)
			s.atMost("messages of a reader", messages/clients, row.messages)
		}
	})
}

// Readers take no claims. They still see all of a transaction whose commit reaches one node late, or none of it.
func TestReadersSeeWholeTransactions(t *testing.T) {
	need.Long(t)
	const readers = 40
	for _, machines := range []int{3, 5} {
		inManyKeysScene(t, machines, func(t *testing.T, s manyKeys) {
			list, other := s.preferenceList("h0"), "h1"
			for i := 2; s.preferenceList(other)[0] != list[1]; i++ {
				other = fmt.Sprint("h", i)
			}
			keys, reader := " h0 "+other, list[2]
			for m := range machines {
				if !slices.Contains(list, m) { // its steps have to travel
					reader = m
				}
			}
			moves := `eval "redis.call('hincrby', KEYS[1], 'f', 1) redis.call('hincrby', KEYS[2], 'f', -1)" 2` + keys
			s.listen(list[0]).do(moves)
			s.net.Steady(0) // it would hide all other delays
			for m := range machines {
				s.net.Slow(m, manyKeysRoundTrip/4)
			}
			s.net.SlowLink(list[0], list[1], 5*manyKeysRoundTrip)
			s.runFor(time.Second)
			s.listen(list[0]).send(moves, nil)
			reads := 0
			for range readers {
				s.listen(reader).send("eval_ro "+readsAll+" 2"+keys+keys, func(r redcon.RESP) {
					if reads++; string(r.Raw) != ":0\r\n" {
						t.Errorf("%q", r.Raw)
					}
				})
				s.runFor(manyKeysRoundTrip)
			}
			s.await(time.Minute, "the readers", func() bool { return reads == readers })
		})
	}
}

// WATCH and a SET that fails compare the beginnings of a long string. No transaction or write reads all of it.
func TestLongStringIsNotReadForItsVersion(t *testing.T) {
	inManyKeysScene(t, 3, func(t *testing.T, s manyKeys) {
		s.load(`eval "redis.call('set', KEYS[1], string.rep('x', 300000))" 1 long%d`, 1)
		for _, row := range [][2]string{{"setnx long0 v", ":0"}, {"set long0 v nx ex 5", "$-1"}, {"watch long0", "+OK"}} {
			s.sent()
			reply, trips := s.trips(row[0])
			sent := s.sent().byClass
			if string(reply.Raw) != row[1]+"\r\n" || trips != 1 || sent[wire.Branch.String()] != 1 {
				t.Errorf("%s: %q after %d round trips, with %v", row[0], reply.Raw, trips, sent)
			}
		}
		execute := func() string {
			s.l.do("multi")
			s.l.do("strlen long0")
			return string(s.l.do("exec").Raw)
		}
		if got := execute(); got != "*1\r\n:300000\r\n" {
			t.Errorf("unchanged: %q", got)
		}
		s.l.do("watch long0")
		s.listen(1).do("expire long0 1000")
		if got := execute(); got != "*-1\r\n" {
			t.Errorf("changed: %q", got)
		}
		s.l.send("setnx long0 v", nil)
		s.l.send("del long0", nil)
		if got := s.l.do("setnx long0 v"); got.Int() != 1 {
			t.Errorf("behind DEL: %q", got.Raw)
		}
	})
}

func TestLongDocumentIsNotReadForItsHead(t *testing.T) {
	inManyKeysScene(t, 3, func(t *testing.T, s manyKeys) {
		s.load(`eval "redis.call('json.set', KEYS[1], '$', cjson.encode({string.rep('x', 300000)}))" 1 doc%d`, 1)
		s.load("expire doc%d 1000", 1)
		s.sent()
		if s.l.do("setnx doc0 v"); s.sent().byClass[wire.Branch.String()] != 1 {
			t.Error("the document has no outline, so SETNX has run as a write")
		}
		for _, row := range [][2]string{
			{"type doc0", "+ReJSON-RL"}, {"exists doc0", ":1"}, {"ttl doc0", ":99"}, {"setnx doc0 v", ":0"}, {"watch doc0", "+OK"},
			{"strlen doc0", "-WRONGTYPE"}, {"getrange doc0 0 1", "-WRONGTYPE"}, {"bitcount doc0", "-WRONGTYPE"}, {"object encoding doc0", "$3"},
		} {
			if reply := s.l.do(row[0]); !strings.HasPrefix(string(reply.Raw), row[1]) {
				t.Errorf("%s: %q", row[0], reply.Raw)
			}
		}
		s.l.do("flushdb")
		if reply := s.l.do("exists doc0"); reply.Int() != 0 {
			t.Errorf("after a flush: %q", reply.Raw)
		}
	})
}
