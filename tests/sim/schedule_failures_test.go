package sim

import (
	"bytes"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"kvstore/cluster/hints"
	"kvstore/cluster/op"
	"kvstore/storage/vfs"
	"kvstore/tests/need"
)

// These tests reproduce failures known from other systems:
//
//	system    failure                                            test
//	Dynomite  a replica that was down never gets missed writes   TestReplicaCatchesUpWithoutReads
//	KeyDB     active replicas stay different                     TestReplicasConvergeAfterPartition
//	          deleted keys return                                TestDeletedKeyStaysDeletedAfterPartition
//	Riak      counters are issued again (kv679)                  TestKV679LostState, TestKV679ReapedTombstone,
//	                                                             TestKV679NonReplicas
//	Scylla    writes fail while the space for hints is full      TestFullHintSpaceRejectsNoWrites
//	          tombstones are collected before hints are replayed TestTombstonesOutliveHints
//	all       a late hint restores a deleted value               TestLateHintDoesNotRestoreDeletedKey
//	          an old disk restores a deleted value               TestOldDiskDoesNotRestoreDeletedKey
//	          a copied directory issues dots again               TestClonedDirectoryIssuesNoDotTwice
//	          a clock is set back                                TestRestartWithClockSetBack
//	          two coordinators write in a network partition      TestPartitionedWritersMakeSiblings

var sloppily = op.Levels{R: op.Quorum, W: op.Quorum, Mode: op.Sloppy}

// useCounter makes the key of a scene a counter.
func useCounter(c *Config) {
	c.Keys = []KeySpec{{Name: "n", R: majority, W: majority, Check: Counted}}
}

// checkKept limits the checks of a scene's key to guarantees that hold even if reads miss writes.
func checkKept(c *Config) { c.Keys[0].Check = Kept }

// useFiveNodes places three replicas on some of five machines.
func useFiveNodes(c *Config) { c.Machines, c.N = 5, 3 }

// nonReplicas returns the machines that do not replicate a key.
func (s *scene) nonReplicas(key string) (list []int) {
	for m := range s.machines {
		if !slices.Contains(s.preferenceList(key), m) {
			list = append(list, m)
		}
	}
	return list
}

// incr increments the counter and expects its value.
func (s *scene) incr(m int, want string) {
	s.t.Helper()
	if o := s.do(m, quorums, "incr", "n"); o.Outcome != Acknowledged || o.Reply.Text != want {
		s.t.Errorf("%v, want %s", o, want)
	}
}

// del deletes the key of the scene.
func (s *scene) del(m int, levels op.Levels) {
	s.t.Helper()
	if o := s.do(m, levels, "del", "k"); o.Outcome != Acknowledged || o.Reply.Text != "1" {
		s.t.Errorf("%v, want 1", o)
	}
}

// awaitCollection waits until no disk holds the tombstone of a deleted key.
func (s *scene) awaitCollection(key string, except ...int) {
	s.t.Helper()
	holds := true
	for end := time.Now().Add(s.c.Delay + 3*s.c.Period); holds && time.Now().Before(end); {
		s.runFor(5 * time.Second)
		s.inspect()
		holds = false
		for m, objects := range s.inspected.encoded {
			holds = holds || objects[key] != nil && !slices.Contains(except, m)
		}
	}
	if holds {
		s.t.Errorf("the tombstone of %s is not collected", key)
	}
}

// whileDown kills a machine, runs act, and restarts the machine.
func (s *scene) whileDown(m int, act func()) {
	s.machines[m].kill()
	s.runFor(4 * time.Second)
	act()
	s.machines[m].start()
	s.awaitWhole("to be whole")
}

// TestKV679LostState checks a node that has coordinated increments, loses its stored state and
// continues to increment. Its new increments must not replace the old ones.
func TestKV679LostState(t *testing.T) {
	need.Long(t)
	for _, c := range []struct {
		name string
		lose func(m *machine)
	}{
		{"emptied", func(m *machine) { m.deleteData() }},
		{"the power fails", func(m *machine) { m.disk.Crash(m.rand) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			runScene(t, useCounter, func(s *scene) {
				order := s.preferenceList("n")
				s.incr(order[0], "1")
				s.incr(order[0], "2")
				s.incr(order[0], "3")
				m := s.machines[order[0]]
				m.disk.Kill()
				c.lose(m)
				m.lostData = true
				m.endAfterPowerLoss()
				m.start()
				s.awaitWhole("to be whole")
				s.incr(order[0], "4")
				s.incr(order[1], "5")
				s.incr(order[0], "6")
			})
		})
	}
}

