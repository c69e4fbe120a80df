package sim

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/op"
	"kvstore/tests/need"
)

// pipe sends commands together to a machine and waits for the replies. The checks at the end of the
// scene verify them.
func (s *scene) pipe(m int, pipeline ...string) {
	s.t.Helper()
	var commands [][]string
	for _, text := range pipeline {
		commands = append(commands, strings.Fields(text))
	}
	s.pipeWords(m, commands)
}

// pipeWords is like pipe, for arguments that may contain any bytes.
func (s *scene) pipeWords(m int, commands [][]string) {
	s.t.Helper()
	c, p := s.pipeliners[0], s.machines[m].process
	if c.conn != nil && c.conn.process != p {
		c.conn.leave()
	}
	if c.conn == nil {
		c.conn = p.frontend.connect(c, p)
	}
	c.send(commands)
	s.await(time.Minute, "the replies", func() bool { return c.conn == nil || len(c.conn.sent) == 0 })
}

// profileConfig returns the configuration of a profile and a seed. It does not depend on the list
// of profiles, unlike FromSeed.
func profileConfig(t *testing.T, name string, seed uint64) Config {
	t.Helper()
	all := profiles()
	at := slices.IndexFunc(all, func(p profile) bool { return p.name == name })
	if at < 0 {
		t.Fatalf("there is no profile %q", name)
	}
	return all[at].config(seed)
}

// onePipeliner prepares a scene for pipe.
func onePipeliner(c *Config) { c.Pipeliners, c.Loops = 1, 1 }

// overtakable lists pipelines on one key. If the first command has to wait, the second one is ready
// before it.
var overtakable = [][]string{
	{"del k", "set k v"},
	{"set k 2 xx", "set k 3"},
	{"expire k 100000", "set k v", "ttl k"},
	{"setnx k 2", "incr k"},
	{"set k 1", "del k k", "set k v"},
	{"getset k 7", "set k 50"},
	{"append k x", "set k 50"},
	{"incr k", "mset k 50"},
	{"set k 1", "getdel k", "setnx k 2"},
	{"set k 1", "getex k persist", "set k 2", "persist k", "set k 3"},
	{"set k a", "set k b", "set k c", "get k", "set k d"},
}

// sendPipeline sends a pipeline to each machine except one, for several keys. Each machine is the
// soft primary of some of these keys.
func (s *scene) sendPipeline(pipeline []string, except int) {
	for m := range s.machines {
		for i := range 6 {
			if m == except {
				continue
			}
			key := fmt.Sprintf("%d.%d", m, i)
			var commands []string
			for _, c := range append(slices.Clone(pipeline), "get k") {
				commands = append(commands, strings.ReplaceAll(c, " k", " "+key))
			}
			s.pipe(m, commands...)
		}
	}
}

// eachPipeline runs a scene for each pipeline of overtakable.
func eachPipeline(t *testing.T, act func(s *scene, pipeline []string)) {
	for _, pipeline := range overtakable {
		t.Run(strings.Join(pipeline, " | "), func(t *testing.T) {
			runScene(t, onePipeliner, func(s *scene) { act(s, pipeline) })
		})
	}
}

func TestPipelineKeepsOrder(t *testing.T) {
	need.Long(t)
	eachPipeline(t, func(s *scene, pipeline []string) {
		s.awaitSettled()
		s.sendPipeline(pipeline, -1)
	})
}

func TestPipelineKeepsOrderWhileNodeIsDown(t *testing.T) {
	need.Long(t)
	eachPipeline(t, func(s *scene, pipeline []string) {
		s.machines[2].kill()
		s.runFor(3 * time.Second)
		s.sendPipeline(pipeline, 2)
	})
}

func TestPipelineKeepsOrderAfterRestart(t *testing.T) {
	need.Long(t)
	eachPipeline(t, func(s *scene, pipeline []string) {
		s.machines[2].kill()
		s.runFor(time.Second)
		s.machines[2].start()
		s.awaitWhole("to be whole again")
		s.sendPipeline(pipeline, -1)
	})
}

