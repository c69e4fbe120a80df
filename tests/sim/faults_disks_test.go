package sim

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"kvstore/cluster/member"
	"kvstore/tests/need"
)

// TestReplacedDiskIsFenced gives a machine an empty disk. Its new node must take over the old place
// and be filled. When the old disk returns, its node must be refused. It notices that at once, or
// only after it was separated from the others for a while.
func TestReplacedDiskIsFenced(t *testing.T) {
	need.Long(t)
	for _, apart := range []bool{false, true} {
		t.Run(fmt.Sprint("apart ", apart), func(t *testing.T) {
			runScene(t, nil, func(s *scene) {
				m := s.machines[1]
				s.set(0, quorums, Acknowledged)
				s.runFor(time.Second)
				s.replace(Strike{Machine: 1, Length: time.Second}, m)
				before := m.process
				s.await(5*time.Minute, "a new node to take over the place", func() bool { return m.process != before && s.whole() })
				if m.process.number != 3 || m.up().Self().ID != m.nodeID {
					t.Errorf("node %v has process %d, want ID %v", m.up().Self().ID, m.process.number, m.nodeID)
				}
				s.await(5*time.Minute, "the new node to be filled", func() bool { return s.inspect() && s.replicasEqual() })
				newest := s.set(0, quorums, Acknowledged)
				s.runFor(time.Second)
				if apart {
					s.net.Block(1, 0)
					s.net.Block(1, 2)
				}
				s.returnDisk(m)
				s.await(time.Minute, "the old disk to be open", func() bool { return m.process != nil && m.process.number == 4 && m.up() != nil })
				old := m.process
				if apart {
					s.runFor(time.Minute)
					s.set(1, quorums, Refused)
					s.net.Unblock(1, 0)
					s.net.Unblock(1, 2)
				}
				s.await(time.Minute, "the old disk to be refused", func() bool { return old.refusal != nil && s.whole() })
				if !errors.Is(old.refusal, member.ErrPlaceTaken) {
					t.Errorf("refused with %v", old.refusal)
				}
				s.runFor(introduction)
				s.get(1, quorums, newest)
			})
		})
	}
}

// TestDamagedFilesAreRepaired flips bits in logs and manifests. The node must start by itself, and
// the other nodes restore the lost records.
func TestDamagedFilesAreRepaired(t *testing.T) {
	need.Long(t)
	for _, fault := range []Fault{RotLog, RotManifest} {
		for draw := range uint64(12) {
			t.Run(fmt.Sprint(fault, " ", draw), func(t *testing.T) {
				runScene(t, nil, func(s *scene) {
					var last string
					for range 5 {
						last = s.set(0, quorums, Acknowledged)
					}
					s.runFor(time.Second)
					// The factor spreads the flipped bits over the whole file.
					s.flipUnreadBit(Strike{Fault: fault, Machine: 1, Length: time.Second, Draw: draw * 0x9e3779b97f4a7c15}, s.machines[1])
					s.runFor(2 * time.Second)
					s.await(time.Minute, "the machine to return", s.whole)
					s.runFor(introduction)
					s.get(1, quorums, last)
					if s.machines[1].starts < 2 {
						t.Error("nothing happened")
					}
				})
			})
		}
	}
}

// TestImageOfDamagedDiskNeedsRepair checks that the image of a damaged disk needs a repair too,
// although the disk itself was repaired since.
func TestImageOfDamagedDiskNeedsRepair(t *testing.T) {
	need.Long(t)
	runScene(t, nil, func(s *scene) {
		m := s.machines[1]
		last := s.set(0, quorums, Acknowledged)
		s.runFor(time.Second)
		// This bit is in the summary at the beginning of the manifest.
		s.flipUnreadBit(Strike{Fault: RotManifest, Machine: 1, Length: 5 * time.Second, Draw: 100<<8 | 1}, m)
		s.restore(Strike{Machine: 1, Length: 2 * time.Minute}, m)
		s.await(time.Minute, "the disk to be repaired", s.whole)
		if s.runFor(time.Minute); !s.inspect() || !s.replicasEqual() {
			t.Errorf("the lost records are not repaired: %s", s.difference)
		}
		lives := m.starts
		s.runFor(2 * time.Minute)
		s.await(time.Minute, "the image to be repaired", s.whole)
		s.runFor(introduction)
		s.get(1, quorums, last)
		if m.starts != lives+1 {
			t.Errorf("%d starts, want one", m.starts-lives)
		}
	})
}

// TestNodeWaitsForHolderOfItsPlace checks a node whose place is held by a member, until that member
// has noticed the death of the previous incarnation. The node waits as long as the member holds the
// place, and does not count the time in which the member is down.
func TestNodeWaitsForHolderOfItsPlace(t *testing.T) {
	runScene(t, nil, func(s *scene) {
		m := s.machines[2]
		s.set(0, quorums, Acknowledged)
		before := m.diskImage()
		m.disk.Kill()
		m.endAfterPowerLoss()
		m.lostData = true
		m.insertDisk(before)
		m.start()
		s.await(time.Minute, "the node to be rejected", func() bool { return s.net.rejections[[2]int{2, 1}] > 0 })
		s.machines[1].kill()
		s.split(1<<2, time.Hour) // otherwise the other member would admit it
		s.runFor(heldFor)
		s.machines[1].start()
		s.net.Unblock(1, 2)
		s.net.Unblock(2, 1)
		s.runFor(introduction)
		s.heal()
	})
}

// heldFor is how long a node waits for its place; see package cluster.
const heldFor = 20 * time.Second