// TestKV679ReapedTombstone counts a key, deletes it, collects its tombstone, and counts again at
// the same node. A replica that was down still holds the first count. The new count must not be
// considered older than that.
func TestKV679ReapedTombstone(t *testing.T) {
	need.Long(t)
	runScene(t, func(c *Config) { useCounter(c); checkKept(c) }, func(s *scene) {
		order := s.preferenceList("n")
		for _, want := range []string{"1", "2", "3", "4", "5"} {
			s.incr(order[0], want)
		}
		if o := s.do(order[0], quorums, "del", "n"); o.Outcome != Acknowledged {
			t.Errorf("%v", o)
		}
		s.awaitCollection("n")
		s.whileDown(order[2], func() { s.incr(order[0], "1") })
		s.incr(order[0], "2")
		s.incr(order[2], "3")
	})
}

// TestKV679NonReplicas increments through machines that are no replicas, and through
// fallbacks.
func TestKV679NonReplicas(t *testing.T) {
	runScene(t, func(c *Config) { useFiveNodes(c); useCounter(c) }, func(s *scene) {
		others, order := s.nonReplicas("n"), s.preferenceList("n")
		s.do(others[0], sloppily, "incr", "n")
		s.do(others[1], sloppily, "incr", "n")
		for _, m := range order[:2] {
			s.machines[m].kill()
		}
		s.runFor(4 * time.Second)
		for range 3 {
			if o := s.do(others[0], sloppily, "incr", "n"); o.Outcome != Acknowledged {
				t.Errorf("%v", o)
			}
		}
		for _, m := range order[:2] {
			s.machines[m].start()
		}
		s.awaitWhole("to be whole")
		s.awaitHandoff()
		s.incr(others[1], "6")
	})
}

// TestLateHintDoesNotRestoreDeletedKey checks a fallback that is isolated before it can deliver its
// hint. Meanwhile the key is deleted. The tombstone must remain while the hint is outstanding, and
// the late hint must not restore the value.
func TestLateHintDoesNotRestoreDeletedKey(t *testing.T) {
	need.Long(t)
	runScene(t, func(c *Config) { useFiveNodes(c); checkKept(c) }, func(s *scene) {
		order, others := s.preferenceList("k"), s.nonReplicas("k")
		s.machines[order[2]].kill()
		s.runFor(4 * time.Second)
		s.set(order[0], sloppily, Acknowledged) // the other two replicas acknowledge it, possibly before a fallback has it
		s.await(time.Second, "a fallback to store a hint", func() bool { return slices.ContainsFunc(others, s.holdsHints) })
		for _, m := range others {
			if s.holdsHints(m) {
				s.isolate(m)
			}
		}
		s.machines[order[2]].start()
		s.runFor(20 * time.Second)
		s.del(order[0], quorums)
		s.runFor(s.c.Delay + 3*s.c.Period)
		s.heal()
		s.awaitHandoff()
		for m := range s.machines {
			s.get(m, quorums, "")
		}
		s.awaitCollection("k")
		for m := range s.machines {
			s.get(m, quorums, "")
		}
	})
}

// holdsHints reports whether a machine holds hints.
func (s *scene) holdsHints(m int) bool {
	return slices.ContainsFunc(s.machines[m].up().Handoff.Hints().Stats(), func(h hints.Stat) bool { return h.Count > 0 })
}

// TestTombstonesOutliveHints checks that replicas keep a tombstone while
// another replica has not received the deletion.
func TestTombstonesOutliveHints(t *testing.T) {
	need.Long(t)
	runScene(t, checkKept, func(s *scene) {
		order := s.preferenceList("k")
		s.set(order[0], quorums, Acknowledged)
		s.runFor(time.Second)
		s.whileDown(order[2], func() {
			s.del(order[0], quorums)
			s.runFor(s.c.Delay + 3*s.c.Period)
			s.inspect()
			for _, m := range order[:2] {
				if s.inspected.encoded[m]["k"] == nil {
					t.Errorf("n%d has collected the tombstone", m)
				}
			}
		})
		s.awaitHandoff()
		s.get(order[2], ones, "")
		s.awaitCollection("k")
		s.get(order[2], quorums, "")
	})
}

// restoreImage ends the process of a machine and replaces its disk by an image.
func (m *machine) restoreImage(old *vfs.Mem) {
	m.disk.Kill()
	m.lostData = true
	m.endAfterPowerLoss()
	m.disk = old
}

// TestOldDiskDoesNotRestoreDeletedKey replaces the disk of a replica by an old image. The image
// contains a value whose tombstone the other replicas have collected.
func TestOldDiskDoesNotRestoreDeletedKey(t *testing.T) {
	need.Long(t)
	runScene(t, checkKept, func(s *scene) {
		order := s.preferenceList("k")
		s.set(order[0], quorums, Acknowledged)
		s.runFor(5 * time.Second)
		m := s.machines[order[2]]
		image := m.disk.Clone()
		s.del(order[0], quorums)
		s.awaitCollection("k")
		m.restoreImage(image)
		m.start()
		s.awaitWhole("to be whole")
		s.runFor(2 * s.c.Period)
		for i := range s.machines {
			s.get(i, quorums, "")
		}
	})
}

