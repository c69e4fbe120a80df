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

	"kvstore/cluster/gossip/health"
	"kvstore/cluster/op"
	"kvstore/storage"
	"kvstore/tests/need"
)

var illSeeds = flag.Uint64("illnesses", 1, "how many seeds TestIllNodeHarmsNoMoreThanADeadOne runs, from -seed on")

const (
	// noticedWithin is how long an illness may harm the clients of other nodes.
	noticedWithin = 5 * time.Second
	illFor        = 12 * time.Second
)

// illness makes a machine ill for illFor.
type illness struct {
	name   string
	causes []health.Cause // other nodes name one of them
	fsync  storage.SyncPolicy
	begin  func(s *scene, m *machine)
}

var illnesses = []illness{
	{"link of 50 ms", []health.Cause{health.Link}, 0, slowLink(50 * time.Millisecond)},
	{"link of 200 ms", []health.Cause{health.Link}, 0, slowLink(200 * time.Millisecond)},
	{"packet loss", []health.Cause{health.Unsteady, health.Link}, 0, func(s *scene, m *machine) {
		s.net.Lose(m.index, 0.3)
		s.loop.after(illFor, func() { s.net.Lose(m.index, 0) })
	}},
	{"clock behind", []health.Cause{health.Clock}, 0, wrongClock(-2 * time.Second)},
	{"clock ahead", []health.Cause{health.Clock}, 0, wrongClock(2 * time.Second)},
	{"hung disk that writes wait for", []health.Cause{health.Disk}, storage.SyncAlways, slowSyncs(time.Hour)},
	{"hung disk", []health.Cause{health.Disk}, 0, slowSyncs(time.Hour)},
	{"slow disk", []health.Cause{health.Disk}, storage.SyncAlways, slowSyncs(60 * time.Millisecond)},
	{"throttled", []health.Cause{health.Processor, health.Link}, 0, func(s *scene, m *machine) {
		s.alternate(87*time.Millisecond, 10*time.Millisecond, func() { s.net.Pause(m.index) }, func() { s.net.Resume(m.index) })
	}},
	{"pauses", []health.Cause{health.Unsteady}, 0, func(s *scene, m *machine) {
		// Only idle pings find the pauses of a follower. A period of exactly a second must not hide them.
		s.alternate(600*time.Millisecond, 400*time.Millisecond, func() { s.net.Pause(m.index) }, func() { s.net.Resume(m.index) })
	}},
	{"restarts", []health.Cause{health.Unsteady}, 0, func(s *scene, m *machine) {
		s.alternate(200*time.Millisecond, 3*time.Second, m.kill, m.start)
	}},
}

func slowLink(roundTrip time.Duration) func(*scene, *machine) {
	return func(s *scene, m *machine) {
		s.net.Slow(m.index, roundTrip/2)
		s.loop.after(illFor, func() { s.net.Slow(m.index, 0) })
	}
}

func wrongClock(by time.Duration) func(*scene, *machine) {
	return func(s *scene, m *machine) {
		m.setClock(by)
		s.loop.after(illFor, func() { m.setClock(0) })
	}
}

func slowSyncs(each time.Duration) func(*scene, *machine) {
	return func(_ *scene, m *machine) { m.slowSyncs.Store(&slowness{each, time.Now().Add(illFor)}) }
}

// alternate begins and ends a fault again and again.
func (s *scene) alternate(bad, good time.Duration, begin, end func()) {
	for at := time.Duration(0); at < illFor; at += bad + good {
		s.loop.after(at, begin)
		s.loop.after(at+bad, end)
	}
}

// Soon after a node falls ill, no request at another one fails, or takes much longer than with that node switched
// off. The others name the node and the cause. When it is well, it is used again.
func TestIllNodeHarmsNoMoreThanADeadOne(t *testing.T) {
	need.Release(t)
	for seed := *fromSeed; seed < *fromSeed+*illSeeds; seed++ {
		for _, w := range wardsOf(wardSize(seed)) {
			var withDead time.Duration
			for _, ill := range illnesses {
				t.Run(fmt.Sprint(seed, "/", w, "/", ill.name), func(t *testing.T) {
					repeatWith(t, fmt.Sprint("-illnesses=1 -seed=", seed))
					if withDead == 0 {
						wardScene(t, seed, w, 0, func(s *scene, m *machine) {
							s.loop.after(warmUp, m.kill)
							withDead, _ = s.serveBeside(m, s.machines, mixedWork)
						})
					}
					wardScene(t, seed, w, ill.fsync, func(s *scene, m *machine) { s.nurse(m, ill, withDead) })
				})
			}
		}
	}
}

// ward is a kind of cluster.
type ward struct {
	nodes   int
	profile string
	mode    op.Mode
}

func (w ward) String() string { return fmt.Sprint(w.nodes, " ", w.profile, " ", w.mode) }

