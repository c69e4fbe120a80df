package sim

import (
	"flag"
	"testing"
	"time"

	"kvstore/cluster/ring"
)

var scaleMachines = flag.Int("scale", 16, "how many machines TestScale starts together")

// TestScale starts many machines together, and counts what grows with their number. Each change of
// the ring costs every member work, so machines have to share changes.
func TestScale(t *testing.T) {
	n := *scaleMachines
	c := FromSeed(8)
	c.Machines, c.Members, c.MaxDown, c.Racks = n+1, n, n, 10
	c.Partitions, c.GossipStretch, c.Skew, c.MessageFaults = 256, 0, 0, MessageFaults{}
	c.Keys, c.Clients = elements("e", 24, Strictly), 1
	runUnformed(t, c, func(s *scene) {
		began := time.Now()
		for _, m := range s.machines[:n] {
			m.start()
		}
		if s.formed = s.await(5*time.Minute, "the ring to form", s.whole); !s.formed {
			return
		}
		changes := int(s.newest.Epoch)
		t.Logf("%d machines form a ring in %v, with %d changes and %d bytes of gossip each",
			n, time.Since(began), changes, s.gossiped.Load()/int64(n))
		if changes >= n { // how many ask at the same moment depends on the schedule
			t.Errorf("%d machines needed %d changes of the ring", n, changes)
		}

		s.runFor(time.Duration(n) * time.Second / 2) // gossip repeats the news of each machine
		const seconds = 10
		before, peers := s.gossiped.Load(), 0
		s.runFor(seconds * time.Second)
		for _, m := range s.machines[1:n] {
			if s.machines[0].process.rpc.Connected(m.nodeID) {
				peers++
			}
		}
		t.Logf("an idle machine has %d peers, and gossips %d bytes a second", peers, (s.gossiped.Load()-before)/seconds/int64(n))

		s.writeAll()
		began = time.Now()
		if keys := s.countKeys(0); keys != int64(len(c.Keys)) {
			t.Errorf("DBSIZE counts %d of %d keys", keys, len(c.Keys))
		}
		t.Logf("DBSIZE takes %v", time.Since(began))

		began, changes = time.Now(), int(s.newest.Epoch)
		s.machines[n].join()
		s.awaitQuiet()
		s.await(time.Minute, "the ring to be whole", s.whole)
		t.Logf("another machine has its partitions after %v, with %d changes", time.Since(began), int(s.newest.Epoch)-changes)
	})
}

// countKeys runs what DBSIZE runs at a machine.
func (s *scene) countKeys(m int) (living int64) {
	node, done := s.machines[m].up(), false
	go func() {
		keys, err := node.CountKeys(s.t.Context(), 0, ring.AllSlots())
		if err != nil {
			s.t.Error(err)
		}
		s.loop.after(0, func() { living, done = keys.Living, true })
	}()
	s.await(time.Minute, "the count", func() bool { return done })
	return living
}
