package sim

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"kvstore/cluster/keyspace"
	"kvstore/cluster/keyspace/evict"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	calls "kvstore/cluster/rpc/call"
	"kvstore/cluster/rpc/wire"
	"kvstore/tests/need"
)

var scaleMachines = flag.Int("scale", 16, "how many machines the tests of scale start together")

// runAtScale runs a scene on -scale machines that have started together, with gossip at the speed of
// a server. Further machines may join; change may adapt the configuration.
func runAtScale(t *testing.T, further int, change func(c *Config), act func(s *scene)) {
	t.Helper()
	n := *scaleMachines
	c := FromSeed(8)
	c.Machines, c.Members, c.MaxDown, c.Racks, c.Earlier, c.Preferred = n+further, n, n, 10, nil, nil
	c.Partitions, c.GossipStretch, c.Skew, c.MessageFaults = 256, 0, 0, MessageFaults{}
	c.Keys, c.Clients, c.Period, c.Delay = elements("e", 24, Strictly), 1, time.Hour, time.Hour
	if change != nil {
		change(&c)
	}
	runUnformed(t, c, func(s *scene) {
		began := time.Now()
		for _, m := range s.machines[:n] {
			m.start()
		}
		looked := began
		isWhole := func() bool { // a look after each event would be most of the work
			if time.Since(looked) < time.Millisecond {
				return false
			}
			looked = time.Now()
			return s.whole()
		}
		if s.formed = s.await(5*time.Minute, "the ring to form", isWhole); s.formed {
			t.Logf("%d machines form a ring in %v, with %d changes", n, time.Since(began), s.newest.Epoch)
			act(s)
		}
	})
}

// sentCounts sums the traffic of some time.
type sentCounts struct {
	calls       int
	introducing int // of those
	byMachine   map[int]int
	byClass     map[string]int
}

// opKnown is the request of package merkle for collected horizons.
const opKnown = 17

// introduces reports whether a call is a greeting, or about one of its topics.
func (s sending) introduces() bool {
	topics := []calls.Method{calls.Greeting, calls.Users, calls.Prefixes, calls.Settings, calls.Protected, calls.Functions, calls.Recall, calls.Flushed, calls.Cleared}
	return slices.Contains(topics, s.method) || s.op == opKnown
}

// limitIntroductions limits the calls by which a machine that has just started introduces each other one.
func (s *scene) limitIntroductions(limit float64) {
	s.t.Helper()
	n := *scaleMachines
	s.runFor(introduction)
	sent := s.sent()
	each := float64(sent.introducing) / float64(n*(n-1))
	if s.t.Logf("an introduction took %.1f calls; all messages: %v", each, sent.byClass); each > limit {
		s.t.Errorf("that is over %v", limit)
	}
}

// awaitCalm waits until gossip has repeated the news of each machine.
func (s *scene) awaitCalm() { s.runFor(20*time.Second + time.Duration(*scaleMachines)*time.Second/4) }

// sent returns what was sent since the last call.
func (s *scene) sent() sentCounts {
	c := sentCounts{byMachine: map[int]int{}, byClass: map[string]int{}}
	for what, count := range s.net.traffic.take() {
		class := what.kind.String()
		switch what.kind {
		case 0:
			class = "gossip"
		case wire.Control:
			class, c.calls = fmt.Sprintf("call %d.%d", what.method, what.op), c.calls+count
			if what.introduces() {
				c.introducing += count
			}
		}
		c.byMachine[what.machine] += count
		c.byClass[class] += count
	}
	return c
}

// limitMessages lets time pass, in which no machine may send more than so many messages a second.
func (s *scene) limitMessages(when string, limit float64, pass func()) {
	s.t.Helper()
	s.sent()
	began := time.Now()
	pass()
	sent, most := s.sent(), 0
	for _, count := range sent.byMachine {
		most = max(most, count)
	}
	rate := float64(most) / time.Since(began).Seconds()
	s.t.Logf("%s, a machine sends up to %.1f messages a second; all of them in %v: %v", when, rate, time.Since(began), sent.byClass)
	if rate > limit {
		s.t.Errorf("that is over %v", limit)
	}
}

