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
	"kvstore/cluster/replica/hold"
	"kvstore/tests/need"
)

var flushSeeds = flag.Uint64("flushes", 4, "how many seeds TestFlushHasOneMoment runs")

const (
	flushedCounters = 8
	// oldSum is what each counter has at least before a flush, and never reaches after it.
	oldSum = 1_000_000
)

// flushWitness has clients that use counters while a flush runs.
type flushWitness struct {
	s        *scene
	random   *rand.Rand
	isStrict bool
	isOver   bool
	flushed  bool // some client has been told that the counters were flushed
	busy     int
}

func counterNames() (names []string) {
	for i := range flushedCounters {
		names = append(names, fmt.Sprint("counter", i))
	}
	return names
}

// use sends commands until the scene is over.
func (w *flushWitness) use(l *listener) {
	names := counterNames()
	one, other := names[w.random.IntN(len(names))], names[w.random.IntN(len(names))]
	commands := [][]string{
		{"incr " + one}, {"get " + one}, {"mget " + strings.Join(names, " ")},
		{"multi", "incr " + one, "incr " + other, "exec"}, {"multi", "get " + one, "get " + other, "exec"},
		{fmt.Sprintf("mset new%d v new%d v", w.random.Uint64(), w.random.Uint64())},
	}[w.random.IntN(6)]
	for _, c := range commands[:len(commands)-1] {
		l.send(c, nil)
	}
	wasFlushed := w.flushed
	w.busy++
	l.send(commands[len(commands)-1], func(r redcon.RESP) {
		if w.busy--; r.Type != redcon.String {
			w.judge(commands, r, wasFlushed)
		}
		if !w.isOver {
			w.s.loop.after(time.Duration(w.random.IntN(500))*time.Microsecond, func() { w.use(l) })
		}
	})
}

func (w *flushWitness) judge(commands []string, r redcon.RESP, wasFlushed bool) {
	values := []redcon.RESP{r}
	if r.Type == redcon.Array {
		values = nil
		r.ForEach(func(v redcon.RESP) bool { values = append(values, v); return true })
	}
	old := 0
	for _, v := range values {
		if v.Int() >= oldSum {
			old++
		}
	}
	isWhole := w.isStrict || commands[0] == "multi"
	switch {
	case r.Type == redcon.Error:
		w.s.t.Errorf("%q: %s", commands, r.Data)
	case old > 0 && wasFlushed:
		w.s.t.Errorf("%q has seen %q after the flush", commands, r.Raw)
	case isWhole && 0 < old && old < len(values):
		w.s.t.Errorf("%q has seen a part of the flush: %q", commands, r.Raw)
	}
	w.flushed = w.flushed || old < len(values) && r.Type != redcon.Error
}

// flushBeside gives the counters their old sums, and flushes while the clients use them.
func (s *scene) flushBeside(random *rand.Rand, mode op.Mode, clients []*listener, flusher *listener) {
	for _, name := range counterNames() {
		if r := flusher.do(fmt.Sprint("incrby ", name, " ", oldSum)); r.Type == redcon.Error {
			s.t.Fatalf("%s: %s", name, r.Data)
		}
	}
	w := &flushWitness{s: s, random: random, isStrict: mode == op.Strict}
	for _, l := range clients {
		w.use(l)
	}
	s.runFor(time.Duration(random.IntN(20_000)) * time.Microsecond)
	var reply redcon.RESP
	for command := range strings.SplitSeq([]string{"flushall", "flushdb", "multi;get counter0;flushall;exec"}[random.IntN(3)], ";") {
		reply = flusher.do(command)
	}
	if w.flushed = true; !strings.HasSuffix(string(reply.Raw), "+OK\r\n") {
		s.t.Fatalf("the flush: %q", reply.Raw)
	}
	s.runFor(20 * time.Millisecond)
	w.isOver = true
	s.runFor(time.Millisecond)
	s.await(time.Minute, "the last replies", func() bool { return w.busy == 0 })
}

