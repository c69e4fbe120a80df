package sim

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/rpc/wire"
	"kvstore/tests/need"
)

var previewSeeds = flag.Uint64("previews", 2, "how many seeds TestOrderOfPreviews runs, from -seed on")

// longValue is a length at which reads are previewed, and leaders repeat no reply.
const longValue = 600

// TestOrderOfPreviews is TestOrder with one partition, long values, and clients that keep their connections.
func TestOrderOfPreviews(t *testing.T) {
	need.Long(t)
	need.MoreSeeds(t)
	limitGC(t)
	for i := range *previewSeeds {
		c := orderConfigOn(*fromSeed+i**stride, 0)
		c.Partitions, c.Roam = 1, false
		t.Run(fmt.Sprint(c.Seed, " ", c.Profile), func(t *testing.T) {
			repeatWith(t, fmt.Sprint("-previews=1 -seed=", c.Seed))
			runOrder(t, c, func(o *orderRun, p *pipeliner) [][]string {
				o.digits = longValue
				return o.draw(p)
			}).report(t)
		})
	}
}

const pageBytes = 4000

func pageOf(letter string) string { return strings.Repeat(letter, pageBytes) }

// inPreviewScene runs a test on the profile redis. Machine 0 leads, and the clients of all machines have read a long value.
func inPreviewScene(t *testing.T, act func(s manyKeys, clients []*listener)) {
	inSeriesScene(t, func(c *Config) {
		c.Partitions, c.StrictOnly, c.Preferred, c.Storage.MemtableSize = 1, true, []int{0}, 8<<20
	}, func(s manyKeys) {
		clients := s.busyClients(12)
		s.l = s.listen(0)
		s.expect("set page "+pageOf("a")+" -> OK", "hset hash f "+pageOf("a")+" g 1 -> 2")
		s.runFor(time.Second)
		s.expectOfAll(clients, pageOf("a"), "get page")
		act(s, clients)
	})
}

// expectOfAll lets all clients count a visit and send some commands at once, and checks the last reply.
func (s manyKeys) expectOfAll(clients []*listener, want string, commands ...string) {
	s.t.Helper()
	for i, replies := range s.sendAtOnce(clients, func(int) []string { return slices.Concat([]string{"incr visits"}, commands) }) {
		if got := replies[len(commands)]; got != want {
			s.t.Errorf("client %d has got %.40q, want %.40q", i, got, want)
		}
	}
}

// A write crosses a link in its entry and as an effect. A read crosses it only as a reply.
func TestBytesOfARunOnALink(t *testing.T) {
	inPreviewScene(t, func(s manyKeys, clients []*listener) {
		s.net.Slow(2, time.Millisecond) // so the leader never has its acknowledgement in time
		for _, row := range []struct {
			name     string
			commands []string
			pages    int
		}{
			{"previewed reads", []string{"get page"}, 0},
			{"writes", []string{"set own<N> " + pageOf("b")}, 2 * len(clients)},
			{"writes that are read", []string{"set own<N> " + pageOf("c"), "get own<N>"}, 2*len(clients) + len(clients)*2/3},
		} {
			s.runFor(time.Second)
			s.sent()
			before := s.net.Bytes(0, 2)
			s.sendAtOnce(clients, func(i int) []string { return append(times(1, i, row.commands...), "incr visits") })
			s.runFor(manyKeysRoundTrip)
			s.atMost("pages for "+row.name, (s.net.Bytes(0, 2)-before)/pageBytes, row.pages+2) // with headers and proofs
			s.atMost("lists for "+row.name, s.sent().byClass[wire.ReplicateMany.String()], 12)
		}
	})
}

// Each change takes effect at the leader while the pipelines of a distant follower are on their way.
func TestPreviewDoesNotOutliveItsValue(t *testing.T) {
	for change, read := range map[string]string{
		"del page": "get page", "pexpire page 70": "get page", "hpexpire hash 70 fields 1 f": "hget hash f", "flushdb": "get page",
	} {
		t.Run(change, func(t *testing.T) {
			inPreviewScene(t, func(s manyKeys, clients []*listener) {
				s.expectOfAll(clients, pageOf("a"), read)
				s.net.SlowLink(2, 0, 80*time.Millisecond)
				if strings.Contains(change, "expire") {
					s.l.do(change)
				} else {
					s.l.send(change, nil)
				}
				replies := s.sendAtOnce([]*listener{clients[2], clients[5], clients[8]}, func(int) []string { return []string{"incr visits", read} })
				for _, got := range replies {
					isBeforeFlush := change == "flushdb" && len(got[0]) > 1
					if got[1] != "nil" && !isBeforeFlush {
						t.Errorf("visit %s has read %.20q", got[0], got[1])
					}
				}
			})
		})
	}
}
