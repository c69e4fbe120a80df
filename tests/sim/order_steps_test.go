package sim

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/tests/need"
)

var stepSeeds = flag.Uint64("steps", 2, "how many seeds TestOrderOfSteps runs, from -seed on")

// TestOrderOfSteps is TestOrder on four and five machines with several partitions. Its clients mostly use one of
// them, so that their pipelines have rivals, and run step by step.
func TestOrderOfSteps(t *testing.T) {
	need.Long(t)
	need.MoreSeeds(t)
	limitGC(t)
	for i := range *stepSeeds {
		seed := *fromSeed + i**stride
		r := rand.New(rand.NewPCG(seed, 1))
		c := orderConfigOn(seed, 4+r.IntN(2))
		c.Partitions, c.Roam = 4<<r.IntN(2), false
		t.Run(fmt.Sprint(c.Seed, " ", c.Profile), func(t *testing.T) {
			repeatWith(t, fmt.Sprint("-steps=1 -seed=", c.Seed))
			runOrder(t, c, func(o *orderRun, p *pipeliner) [][]string {
				p.home = o.machines[max(p.id-2, 0)] // for its next connection
				o.digits = int(seed % 2 * longValue)
				return o.draw(p)
			}).report(t)
		})
	}
}

// inStepsScene runs a test on five near machines, whose partitions have their leaders.
func inStepsScene(t *testing.T, act func(s manyKeys)) {
	inSeriesScene(t, onMachines(5), func(s manyKeys) {
		s.net.Steady(time.Millisecond)
		s.load("set warm%d 1", 100)
		act(s)
	})
}

// beginCounting lets clients of the first machine send a pipeline each, which increments some counters.
func (s manyKeys) beginCounting(clients, counters int) (all []*listener) {
	for range clients {
		l := s.listen(0)
		for range counters {
			l.waiting = append(l.waiting, func(r redcon.RESP) {
				if r.Type != redcon.Integer {
					s.t.Errorf("INCR: %s", r.Raw)
				}
			})
		}
		l.socket.receive([]byte(strings.Join(times(counters, 0, "incr n#\r\n"), "")))
		all = append(all, l)
	}
	return all
}

// transactionsOf returns how many of the pipelines of beginCounting run as transactions.
func (s manyKeys) transactionsOf(clients, counters int) int {
	before := s.countTransactions()
	for _, l := range s.beginCounting(clients, counters) {
		s.await(time.Minute, "the replies of a pipeline", func() bool { return len(l.waiting) == 0 })
	}
	return int(s.countTransactions() - before)
}

func (s manyKeys) countTransactions() (n uint64) {
	for _, m := range s.machines {
		n += m.up().Coordination.Metrics.Transactions.Load()
	}
	return n
}

func TestOnlyBusyNodesRunLongerPipelinesInSteps(t *testing.T) {
	inStepsScene(t, func(s manyKeys) {
		expect := func(when string, clients, counters, want int) {
			if got := s.transactionsOf(clients, counters); got != want {
				s.t.Errorf("%s: %d of %d pipelines are transactions, want %d", when, got, clients, want)
			}
		}
		expect("alone", 1, 8, 1)
		s.transactionsOf(8, 8)
		expect("at a busy node", 8, 8, 0)
		expect("while its other clients wait elsewhere", 1, 8, 0)
		s.machines[0].process.frontend.server.SetPipelineTransactions(true)
		expect("with the setting", 8, 8, 8)
		s.machines[0].process.frontend.server.SetPipelineTransactions(false)
		s.runFor(3 * time.Second)
		expect("alone again", 1, 8, 1)
	})
}

func TestReadsRunInStepsOnlyBesideWritersOfTheirKeys(t *testing.T) {
	inStepsScene(t, func(s manyKeys) {
		const keys = 16
		singleReads := func(first string) uint64 {
			s.beginCounting(8, 8)
			s.runFor(time.Millisecond)
			reads, reader := &s.machines[0].up().Coordination.Metrics.Reads, s.listen(0)
			before := reads.Load()
			for range keys {
				reader.waiting = append(reader.waiting, func(redcon.RESP) {})
			}
			reader.socket.receive([]byte("get " + first + "\r\n" + strings.Join(times(keys-1, 0, "get #:page\r\n"), "")))
			s.await(time.Minute, "the replies of the reader", func() bool { return len(reader.waiting) == 0 })
			return reads.Load() - before
		}
		if n := singleReads("other"); n > 1 { // a program counts as one
			s.t.Errorf("a pipeline on other keys has %d single reads", n)
		}
		if n := singleReads("n7"); n < keys {
			s.t.Errorf("a pipeline on a written key has only %d single reads", n)
		}
	})
}

func TestReadsOfKeysThatTheNodeLeadsShareAStep(t *testing.T) {
	inStepsScene(t, func(s manyKeys) {
		rows := []string{"incr visits -> 1"}
		for i := 0; len(rows) < 16; i++ {
			if key := fmt.Sprint("page", i); s.preferenceList(key)[0] == 0 {
				rows = append(rows, "get "+key+" -> nil")
			}
		}
		s.l = s.listen(0)
		s.expect(times(100, 0, "exists other# -> 0")...) // a new connection has few commands under way
		s.transactionsOf(8, 8)                           // so the node is busy
		before, began := s.countTransactions(), time.Now()
		s.expect(rows...)
		if took, programs := time.Since(began), s.countTransactions()-before; took > 10*time.Millisecond || programs > 0 {
			s.t.Errorf("the pipeline takes %v, and %d transactions", took, programs)
		}
	})
}