// TestReaderIgnoresIsolatedOldDisk puts an old disk back into a replica that reaches no other
// replica. One machine reaches both sides and must not read the deleted value. It either knows the
// other replicas all the time, or connects to them after it has met the old disk.
func TestReaderIgnoresIsolatedOldDisk(t *testing.T) {
	need.Long(t)
	for _, first := range []string{"the others", "the old disk"} {
		t.Run(first, func(t *testing.T) {
			runScene(t, func(c *Config) { checkKept(c); useFiveNodes(c) }, func(s *scene) {
				order, strangers := s.preferenceList("k"), s.nonReplicas("k")
				reader, beyond := strangers[0], []int{order[0], order[1], strangers[1]}
				s.set(order[0], quorums, Acknowledged)
				s.runFor(5 * time.Second)
				old := s.machines[order[2]]
				image := old.disk.Clone()
				s.del(order[0], quorums)
				s.awaitCollection("k")
				old.restoreImage(image)
				s.separate(old.index, beyond...)
				if first == "the old disk" {
					s.separate(reader, beyond...)
					s.machines[reader].kill()
					s.machines[reader].start()
				}
				old.start()
				s.await(time.Minute, "the reader to reach the old disk", func() bool { return s.connected(reader, old.index) })
				for _, m := range order[:2] {
					s.net.Unblock(reader, m)
					s.net.Unblock(m, reader)
					s.await(time.Minute, "the reader to reach a replica", func() bool { return s.connected(reader, m) })
				}
				everywhere := op.Levels{R: op.All, W: op.All}
				for end := time.Now().Add(introduction); time.Now().Before(end) && !t.Failed(); s.runFor(10 * time.Millisecond) {
					if o := s.do(reader, everywhere, "get", "k"); o.Outcome == Acknowledged && o.Reply.Text != "" {
						t.Errorf("%v: it was deleted", o)
					}
				}
				s.get(reader, quorums, "")
				s.heal()
				s.runFor(2 * s.c.Period)
				for i := range s.machines {
					s.get(i, quorums, "")
				}
			})
		})
	}
}

// TestRestartsWithHighLatency restarts each machine in turn while every round trip takes a fifth of
// a second. The first strict write of a partition takes up to six of them.
func TestRestartsWithHighLatency(t *testing.T) {
	need.Long(t)
	runScene(t, func(c *Config) { checkKept(c); useFiveNodes(c); c.Timeout = 1200 * time.Millisecond }, func(s *scene) {
		for m := range s.machines {
			s.net.Slow(m, 50*time.Millisecond)
		}
		latest := s.set(0, quorums, Acknowledged)
		for m := range s.machines {
			s.whileDown(m, func() {})
		}
		for m := range s.machines {
			s.get(m, quorums, latest)
		}
	})
}

// separate blocks all messages between a machine and some others.
func (s *scene) separate(m int, from ...int) {
	for _, other := range from {
		s.net.Block(m, other)
		s.net.Block(other, m)
	}
}

// TestReplicaCatchesUpWithoutReads checks that a replica receives a write that it missed, even
// if no client reads the key.
func TestReplicaCatchesUpWithoutReads(t *testing.T) {
	runScene(t, checkKept, func(s *scene) {
		order := s.preferenceList("k")
		s.set(order[0], quorums, Acknowledged)
		var latest string
		s.whileDown(order[2], func() { latest = s.set(order[0], quorums, Acknowledged) })
		s.awaitHandoff()
		s.get(order[2], ones, latest)
	})
}

// TestReplicasConvergeAfterPartition writes, increments and deletes on both sides of a network
// partition. Without any later reads, all replicas must end with equal bytes.
func TestReplicasConvergeAfterPartition(t *testing.T) {
	runScene(t, func(c *Config) {
		c.Keys = []KeySpec{{Name: "k", R: majority, W: majority, Check: Kept}, {Name: "n", R: majority, W: majority, Check: Kept}}
	}, func(s *scene) {
		order := s.preferenceList("k")
		s.set(order[0], sloppily, Acknowledged)
		s.isolate(order[0])
		for range 5 {
			for _, m := range order[:2] {
				s.set(m, ones, Acknowledged)
			}
			if o := s.do(order[1], quorums, "incr", "n"); o.Outcome != Acknowledged {
				t.Errorf("%v", o)
			}
		}
		s.del(order[1], sloppily)
		s.set(order[2], ones, Acknowledged)
		s.heal()
		s.runFor(2 * s.c.Period)
		s.inspect()
		for _, key := range []string{"k", "n"} {
			for m := range s.machines {
				if held := s.inspected.encoded[m][key]; len(held) == 0 || !bytes.Equal(held, s.inspected.encoded[0][key]) {
					t.Errorf("n%d holds %x of %s, n0 %x", m, held, key, s.inspected.encoded[0][key])
				}
			}
		}
	})
}

