package sim

import (
	"fmt"
	"slices"
	"time"

	"kvstore/cluster/ring"
)

// A machine that is out is not part of the cluster: it has not joined yet, has left, or was
// removed. Its disk is empty, and it may join as a new node.

// settledWithin is how long transfers may continue after the end of all faults.
const settledWithin = 10 * time.Minute

// dynamicMembership reports whether membership changes during the run.
func (w *World) dynamicMembership() bool { return w.c.Members > 0 }

// clusterSize counts the machines that are part of the cluster.
func (w *World) clusterSize() (n int) {
	for _, m := range w.machines {
		if !m.out {
			n++
		}
	}
	return n
}

// voters counts the members that have a vote.
func (w *World) voters() int { return len(w.newest.Voters()) }

// votes reports whether every voter can vote. A restarted node can vote once the ring contains its
// new incarnation.
func (w *World) votes() bool {
	return !slices.ContainsFunc(w.newest.Voters(), func(id ring.NodeID) bool {
		m := w.machineOf(id)
		return m == nil || m.up() == nil || m.up().Self().Incarnation != w.newest.Member(id).Incarnation
	})
}

// machineOf returns the machine of a node, or nil if it has left.
func (w *World) machineOf(id ring.NodeID) *machine {
	at := slices.IndexFunc(w.machines, func(m *machine) bool { return m.nodeID == id && id != 0 })
	if at < 0 {
		return nil
	}
	return w.machines[at]
}

// join starts a machine that was out, so that it joins.
func (m *machine) join() {
	m.w.note("%s joins", m.name())
	m.out = false
	m.start()
}

// leaveCluster ends a machine that is no longer part of the cluster, and empties its disk.
func (m *machine) leaveCluster() {
	m.w.note("%s is no longer part of the cluster", m.name())
	if m.process != nil {
		m.disk.Kill()
		m.terminate(time.Millisecond)
	}
	if m.lostData {
		m.removedAt = time.Now()
	}
	m.disk, m.previousDisk = newDisk(), image{}
	m.out, m.leaving, m.shouldRun, m.lostData, m.damagedFiles, m.nodeID = true, false, false, false, false, 0
	m.w.net.ForgetIncarnations(m.index)
}

// ringKnownWithin is how long a ring may be known to only one node.
const ringKnownWithin = 5 * time.Minute

// isExcluded reports whether the newest ring excludes the node of a machine.
func (w *World) isExcluded(m *machine) bool {
	_, gone := w.newest.GoneAs(m.nodeID)
	return gone || w.removed(m.nodeID)
}

// wasNeverMember reports whether a node was never a member. A joining node may have taken over a
// place that it has lost since.
func (w *World) wasNeverMember(id ring.NodeID) bool {
	if w.newest == nil {
		return false
	}
	_, gone := w.newest.GoneAs(id)
	return !gone && w.newest.Member(id) == nil
}

// removed reports whether an operator has declared a node dead.
func (w *World) removed(id ring.NodeID) bool {
	member := w.newest.Member(id)
	return member != nil && member.State == ring.Removed
}

// retire does what an operator does after a node reports that it is no longer a member. The other
// nodes may learn of that later, so leave retries until end. A node that has left in order must
// hold no data.
func (m *machine) retire(end time.Time, why error) {
	if !m.w.isExcluded(m) {
		if m.w.ended || m.w.failed() {
			return
		}
		if !time.Now().Before(end) {
			m.w.fail("fenced", "machine %s has to end: %v, but no ring excludes it", m.name(), why)
			return
		}
		m.w.loop.after(time.Second, func() { m.retire(end, why) })
		return
	}
	former, found := m.w.newest.GoneAs(m.nodeID)
	if found && !former.Removed {
		disk, err := m.contents()
		if err != nil {
			disk = new(contents)
			if !m.lostData && !m.mayFail() {
				m.w.fail("available", "%v", err)
			}
		}
		if m.joining && len(disk.hints) == 0 {
			clear(disk.objects) // copies of an aborted transfer, which never counted for a write alone
		}
		for name, b := range disk.objects {
			if o, err := decoded(b); err != nil || !m.lostData && !isDeleted(o, time.Now()) {
				m.w.fail("departed", "%s has left the ring and holds %s: %s", m.name(), name, describe(b))
			}
		}
	}
	m.leaveCluster()
}

// awaitQuiet ends the unfinished changes of operators. It waits until every node is an active
// member and no transfer is left.
func (w *World) awaitQuiet() bool {
	if !w.dynamicMembership() {
		return true
	}
	w.resume()
	end := time.Now().Add(settledWithin)
	for !w.failed() {
		why := w.unfinished()
		if why == "" {
			return true
		}
		if !time.Now().Before(end) {
			w.fail("quiescent", "%v after the end of all faults %s%s", settledWithin, why, w.describeTransfers())
		}
		w.runFor(time.Second)
	}
	return false
}

// unfinished describes why the ring is not at rest, or returns "".
func (w *World) unfinished() string {
	r := w.newest
	switch {
	case len(r.Transfers) > 0:
		t := r.Transfers[0]
		return fmt.Sprintf("%d transfers are unfinished, the first of partition %d from %s to %s, which is %v", len(r.Transfers), t.Partition, w.nameOf(t.From), w.nameOf(t.To), t.Step)
	case r.Paused:
		return "moves are paused"
	}
	if err := w.checkReplication(); err != nil {
		return err.Error()
	}
	for _, m := range r.Members {
		if m.State != ring.Active {
			return fmt.Sprintf("%s is %v", w.nameOf(m.ID), m.State)
		}
		if w.machineOf(m.ID) == nil {
			return fmt.Sprintf("member %v has no machine", m.ID)
		}
	}
	for _, m := range w.machines {
		if m.out {
			continue
		}
		if r.Member(m.nodeID) == nil {
			return m.name() + " is not a member"
		}
		if node := m.up(); node == nil || node.Ring().Hash() != r.Hash() {
			return m.name() + " does not have the newest ring"
		}
		// Its node will change the ring, and first completes any plan that a voter has accepted.
		if m.up().Self().Incarnation != r.Member(m.nodeID).Incarnation {
			return "the ring lacks the new incarnation of " + m.name()
		}
	}
	return ""
}

func (w *World) nameOf(id ring.NodeID) string {
	if m := w.machineOf(id); m != nil {
		return m.name()
	}
	if id == 0 {
		return "none"
	}
	return id.String()
}

// currentReplicas returns the machines that hold a key according to the newest ring.
func (w *World) currentReplicas(name string) (machines []int) {
	if w.newest == nil {
		return nil
	}
	for _, id := range w.newest.Replicas(w.newest.PartitionOf(tokenOf(name))) {
		if m := w.machineOf(id); m != nil {
			machines = append(machines, m.index)
		}
	}
	return machines
}

// isStableReplica reports whether a machine was a replica of a key at the latest inspection, and no
// replica of the key is being filled.
func (w *World) isStableReplica(name string, m int) bool {
	_, unfilled := w.newest.Unfilled(w.newest.PartitionOf(tokenOf(name)))
	return !unfilled && w.inspected.holds(name, m)
}

// describeTransfers describes the transfers that the nodes drive.
func (w *World) describeTransfers() (text string) {
	for _, m := range w.machines {
		if node := m.up(); node != nil {
			text += fmt.Sprintf("; %s, whose epoch is %d: %+v", m.name(), node.Ring().Epoch, node.Transfers.Progress())
		}
	}
	return text
}