// wardSize gives odd seeds three nodes, and even ones five.
func wardSize(seed uint64) int { return 5 - 2*int(seed%2) }

func wardsOf(nodes int) []ward {
	return []ward{{nodes, "dynamo", op.Sloppy}, {nodes, "dynamo", op.Strict}, {nodes, "redis", op.Strict}}
}

// wardScene runs act on a cluster with default timeouts, and gives it one of the machines.
func wardScene(t *testing.T, seed uint64, w ward, fsync storage.SyncPolicy, act func(*scene, *machine), changes ...func(*Config)) {
	limitGC(t)
	c := sceneConfig(seed)
	c.Machines, c.Partitions, c.Timeout, c.HintBytes, c.Unrecorded = w.nodes, 16, 0, 0, true
	c.Members, c.Mode, c.Period, c.Storage = c.Machines, w.mode, time.Hour, storage.Options{Fsync: fsync}
	c.Earlier = nil
	if w.profile == "redis" {
		c.Redis, c.StrictOnly, c.Delay = true, true, time.Hour
	}
	for _, change := range changes {
		change(&c)
	}
	inBubble(t, c, func(t *testing.T, c Config) {
		s := &scene{newWorld(c), t}
		defer s.close()
		if !s.awaitFormed() {
			t.Fatal("no cluster has formed")
		}
		s.awaitSettled()
		if act(s, s.machines[int(seed/2)%c.Machines]); s.failed() {
			t.Error(s.failures)
		}
	})
}

func (s *scene) machinesBut(m *machine) []*machine {
	return slices.DeleteFunc(slices.Clone(s.machines), func(other *machine) bool { return other == m })
}

// nurse makes a machine ill, and checks the others until it is well.
func (s *scene) nurse(m *machine, ill illness, withDead time.Duration) {
	healthy := s.machinesBut(m)
	s.loop.after(warmUp, func() { ill.begin(s, m) })
	s.loop.after(warmUp+illFor-time.Second, func() {
		for _, other := range healthy {
			if found := other.up().Health.Findings(); len(found) != 1 || found[0].Node != m.nodeID || !slices.Contains(ill.causes, found[0].Cause) {
				s.t.Errorf("%s finds %v; want one of %v at %v", other.name(), found, ill.causes, m.nodeID)
			}
		}
	})
	if p99, failures := s.serveBeside(m, s.machines, mixedWork); p99 > 2*withDead || len(failures) > 0 {
		s.t.Errorf("p99 is %v, and %v with a dead node; errors: %v", p99, withDead, failures)
	}
	s.await(time.Minute, "the node to be used again", func() bool {
		return s.whole() && s.unsettled() == 0 && !slices.ContainsFunc(s.machines, func(m *machine) bool { return len(m.up().Health.Findings()) > 0 })
	})
}

// warmUp is how long clients work before an illness.
const warmUp = time.Second

// mixedWork has commands in which K stands for a random number.
var mixedWork = []string{"set K v", "get K", "get K", "incr nK", "hset hK f v", `eval "return redis.call('incr', 'sK')" 1 sK`}

// serveBeside has clients send commands at a fixed rate to some machines. It returns the p99 and the errors of those
// at the healthy ones, from noticedWithin on.
func (s *scene) serveBeside(ill *machine, used []*machine, commands []string) (p99 time.Duration, failures map[string]int) {
	const every = 8 * time.Millisecond
	random, failures := rand.New(rand.NewPCG(s.c.Seed, 1)), map[string]int{}
	idle, waiting := map[*process][]*listener{}, 0
	var times []time.Duration
	for at := time.Duration(0); at < warmUp+illFor-time.Second; at += every {
		s.runFor(every)
		m := used[random.IntN(len(used))]
		p, sent := m.process, time.Now()
		// A node that loses packets is often cut off. Writes of its clients are then concurrent with those of others,
		// as in a network partition, and delay a few of them.
		if m.up() == nil || s.net.IsLossy(m.index) {
			continue
		}
		if len(idle[p]) == 0 {
			idle[p] = append(idle[p], s.listen(m.index))
		}
		l, counts := idle[p][0], m != ill && at >= warmUp+noticedWithin
		if idle[p] = idle[p][1:]; counts {
			waiting++
		}
		command := strings.ReplaceAll(commands[random.IntN(len(commands))], "K", fmt.Sprint(random.IntN(200)))
		l.send(command, func(reply redcon.RESP) {
			if idle[p] = append(idle[p], l); !counts {
				return
			}
			if times, waiting = append(times, time.Since(sent)), waiting-1; reply.Type == redcon.Error {
				failures[strings.Fields(command)[0]+": "+reply.String()]++
			}
		})
	}
	s.await(time.Minute, "all replies", func() bool { return waiting == 0 })
	slices.Sort(times)
	return times[99*len(times)/100], failures
}
