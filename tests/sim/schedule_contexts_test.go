package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"kvstore/cluster/op"
	"kvstore/tests/need"
)

// vset writes with a context and returns the context of the reply.
func (s *scene) vset(m int, levels op.Levels, context, value string) string {
	s.t.Helper()
	return s.request(m, levels, "vclock|set", "k", "vclock", "set", "k", context, value).String()
}

// expectSiblings expects the given siblings in any order.
func (s *scene) expectSiblings(when string, want ...string) {
	s.t.Helper()
	_, values := s.siblings(0)
	slices.Sort(values)
	if slices.Sort(want); !slices.Equal(values, want) {
		s.t.Errorf("%s: siblings %q, want %q", when, values, want)
	}
}

// TestContextOfWriteCoversOnlyOwnValues checks clients that never read, and write with the
// contexts of their own earlier writes. At any machine they must replace only their own values.
func TestContextOfWriteCoversOnlyOwnValues(t *testing.T) {
	runScene(t, func(c *Config) { c.Keys[0].Check = Kept }, func(s *scene) {
		var a, b string
		for i := range 6 {
			a = s.vset(i%3, quorums, a, fmt.Sprint("a", i, "'"))
			a = s.vset(i%3, quorums, a, fmt.Sprint("a", i))
			if i > 0 { // a has not seen the value of b, which existed at both writes
				s.expectSiblings(fmt.Sprint("a's round ", i), fmt.Sprint("a", i), fmt.Sprint("b", i-1))
			}
			b = s.vset((i+1)%3, quorums, b, fmt.Sprint("b", i))
			s.expectSiblings(fmt.Sprint("round ", i), fmt.Sprint("a", i), fmt.Sprint("b", i))
		}
		s.request(2, quorums, "vclock|del", "k", "vclock", "del", "k", a)
		s.expectSiblings("after a's deletion", "b5")
		s.set(0, quorums, Acknowledged) // covers the versions at its machine
	})
}

// TestContextCrossesPartition uses a context from one side of a network partition for a write
// on the other side. That write must replace the value that the context covers. Another value of
// the first side must still exist after the partition.
func TestContextCrossesPartition(t *testing.T) {
	runScene(t, func(c *Config) { c.Keys[0].Check = Kept }, func(s *scene) {
		order := s.preferenceList("k")
		old := s.vset(order[0], sloppily, "", "old")
		s.await(10*time.Minute, "to be settled", func() bool { return s.machines[order[0]].up().Coordination.Unsettled() == 0 })
		s.split(1<<uint(order[0]), time.Hour) // no node has noticed the partition yet
		s.vset(order[0], ones, old, "unseen")
		mine := s.vset(order[0], ones, old, "first")
		s.runFor(4 * time.Second)
		mine = s.vset(order[1], sloppily, mine, "second")
		s.vset(order[1], sloppily, mine, "third")
		s.heal()
		s.expectSiblings("after the partition", "unseen", "third")
		s.set(order[2], quorums, Acknowledged)
	})
}

// TestNewValueDoesNotKeepDeletedSibling gives a replica an old disk, with a value whose
// tombstone the others have collected. While the replica reaches only one other replica, it is not
// filled, and receives a new value beside the old one. The old value must be gone once the replica
// is filled.
func TestNewValueDoesNotKeepDeletedSibling(t *testing.T) {
	need.Long(t)
	runScene(t, checkKept, func(s *scene) {
		order := s.preferenceList("k")
		// Another node must write this value, because a node covers its own versions.
		s.whileDown(order[0], func() { s.set(order[1], quorums, Acknowledged) })
		s.awaitHandoff()
		old := s.machines[order[2]]
		image := old.diskImage()
		s.del(order[0], quorums)
		s.awaitCollection("k")
		s.block("two replicas are separated", [][2]int{{order[1], order[2]}, {order[2], order[1]}}, time.Hour)
		old.disk.Kill()
		old.lostData = true
		old.endAfterPowerLoss()
		old.insertDisk(image)
		old.start()
		s.await(time.Minute, "the replica to be connected", func() bool { return s.connected(order[0], order[2]) })
		s.runFor(introduction)
		latest := s.set(order[0], quorums, Acknowledged)
		s.runFor(time.Second)
		s.heal()
		s.runFor(time.Minute)
		s.expectSiblings("once it is filled", latest)
	})
}