// TestPipelineKeepsOrderOfEveryPair checks the replies and effects of every pair of commands on one
// key.
func TestPipelineKeepsOrderOfEveryPair(t *testing.T) {
	need.Long(t)
	runScene(t, onePipeliner, func(s *scene) {
		r := rand.New(rand.NewPCG(1, 1))
		s.awaitSettled()
		all := slices.Concat(writePatterns, readPatterns)
		slices.Sort(all)
		all = slices.Compact(all)
		pairs := 0
		for _, a := range all {
			for _, b := range all {
				key, other := fmt.Sprintf("a%d", pairs), fmt.Sprintf("b%d", pairs)
				var pipeline []string
				for i, pattern := range []string{[]string{"set K N", "set K V ex S", "get K"}[pairs%3], a, b, "get K", "ttl K"} {
					pipeline = append(pipeline, strings.Join(fillPattern(pattern, key, other, fmt.Sprintf("x%d", i), r), " "))
				}
				s.pipe(pairs%3, pipeline...)
				pairs++
			}
		}
	})
}

// TestPipelineKeepsOrderOfEveryPairOfType does the same within each type, on small, large and
// missing keys.
func TestPipelineKeepsOrderOfEveryPairOfType(t *testing.T) {
	need.Release(t)
	limitGC(t)
	runScene(t, func(c *Config) {
		onePipeliner(c)
		c.AllTypes = true
	}, func(s *scene) {
		r := rand.New(rand.NewPCG(1, 1))
		s.awaitSettled()
		for _, patterns := range typePatterns {
			all := slices.Concat(patterns, anyTypePatterns)
			for _, a := range all {
				for _, b := range all {
					key, first := fmt.Sprintf("a%d", len(s.commands)), []string{all[0], all[1], "type K"}[r.IntN(3)]
					var pipeline [][]string
					for i, pattern := range []string{first, a, b, "dump K", "ttl K"} {
						pipeline = append(pipeline, fillPattern(pattern, key, "", fmt.Sprintf("x%d", i), r))
					}
					s.pipeWords(r.IntN(3), pipeline)
				}
			}
		}
	})
}

// awaitSettled waits until every partition is settled.
func (s *scene) awaitSettled() {
	s.await(10*time.Minute, "every partition to be settled", func() bool { return s.unsettled() == 0 })
}

// pipelinePlans are variants of profiles. They concentrate on races between several nodes or event
// loops.
var pipelinePlans = []struct {
	name, profile string
	change        func(c *Config)
}{
	{"plain SETs while nodes join and leave", "pipelines and planned changes", func(c *Config) {
		c.Sharing, c.Writing, c.Pipeliners, c.OnChange, c.ThinkTime = 0, []string{"set K V"}, 12, 600, 100*time.Microsecond
	}},
	{"counters while nodes join and leave", "contention and planned changes", func(c *Config) {
		c.Shared, c.Pipeliners, c.OnChange = c.Shared[:2], 12, 400
	}},
	{"reads after writes while rings come very late", "pipelines and planned changes", func(c *Config) {
		veryLate(c)
		c.Mode, c.Members, c.Partitions, c.Stall = op.Sloppy, 5, 8, 0
		c.Pipeliners, c.OnChange, c.ThinkTime = 12, 120, 20*time.Millisecond
	}},
	{"reads of busy sets while rings come very late", "pipelines and planned changes", func(c *Config) {
		veryLate(c)
		c.Mode, c.Pipeliners, c.OnChange, c.ThinkTime, c.Longest = op.Sloppy, 12, 120, 20*time.Millisecond, 1
		c.Sharing, c.Shared = 100, []SharedKey{
			{Name: "s", Patterns: []string{"sadd K E B", "scard K", "scard K"}, Promise: NeverMissing, Renewed: 10 * time.Second},
		}
	}},
	{"counters while the number of replicas changes", "contention and late rings", func(*Config) {}},
	{"INCR beside SET while nodes restart", "handovers and restarts", func(c *Config) { shareOnly(c, rivals[0]) }},
	{"rivals while nodes join and leave", "handovers and planned changes", func(*Config) {}},
	{"all types while nodes restart", "pipelines and restarts", allTypes},
	{"all types while nodes join and leave", "pipelines and planned changes", allTypes},
	{"counters on several loops", "contention, several loops", func(c *Config) {
		c.Shared, c.Longest, c.Loops, c.Pipeliners = c.Shared[2:], 1, 3, 6
		c.Plan.PerRound *= 3
		c.Ops *= 3
	}},
}