// TestScale starts many machines together, and counts what grows with their number. Each change of
// the ring costs every member work, so machines have to share changes.
func TestScale(t *testing.T) {
	need.Release(t)
	const joining = 5
	n := *scaleMachines
	runAtScale(t, joining, nil, func(s *scene) {
		if s.newest.Epoch > 5 {
			t.Errorf("%d machines needed %d rings", n, s.newest.Epoch)
		}
		s.limitIntroductions(5)
		s.awaitCalm()
		s.limitMessages("idle", 35, func() { s.runFor(30 * time.Second) })

		s.writeAll()
		began := time.Now()
		if keys := s.countKeys(0); keys != int64(len(s.c.Keys)) {
			t.Errorf("DBSIZE counts %d of %d keys", keys, len(s.c.Keys))
		}
		t.Logf("DBSIZE takes %v", time.Since(began))

		began, before := time.Now(), s.newest.Epoch
		for _, m := range s.machines[n:] {
			m.join()
		}
		plans := map[ring.Epoch]bool{s.newest.Planned: true}
		s.await(time.Minute, "the ring to be whole", func() bool {
			plans[s.newest.Planned] = true
			return s.whole()
		})
		s.awaitQuiet()
		t.Logf("%d further machines have their partitions after %v, with %d plans and %d changes",
			joining, time.Since(began), len(plans)-1, s.newest.Epoch-before)
		if len(plans)-1 > 2 {
			t.Error("they were not added together")
		}
	})
}

// Members that need seconds to promise that they hold no data still get a node without transfers.
func TestSlowPromisesMoveNoPartition(t *testing.T) {
	runScene(t, func(c *Config) { c.Machines, c.Members, c.Earlier, c.MessageFaults = 4, 3, nil, MessageFaults{} }, func(s *scene) {
		before := s.newest.Epoch
		s.net.Slow(slices.IndexFunc(s.machines, func(m *machine) bool { return m.nodeID == s.newest.Voters()[2] }), 700*time.Millisecond)
		s.machines[3].join()
		s.await(time.Minute, "the next ring", func() bool { return s.newest.Epoch > before })
		if len(s.newest.Members) != 4 || len(s.newest.Transfers) > 0 {
			t.Errorf("it has %d members and %d transfers", len(s.newest.Members), len(s.newest.Transfers))
		}
	})
}

// countKeys runs what DBSIZE runs at a machine.
func (s *scene) countKeys(m int) (living int64) {
	node, done := s.machines[m].up(), false
	go func() {
		keys, err := node.Keyspace.Count(s.t.Context(), keyspace.Query{Slots: ring.AllSlots()})
		if err != nil {
			s.t.Error(err)
		}
		s.loop.after(0, func() { living, done = keys.Living, true })
	}()
	s.await(time.Minute, "the count", func() bool { return done })
	return living
}

// A cache reports its size every second, and a node its hints for a dead one. Neither goes to all members.
func TestReportsDoNotGoToAllMachines(t *testing.T) {
	need.Release(t)
	n := *scaleMachines
	runAtScale(t, 0, func(c *Config) {
		c.Partitions, c.Keys = 16, elements("e", 64, Sloppily)
		c.Cache.Bytes, c.Cache.Policy = 1<<30, evict.AllKeysLRU
	}, func(s *scene) {
		dead := s.machineOf(s.newest.Replicas(0)[0])
		dead.kill()
		dead.shouldRun = false
		s.runFor(10 * time.Second)
		for _, k := range s.c.Keys {
			s.do(s.anyUp(0).index, op.Levels{R: op.Quorum, W: op.Quorum, Mode: op.Sloppy}, "set", k.Name)
		}
		if s.runFor(20*time.Second + time.Duration(n)*time.Second/4); s.pendingHints() == 0 {
			t.Error("no machine has hints")
		}
		s.limitMessages("with a cache and hints", 50, func() { s.runFor(10 * time.Second) })
	})
}