// expectFlushed checks what a machine says after flushBeside.
func (s *scene) expectFlushed(m int) {
	l := s.listen(m)
	for _, name := range counterNames() {
		if r := l.do("get " + name); r.Int() >= oldSum {
			s.t.Errorf("machine %d has %s = %s", m, name, r.Data)
		}
	}
}

func (s *scene) expectCounted() {
	s.awaitSettled()
	s.runFor(time.Second)
	l := s.listen(0)
	if counted, listed := l.do("dbsize").Int(), l.do("keys *").Count; int(counted) != listed {
		s.t.Errorf("DBSIZE is %d for %d keys", counted, listed)
	}
}

// TestFlushHasOneMoment checks that a flush takes effect for all keys and clients at once, also with a node down.
func TestFlushHasOneMoment(t *testing.T) {
	need.Long(t)
	for seed := range *flushSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			mode, machines := []op.Mode{op.Strict, op.Sloppy}[seed%2], 3+int(seed&2)
			runScene(t, func(c *Config) {
				c.Seed, c.Machines, c.Pipeliners, c.Loops, c.Mode, c.Timeout, c.Unrecorded = seed, machines, 1, 2, mode, 0, true
			}, func(s *scene) {
				s.awaitSettled()
				random, last := rand.New(rand.NewPCG(seed, 1)), s.machines[machines-1]
				var clients []*listener
				for m := range machines {
					s.net.Slow(m, time.Duration(random.IntN(1000))*time.Microsecond)
					clients = append(clients, s.listen(m), s.listen(m))
				}
				for range 6 {
					s.flushBeside(random, mode, clients, s.listen(random.IntN(machines)))
					s.expectFlushed(random.IntN(machines))
				}
				s.expectCounted()

				for _, name := range counterNames() {
					clients[0].do(fmt.Sprint("incrby ", name, " ", oldSum))
				}
				comeBack := last.start
				switch random.IntN(3) {
				case 0:
					last.kill()
				case 1:
					s.isolate(last.index)
					comeBack = s.heal
				default:
					s.net.Pause(last.index)
					comeBack = func() { s.net.Resume(last.index) }
				}
				s.runFor(3 * time.Second)
				s.flushBeside(random, mode, clients[:len(clients)-2], s.listen(0))
				comeBack()
				s.await(time.Minute, "the start", func() bool { return last.process != nil && last.process.frontend != nil })
				for range 20 {
					s.expectFlushed(last.index)
					s.runFor(time.Duration(random.IntN(200)) * time.Millisecond)
				}
				s.expectCounted()
			})
		})
	}
}

// The flushing node has not seen the write, so it needs the clocks of the others.
func TestFlushAtASlowClockTakesTheLatestWrite(t *testing.T) {
	runScene(t, func(c *Config) { c.Machines, c.Pipeliners, c.Loops, c.Skew, c.Unrecorded = 5, 1, 1, 0, true }, func(s *scene) {
		s.awaitSettled()
		s.machines[0].setClock(-200 * time.Millisecond)
		key := "k"
		for slices.Contains(s.replicasOf(key), 0) {
			key += "k"
		}
		flusher, writer := s.listen(0), s.listen(s.replicasOf(key)[0])
		for range 5 {
			s.runFor(330 * time.Millisecond)
			set, flush, exists := writer.do("set "+key+" v"), flusher.do("flushall"), writer.do("exists "+key)
			if got := string(slices.Concat(set.Raw, flush.Raw, exists.Raw)); got != "+OK\r\n+OK\r\n:0\r\n" {
				t.Errorf("SET, FLUSHALL and EXISTS say %q", got)
			}
		}
	})
}