// Idle nodes in distant zones need some periods of their gates for such a pipeline.
func TestSlowStepsShrinkNoWindow(t *testing.T) {
	inStepsScene(t, func(s manyKeys) {
		s.net.Steady(4 * time.Millisecond)
		s.transactionsOf(8, 8)
		began := time.Now()
		s.transactionsOf(100, 16)
		if took := time.Since(began); took > 1500*time.Millisecond {
			s.t.Errorf("the pipelines have taken %v", took)
		}
	})
}

// leave sends a pipeline at the first machine, beside rivals. After some time its client closes, and has waited for another.
func (s manyKeys) leave(commands []string, after, waited time.Duration) {
	s.transactionsOf(8, 8)
	l := s.listen(0)
	l.waiting = make([]func(redcon.RESP), len(commands))
	l.socket.receive([]byte(strings.Join(commands, "\r\n") + "\r\n"))
	s.runFor(after)
	l.socket.giveUp(waited)
}

func TestGivenUpStepsEndEarlyAndKeepNeighboursTogether(t *testing.T) {
	inStepsScene(t, func(s manyKeys) {
		const pairs = 4
		lengths := map[int]bool{}
		for round := range 12 {
			s.leave(times(pairs, round, "incr c<N>:#", "expire c<N>:# 9000"), time.Duration(round)*time.Millisecond, time.Second)
			s.runFor(100 * time.Millisecond)
			ttls, _ := s.together(times(pairs, round, "ttl c<N>:#")...)
			stored := len(slices.DeleteFunc(slices.Clone(ttls), func(ttl string) bool { return ttl == "-2" }))
			if lengths[stored] = true; slices.ContainsFunc(ttls[:stored], func(ttl string) bool { return ttl[0] == '-' }) {
				s.t.Errorf("after %d ms the counters have the TTLs %q", round, ttls)
			}
		}
		if !lengths[1] || !lengths[2] {
			s.t.Errorf("the pipelines have ended after %v pairs", lengths)
		}
	})
}

func TestClientThatClosesAtOnceGetsAllSteps(t *testing.T) {
	inStepsScene(t, func(s manyKeys) {
		s.leave(times(8, 0, "incr c#"), 0, 0)
		s.strike(Strike{Fault: Pause, Machine: 1, Length: 500 * time.Millisecond})
		s.runFor(3 * time.Second)
		s.expect(times(8, 1, "get c# -> <N>")...)
	})
}

func TestErrorInASharedStepFailsNoOtherCommand(t *testing.T) {
	inStepsScene(t, func(s manyKeys) {
		s.transactionsOf(8, 8)
		s.expect(times(3, 0, "set a# x -> OK", "incr a# -> ERR", "expire a# 9000 -> 1",
			`eval "for i = 1, 2000 do redis.call('get', KEYS[1]) end return 5" 1 a# -> 5`, "append a# y -> 2")...)
	})
}

func TestLastStepsUndoNothingThatTheirClientWritesNext(t *testing.T) {
	for _, next := range [][]string{
		{"set n7 0 -> OK"},
		{"get other -> nil", "set n7 0 -> OK"},
		{"get n7 -> 8", "select 0 -> OK", "set n7 0 -> OK"},
		{"multi -> OK", "del n7 -> QUEUED", "incrby n7 0 -> QUEUED", "exec -> 1 0"},
	} {
		inStepsScene(t, func(s manyKeys) {
			s.leave(times(8, 0, "incr n#"), 6*time.Millisecond, time.Second)
			s.expect(next...)
			s.runFor(time.Second)
			s.expect("get n0 -> 9", "get n6 -> 8", "get n7 -> 0")
		})
	}
}

func TestStepsGoOnThroughAKill(t *testing.T) {
	inStepsScene(t, func(s manyKeys) {
		s.transactionsOf(8, 8)
		s.beginCounting(8, 8)
		s.runFor(5 * time.Millisecond)
		for _, key := range times(8, 0, "n#")[2:] {
			if leader := s.preferenceList(key)[0]; leader != 0 {
				s.machines[leader].kill()
				break
			}
		}
		s.runFor(5 * time.Second)
		s.expect(times(8, 16, "get n# -> <N>")...)
	})
}

func TestLargeCollectionIsReadInOneRoundTripWithoutACopy(t *testing.T) {
	for _, mode := range []op.Mode{op.Sloppy, op.Strict} {
		inSeriesScene(t, func(c *Config) { onMachines(4)(c); c.Mode, c.Registers = mode, true }, func(s manyKeys) {
			s.l = s.listen(s.nonReplicas("list")[0])
			s.l.do("rpush list first" + strings.Repeat(" element", 500))
			s.l.do("expire list 5")
			s.runFor(time.Second)
			s.atMost("LINDEX", s.expect("lindex list 0 -> first"), 1)
			s.expect("hget list f -> WRONGTYPE")
			s.runFor(5 * time.Second)
			s.expect("lindex list 0 -> nil")
		})
	}
}