// TestDeletedKeyStaysDeletedAfterPartition deletes a key on one side of a network partition while
// the other side holds the old value. The value must not return.
func TestDeletedKeyStaysDeletedAfterPartition(t *testing.T) {
	runScene(t, checkKept, func(s *scene) {
		order := s.preferenceList("k")
		s.set(order[0], quorums, Acknowledged)
		s.runFor(time.Second)
		s.isolate(order[2])
		s.del(order[0], quorums)
		s.heal()
		s.runFor(20 * time.Second)
		for m := range s.machines {
			s.get(m, quorums, "")
			s.get(m, ones, "")
		}
	})
}

// TestFullHintSpaceRejectsNoWrites checks that clients can write while the space for hints is full.
func TestFullHintSpaceRejectsNoWrites(t *testing.T) {
	runScene(t, func(c *Config) { checkKept(c); c.HintBytes = 1 }, func(s *scene) {
		order := s.preferenceList("k")
		s.whileDown(order[2], func() {
			for range 20 {
				s.set(order[0], sloppily, Acknowledged)
				s.set(order[1], sloppily, Acknowledged)
			}
		})
		if s.machines[order[0]].droppedHints() == 0 {
			t.Error("no hint was dropped, or none is counted")
		}
	})
}

// TestClonedDirectoryIssuesNoDotTwice copies the directory of a machine, and later starts the
// machine from the copy. The node must not issue any dot twice.
func TestClonedDirectoryIssuesNoDotTwice(t *testing.T) {
	runScene(t, useCounter, func(s *scene) {
		order := s.preferenceList("n")
		s.incr(order[0], "1")
		m := s.machines[order[0]]
		stopped := false
		m.stop(func() { stopped = true })
		s.await(time.Minute, "the machine to stop", func() bool { return stopped })
		clone := m.disk.Clone() // after an orderly stop, in the same boot
		m.start()
		s.awaitWhole("to be whole")
		s.incr(order[0], "2")
		s.incr(order[0], "3")
		m.kill()
		m.disk, m.lostData = clone, true
		m.start()
		s.awaitWhole("to be whole")
		s.awaitWhole("to be whole again") // the node has noticed the old copy meanwhile, and restarts
		s.incr(order[0], "4")
		s.incr(order[1], "5")
		s.incr(order[0], "6")
	})
}

// TestRestartWithClockSetBack starts a node while its clock is before the
// timestamps that it has issued. After the correction it must not issue any timestamp twice.
func TestRestartWithClockSetBack(t *testing.T) {
	runScene(t, useCounter, func(s *scene) {
		order := s.preferenceList("n")
		s.incr(order[0], "1")
		m := s.machines[order[0]]
		m.kill()
		m.setClock(-5 * time.Minute)
		m.start()
		s.runFor(30 * time.Second)
		s.incr(order[1], "2")
		m.setClock(0)
		s.awaitWhole("to be whole")
		s.incr(order[0], "3")
	})
}

// TestNodeStartsWithDamagedTables damages all tables of a replica, at the position with the
// greatest effect. This includes the node's own records. The node must start and be filled from the
// others.
func TestNodeStartsWithDamagedTables(t *testing.T) {
	runScene(t, checkKept, func(s *scene) {
		order := s.preferenceList("k")
		latest := s.set(order[0], quorums, Acknowledged)
		m := s.machines[order[0]]
		m.kill()
		m.start() // moves the records of the log to tables
		s.awaitWhole("to be whole")
		m.kill()
		names, err := m.disk.List(directory)
		damaged := 0
		for _, name := range names {
			name = filepath.Join(directory, name)
			if info, err := m.disk.Stat(name); err == nil && filepath.Ext(name) == ".sst" {
				damaged++
				if err := m.disk.Flip(name, info.Size-20, 3); err != nil {
					t.Error(err)
				}
			}
		}
		if err != nil || damaged == 0 {
			t.Fatalf("%d tables, %v", damaged, err)
		}
		m.lostData = true
		m.start()
		s.awaitWhole("to be whole")
		s.get(order[1], quorums, latest)
		s.runFor(2 * s.c.Period)
		s.get(order[0], ones, latest)
	})
}