func TestFlushIsRefusedWhileANodeWouldMissIt(t *testing.T) {
	need.Long(t)
	for name, fail := range map[string]func(s *scene){
		"two nodes are down":           func(s *scene) { s.machines[3].kill(); s.machines[4].kill() },
		"one is down, and one cut off": func(s *scene) { s.machines[3].kill(); s.isolate(4) },
	} {
		t.Run(name, func(t *testing.T) {
			runScene(t, func(c *Config) { c.Machines, c.Pipeliners, c.Loops, c.Unrecorded = 5, 1, 1, true }, func(s *scene) {
				s.awaitSettled()
				l, key := s.listen(0), "k"
				for slices.Contains(s.replicasOf(key), 3) && slices.Contains(s.replicasOf(key), 4) {
					key += "k" // it has to keep its quorum
				}
				l.do("set " + key + " v")
				fail(s)
				s.runFor(5 * time.Second)
				if flush, get := l.do("flushall"), l.do("get "+key); !strings.HasPrefix(flush.String(), "NOQUORUM") || get.String() != "v" {
					t.Errorf("FLUSHALL says %q, and then GET %q", flush.Raw, get.Raw)
				}
			})
		})
	}
}

// A member that only others reach takes part in the flush.
func TestFlushTakesADetour(t *testing.T) {
	runScene(t, func(c *Config) {
		c.Machines, c.Pipeliners, c.Loops, c.Mode, c.Timeout, c.Unrecorded = 3, 1, 1, op.Sloppy, 0, true
	}, func(s *scene) {
		s.awaitSettled()
		l := s.listen(0)
		l.do("set k v")
		s.separate(0, 2)
		s.runFor(5 * time.Second)
		if flush, get := l.do("flushall"), s.listen(2).do("quorum call one one get k"); flush.String() != "OK" || get.String() != "" {
			t.Errorf("FLUSHALL says %q, and then GET %q", flush.Raw, get.Raw)
		}
	})
}

// A member whose disk cannot store a flush applies it all the same, and stores it when it can.
func TestFlushBesideAFullDisk(t *testing.T) {
	runScene(t, func(c *Config) { c.Machines, c.Pipeliners, c.Loops, c.Timeout, c.Unrecorded = 3, 1, 1, 0, true }, func(s *scene) {
		s.awaitSettled()
		l, m := s.listen(0), s.machines[2]
		l.do("quorum call all all set k v")
		m.disk.SetCapacity(m.disk.Used())
		l.do("set other v")
		s.runFor(5 * time.Second)
		if flush, get := l.do("flushall"), s.listen(2).do("quorum call one one get k"); flush.String() != "OK" || get.String() != "" {
			t.Errorf("FLUSHALL says %q, and then GET %q", flush.Raw, get.Raw)
		}
		m.disk.SetCapacity(-1)
		s.runFor(10 * time.Second)
		m.kill()
		s.isolate(2)
		m.start()
		s.runFor(10 * time.Second)
		defer s.heal()
		if get := s.listen(2).do("quorum call one one get k"); get.String() != "" {
			t.Errorf("after a restart GET says %q", get.Raw)
		}
	})
}

// No command ends during a hold that has begun before its last step. Other databases are not held.
func TestCommandsWaitForAFlush(t *testing.T) {
	runScene(t, func(c *Config) {
		c.Machines, c.Pipeliners, c.Loops, c.Mode, c.Timeout, c.Unrecorded = 3, 1, 1, op.Strict, 0, true
	}, func(s *scene) {
		s.awaitSettled()
		l, other, keys := s.listen(0), s.listen(0), strings.Join(counterNames(), " ")
		other.do("select 1")
		other.do("set k v")
		l.do("del " + keys)
		for m := range s.machines {
			s.net.Slow(m, 2*time.Millisecond)
		}
		for _, c := range []struct {
			command string
			ahead   time.Duration // of the hold
		}{{"get counter0", 0}, {"dbsize", 0}, {"mget " + keys, time.Millisecond}, {"del " + keys, time.Millisecond}} {
			l.send(c.command, nil)
			s.runFor(c.ahead)
			for _, m := range s.machines {
				m.process.node.Replica.Holds().Begin(hold.ID{}, hold.Database(0), 300*time.Millisecond, func() {})
			}
			if other.do("set k v"); s.machines[0].process.node.Replica.Holds().Over(hold.All) == nil {
				t.Error("another database has waited")
			}
			if s.runFor(200 * time.Millisecond); len(l.waiting) == 0 {
				t.Errorf("%s has ended during a hold", c.command)
			}
			s.await(time.Second, c.command, func() bool { return len(l.waiting) == 0 })
		}
	})
}
