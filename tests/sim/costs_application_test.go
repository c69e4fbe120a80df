package sim

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/tests/lab"
	"kvstore/tests/need"
)

// webMix draws the commands of benchmarks/application.go, on fewer keys.
type webMix struct {
	random  *rand.Rand
	popular *rand.Zipf
}

const webKeys, webClients, webDepth = 300, 8, 16

func setPage(n uint64) []string {
	share := rand.New(rand.NewPCG(n, 0)).Float64()
	return []string{"set", fmt.Sprint("page", n), strings.Repeat("v", int(100*math.Pow(500, share*share))), "ex", "3600"}
}

func setField(n uint64, field int) []string {
	return []string{"hset", fmt.Sprint("session", n), fmt.Sprint("field", field), strings.Repeat("v", 100)}
}

func (w webMix) command(int) []string {
	switch n, percent := w.popular.Uint64(), w.random.IntN(100); {
	case percent < 60:
		return []string{"get", fmt.Sprint("page", n)}
	case percent < 70:
		set := setPage(n)
		set[2] += fmt.Sprint(w.random.Uint32())
		return set
	case percent < 85:
		return []string{"hgetall", fmt.Sprint("session", n)}
	case percent < 92:
		set := setField(n, w.random.IntN(8))
		set[3] += fmt.Sprint(w.random.Uint32())
		return set
	case percent < 95:
		return []string{"expire", fmt.Sprint("session", n), "3600"}
	}
	return []string{"incr", "visits"}
}

// visit is a mix that only reads pages, beside one count in each pipeline.
func (w webMix) visit(index int) []string {
	if index == webDepth/2 {
		return []string{"incr", "visits"}
	}
	return []string{"get", fmt.Sprint("page", w.random.IntN(webKeys))}
}

// webCosts are those of all nodes. They include the writes, and the growth of memtables and pools in a short run.
type webCosts struct {
	sentPerByteRead            float64
	allocatedBytes, loadedKeys float64 // for a command
}

func TestCostsOfAnApplication(t *testing.T) {
	need.Long(t)
	limitGC(t)
	inCostsScene(t, oneLeader, func(s *costsScene) {
		for n := range uint64(webKeys) {
			packet := lab.AppendCommand(nil, setPage(n)...)
			for field := range 8 {
				packet = lab.AppendCommand(packet, setField(n, field)...)
			}
			s.send(packet)
		}
		const follower, leader = 0, 1
		random := rand.New(rand.NewPCG(1, 1))
		mix := webMix{random, rand.NewZipf(random, 1.01, 1, webKeys-1)}
		for _, c := range []struct {
			name    string
			machine int
			draw    func(int) []string
			most    webCosts
		}{
			{"the mix at the leader", leader, mix.command, webCosts{0.5, 11_500, 1.2}},
			{"the mix at a follower", follower, mix.command, webCosts{1, 11_000, 2.2}},
			{"visits at the leader", leader, mix.visit, webCosts{0.05, 1500, 1.2}},
			{"visits at a follower", follower, mix.visit, webCosts{0.1, 1500, 2}},
		} {
			got := s.measureMix(c.machine, c.draw)
			t.Logf("%s: %+.3v", c.name, got)
			if got.sentPerByteRead > c.most.sentPerByteRead || got.allocatedBytes > c.most.allocatedBytes || got.loadedKeys > c.most.loadedKeys {
				t.Errorf("%s may cost %+v", c.name, c.most)
			}
		}
	})
}

func (s *costsScene) measureMix(machine int, draw func(int) []string) webCosts {
	const rounds, commands = 20, 20 * webClients * webDepth
	var clients [webClients]*socket
	var replies [webClients][]byte
	for i := range clients {
		f := s.machines[machine].process.frontend
		clients[i] = f.loops.all[0].open(f.events, func(b []byte) { replies[i] = append(replies[i], b...) }, func() {})
	}
	read := 0
	work := func() {
		read = 0
		for range rounds {
			for _, c := range clients {
				var packet []byte
				for i := range webDepth {
					packet = lab.AppendCommand(packet, draw(i)...)
				}
				c.receive(packet)
			}
			s.runFor(500 * costsRoundTrip)
			for i, got := range replies {
				if countValues(got) != webDepth || bytes.ContainsRune(got, '-') {
					s.t.Fatalf("a pipeline has the replies %.200q", got)
				}
				read, replies[i] = read+len(got), got[:0]
			}
		}
	}
	work()
	sent, loads := s.sentAndLoaded()
	allocated := s.heap.bytes
	s.heap.count(work)
	sentAfter, loadsAfter := s.sentAndLoaded()
	return webCosts{(sentAfter - sent) / float64(read), float64(s.heap.bytes-allocated) / commands, (loadsAfter - loads) / commands}
}

func (s *costsScene) sentAndLoaded() (sent, loads float64) {
	for from, m := range s.machines {
		loads += float64(m.up().Replica.Loads())
		for to := range s.machines {
			sent += float64(s.net.Bytes(from, to))
		}
	}
	return sent, loads
}

// The values together are too long for a signature. Only one follower gets the last messages of the leader.
func TestPipelinesKeepWhatTheyHaveReadThroughAFailover(t *testing.T) {
	need.Long(t)
	long := strings.Repeat("v", 10<<10)
	pipeline := func(int) []string { return slices.Concat(times(8, 0, "get page#"), []string{"get n", "incr n"}) }
	for stage := range 6 {
		inGrownScene(t, 3, func(s manyKeys) {
			list := s.preferenceList("n")
			s.expect(append(times(8, 0, "set page# "+long+"# -> OK"), "set n 0 -> OK")...)
			clients := slices.Delete(s.busyClients(3), list[0], list[0]+1)
			s.sendAtOnce(clients, pipeline)
			s.net.SlowLink(list[0], list[1+stage%2], 4*manyKeysRoundTrip)
			s.loop.after(manyKeysRoundTrip*time.Duration(2+stage)/3, s.machines[list[0]].kill)
			var counts []string
			for _, got := range s.sendAtOnce(clients, pipeline) {
				if counts = append(counts, got[8]+got[9]); !slices.Equal(got[:8], times(8, 0, long+"#")) {
					t.Errorf("stage %d: the pages are %.40q", stage, got)
				}
			}
			if slices.Sort(counts); !slices.Equal(counts, []string{"23", "34"}) {
				t.Errorf("stage %d: the clients have read and counted %.40q", stage, counts)
			}
		})
	}
}
