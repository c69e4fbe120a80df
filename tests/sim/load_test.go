package sim

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/gossip"
	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/tests/need"
)

var loadSeeds = flag.Uint64("loads", 2, "how many seeds TestLoadAloneFailsNothing runs, from -seed on")

// Far more clients than slow disks can serve get no error at the default timeouts, and no node suspects another or gives up keys.
func TestLoadAloneFailsNothing(t *testing.T) {
	need.Release(t)
	limitGC(t)
	for seed := *fromSeed; seed < *fromSeed+*loadSeeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 1))
			c := sceneConfig(seed)
			c.Machines, c.Partitions, c.Timeout, c.HintBytes, c.Unrecorded = 3+2*r.IntN(2), 8, 0, 0, true
			c.Members, c.Loops, c.Mode = c.Machines, 1+3*r.IntN(2), []op.Mode{op.Sloppy, op.Strict}[seed%2]
			c.Period, c.Delay = time.Hour, time.Hour
			c.Storage.MemtableSize, c.TableWrite = 96<<10, time.Duration(60+r.IntN(90))*time.Millisecond
			repeatWith(t, fmt.Sprint("-loads=1 -seed=", seed))
			inBubble(t, c, func(t *testing.T, c Config) {
				s := &scene{newWorld(c), t}
				defer s.close()
				if !s.awaitFormed() {
					t.Fatal("no cluster has formed")
				}
				s.awaitSettled()
				s.flood(r)
			})
		})
	}
}

// flood lets many clients send one deep pipeline each, and waits for all replies.
func (s *scene) flood(r *rand.Rand) {
	const clients, depth = 60, 40
	left, failures, began := clients*depth, map[string]int{}, time.Now()
	for i := range clients {
		l := s.listen(i % len(s.machines))
		for range depth {
			key, value := fmt.Sprint("k", r.IntN(2000)), strings.Repeat(fmt.Sprintf("%016x", r.Uint64()), 1+r.IntN(64))
			commands := []string{"set K V", "set K V", "set K V", "get K", "append K V", "incr nK", "mset K V aK V", "rpush list V", "hset hK f V"}
			command := strings.NewReplacer("K", key, "V", value).Replace(commands[r.IntN(len(commands))])
			l.send(command, func(reply redcon.RESP) {
				if left--; reply.Type == redcon.Error {
					failures[strings.Fields(command)[0]+": "+reply.String()]++
				}
			})
		}
	}
	suspicions := 0
	s.await(10*time.Minute, "all replies", func() bool {
		suspicions += s.suspicions()
		return left == 0
	})
	if len(failures) > 0 || left > 0 || suspicions > 0 {
		s.t.Errorf("%d commands have no reply; %d times a node was suspect or owed hints; errors: %v", left, suspicions, failures)
	}
	if took := time.Since(began); took < time.Second {
		s.t.Errorf("the load has taken only %v, so it proves nothing", took)
	}
}

// suspicions counts the reasons that nodes have to avoid others.
func (s *scene) suspicions() (n int) {
	for _, m := range s.machines {
		for _, h := range m.up().Handoff.Hints().Stats() { // a node that is owed hints is no primary
			n += int(h.Count)
		}
		for _, other := range s.machines {
			if m != other && m.up().State(other.nodeID) != gossip.Alive.String() {
				n++
			}
		}
	}
	return n
}

// usePopularKeys lets clients of all machines read and write some keys. Each error fails the test.
func (s *scene) usePopularKeys(t *testing.T, r *rand.Rand, keys int) (stop func()) {
	isOver := false
	for i := range 8 * len(s.machines) {
		client := s.listen(i % len(s.machines))
		var next func(redcon.RESP)
		next = func(reply redcon.RESP) {
			if isOver {
				return
			}
			if reply.Type == redcon.Error {
				t.Errorf("a command gets %s", reply.Raw)
			}
			command := fmt.Sprintf([]string{"get k%d", "get k%d", "set k%d v"}[r.IntN(3)], r.IntN(keys))
			s.loop.after(50*time.Millisecond, func() { client.send(command, next) })
		}
		next(redcon.RESP{})
	}
	return func() { isOver = true }
}

// Where all machines are often late, none is avoided for that. One that stops still is.
func TestCongestionIsNoFailure(t *testing.T) {
	need.Long(t)
	runScene(t, func(c *Config) { withListeners(c); c.Machines, c.Members, c.Partitions = 5, 5, 16 }, func(s *scene) {
		s.awaitSettled()
		r := rand.New(rand.NewPCG(s.c.Seed, 1))
		stop := s.usePopularKeys(t, r, 20)
		suspicions := 0
		holdUp := func(length time.Duration) {
			two := r.Perm(len(s.machines))[:2]
			for _, delay := range []time.Duration{length, 0} {
				for to := range s.machines {
					s.net.SlowLink(two[0], to, delay)
					s.net.SlowLink(two[1], to, delay)
				}
				s.net.SlowLink(two[1], two[0], 0) // or their round trip would be longer than a lease
				s.runFor(length)
				suspicions += s.suspicions()
			}
		}
		for range 15 {
			holdUp(70 * time.Millisecond)
		}
		for range 6 {
			holdUp(350 * time.Millisecond)
		}
		if suspicions > 0 {
			t.Errorf("%d times a node was suspect or owed hints", suspicions)
		}
		stop()
		order := s.preferenceList("k0")
		s.net.Pause(order[0])
		s.listen(order[1]).send("set k0 v", func(redcon.RESP) {})
		if s.runFor(liveness.LongLostAfter + liveness.PingEvery); s.suspicions() == 0 { // its slow links may have earned it the long lease
			t.Error("a node that has stopped is not avoided")
		}
	})
}

// A primary is degraded because its disk is slow, while writes are on their way to it.
func TestCongestedPrimaryIsDegradedWithoutErrors(t *testing.T) {
	need.Long(t)
	runScene(t, func(c *Config) { withListeners(c); c.Machines, c.Members, c.Partitions = 5, 5, 16 }, func(s *scene) {
		s.awaitSettled()
		r, primary := rand.New(rand.NewPCG(s.c.Seed, 1)), s.machines[s.preferenceList("k0")[0]]
		defer s.usePopularKeys(t, r, 1)()
		wasDegraded := false
		for step := range 240 {
			for from := range s.machines {
				for to := range s.machines {
					s.net.SlowLink(from, to, time.Duration(r.IntN(2))*70*time.Millisecond)
				}
			}
			if step%80 == 20 {
				primary.slowSyncs.Store(&slowness{2400 * time.Millisecond, time.Now().Add(3500 * time.Millisecond)})
			}
			s.runFor(100 * time.Millisecond)
			wasDegraded = wasDegraded || len(primary.up().Health.Findings()) > 0
		}
		if !wasDegraded {
			t.Error("the primary was never degraded")
		}
	})
}