// allTypes makes pipeliners use keys of all types. It keeps two rounds of the plan, to save time.
func allTypes(c *Config) {
	c.AllTypes, c.Sharing, c.Longest = true, 0, longestPipeline
	p := &c.Plan
	p.Rounds, p.Length, p.PerRound = p.Rounds[:2], p.Rounds[1]+20*time.Second, c.Ops/2
	p.Strikes = slices.DeleteFunc(p.Strikes, func(s Strike) bool { return s.At >= p.Length })
}

var raceSeeds = flag.Uint64("races", 1, "how many seeds TestPipelineRaces runs of each plan")

func TestPipelineRaces(t *testing.T) {
	need.Release(t)
	limitGC(t)
	for _, p := range pipelinePlans {
		for i := range *raceSeeds {
			seed := *fromSeed - 1 + i
			t.Run(fmt.Sprintf("%s %d", p.name, seed), func(t *testing.T) {
				c := profileConfig(t, p.profile, seed)
				p.change(&c)
				report(t, simulate(t, c))
			})
		}
	}
}

// TestRestartedNodeFindsAllKeys checks that a client which connects to a restarted node at once
// finds all keys.
func TestRestartedNodeFindsAllKeys(t *testing.T) {
	need.Long(t)
	readAfterReturn(t, func(s *scene, m *machine, _ func()) {
		m.stop(m.start)
		s.await(time.Minute, "a node to come up", func() bool { return m.process != nil && m.serves() })
	})
}

// TestResumedNodeFindsAllKeys checks the same for a node that resumes after its peers have dropped
// its connections.
func TestResumedNodeFindsAllKeys(t *testing.T) {
	need.Long(t)
	readAfterReturn(t, func(s *scene, m *machine, write func()) {
		s.net.Pause(m.index)
		s.runFor(4 * time.Second)
		write()
		s.net.Resume(m.index)
	})
}

// TestBypassedReplicaSeesWrites checks a node that another node considers unreliable, because their
// connection has broken repeatedly. The other node writes without it. The unreliable node does not
// know that, and runs operations that depend on the value on its own copy.
func TestBypassedReplicaSeesWrites(t *testing.T) {
	need.Long(t)
	runScene(t, func(c *Config) {
		onePipeliner(c)
		c.Machines, c.Mode = 5, op.Sloppy
	}, func(s *scene) {
		s.awaitWhole("to begin")
		for range 8 {
			s.net.Cut(0, 1)
			s.runFor(200 * time.Millisecond)
		}
		s.net.Busy(2 * time.Millisecond)
		for range 60 {
			for i := range 12 {
				s.pipe(0, fmt.Sprintf("set k%d %d", i, len(s.commands)))
				s.pipe(1, fmt.Sprintf("incr k%d", i))
			}
			s.runFor(100 * time.Millisecond)
		}
	})
}

// readAfterReturn takes each node down in turn by calling away, and reads at the node as soon as it
// is back. away may call write to write all keys again meanwhile.
func readAfterReturn(t *testing.T, away func(s *scene, m *machine, write func())) {
	runScene(t, func(c *Config) {
		onePipeliner(c)
		c.Machines, c.Mode = 5, op.Sloppy
	}, func(s *scene) {
		for m, back := range s.machines {
			write := func() {
				var pipeline []string
				for i := range 12 {
					pipeline = append(pipeline, fmt.Sprintf("set k%d v%d", i, len(s.commands)))
				}
				s.pipe((m+1)%len(s.machines), pipeline...)
			}
			write()
			s.runFor(time.Second)
			away(s, back, write)
			for up := time.Now(); time.Since(up) < 500*time.Millisecond; s.runFor(2 * time.Millisecond) {
				var pipeline []string
				for i := range 12 {
					pipeline = append(pipeline, fmt.Sprintf("get k%d", i))
				}
				s.pipe(m, pipeline...)
			}
			s.awaitWhole("to be whole again")
		}
	})
}

// TestLastReadAvoidsAbsentHome checks that a client which waits for its home gives that up at once
// when the run ends.
func TestLastReadAvoidsAbsentHome(t *testing.T) {
	runScene(t, func(c *Config) { c.Pipeliners, c.Loops = 2, 1 }, func(s *scene) {
		c := s.pipeliners[1]
		c.home, s.ending = s.machines[0], true
		c.home.kill()
		if !c.connect() {
			s.t.Error("the client waits for a machine that is down")
		}
	})
}
