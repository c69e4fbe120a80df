package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/tests/need"
)

// keyInEachPartition gives a run one key in each partition, in their order, and collects tombstones early.
func keyInEachPartition(c *Config) {
	c.Keys, c.Period, c.Delay = make([]KeySpec, c.Partitions), 40*time.Second, 5*time.Second
	for i, left := 0, c.Partitions; left > 0; i++ {
		name := fmt.Sprint("k", i)
		if k := &c.Keys[int(ring.TokenOf(0, []byte(name)).Slot())*c.Partitions/ring.Slots]; k.Name == "" {
			*k = KeySpec{Name: name, Commands: []string{"set", "del", "get"}, R: majority, W: majority, Mode: Sloppily}
			left--
		}
	}
}

func (s *scene) machineOf(id ring.NodeID) *machine {
	return s.machines[slices.IndexFunc(s.machines, func(m *machine) bool { return m.nodeID == id })]
}

// isCollected reports whether no running replica had a record of a key at the last inspection.
func (s *scene) isCollected(name string) bool {
	return !slices.ContainsFunc(s.replicasOf(name), func(m int) bool {
		return s.machines[m].up() != nil && s.inspected.objects[m][name] != nil
	})
}

// A dead machine holds up exactly the partitions of which it is a neighbour, also after a change of the
// ring and a restart of a replica.
func TestADeadMachineHoldsUpOnlyItsPartitions(t *testing.T) {
	need.Long(t)
	runAtScale(t, 0, keyInEachPartition, func(s *scene) {
		s.runFor(10 * time.Second)
		dead := s.machines[len(s.machines)-1]
		dead.kill()
		dead.shouldRun = false
		s.runFor(5 * time.Second)
		s.operate(s.machines[0], "renew", ring.Renew, nil)
		s.runFor(time.Second)
		s.machines[1].kill()
		s.machines[1].start()
		s.runFor(10 * time.Second)
		for _, k := range s.c.Keys {
			for _, command := range []string{"set", "del"} {
				if o := s.do(0, op.Levels{R: op.Quorum, W: op.Quorum, Mode: op.Sloppy}, command, k.Name); o.Outcome != Acknowledged {
					t.Errorf("%v", o)
				}
			}
		}
		s.runFor(s.c.Period + 3*s.c.Delay)
		s.inspect()
		collected := 0
		for p, k := range s.c.Keys {
			shares := slices.Contains(s.newest.Neighbours(ring.Partition(p)), dead.nodeID)
			if s.isCollected(k.Name) == shares {
				t.Errorf("partition %d: the dead machine is a neighbour: %v; collected: %v", p, shares, s.isCollected(k.Name))
			} else if !shares {
				collected++
			}
		}
		t.Logf("with 1 of %d machines down, %d of %d partitions collect tombstones", len(s.machines), collected, s.c.Partitions)
		if len(s.machines) >= 100 && collected < s.c.Partitions*9/10 {
			t.Error("that is under nine tenths")
		}
	})
}

// A fallback dies with the only copy of a write, and a new ring gives its partition other fallbacks. No
// horizon may pass that write, or the replicas would refuse it as deleted.
func TestAFormerFallbackKeepsItsWrite(t *testing.T) {
	need.Long(t)
	runAtScale(t, 0, func(c *Config) { c.Partitions = 16; keyInEachPartition(c) }, func(s *scene) {
		s.runFor(10 * time.Second)
		const p = 0
		key, fallbacks := s.c.Keys[p].Name, s.newest.Fallbacks(p, nil)
		holder := s.machineOf(fallbacks[len(fallbacks)-1])
		s.do(0, op.Levels{R: op.All, W: op.All, Mode: op.Sloppy}, "set", key) // an empty partition gets no horizon
		s.isolate(holder.index)
		s.runFor(10 * time.Second)
		written := s.do(holder.index, op.Levels{R: op.One, W: op.One, Mode: op.Sloppy}, "set", key)
		if written.Outcome != Acknowledged {
			t.Errorf("%v", written)
		}
		first, moved := s.newest.Member(s.newest.Replicas(p)[0]), *s.newest.Member(holder.nodeID)
		moved.Rack = first.Rack
		s.operate(s.machineOf(first.ID), "move the fallback to the rack of a replica", func(r *ring.Ring) (*ring.Ring, error) {
			return ring.Incarnate(r, moved.ID, moved.Incarnation, moved)
		}, nil)
		s.runFor(time.Second)
		if slices.Contains(s.newest.Neighbours(p), holder.nodeID) {
			t.Error("the machine is a fallback still")
		}
		s.runFor(2 * s.c.Period)
		s.heal()
		s.awaitHandoff()
		if o := s.do(0, op.Levels{R: op.All, Mode: op.Sloppy}, "get", key); o.Reply.Text != written.Value {
			t.Errorf("%v after %v", o, written)
		}
	})
}
