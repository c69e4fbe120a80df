package sim

import (
	"context"
	"errors"
	"slices"
	"time"

	"kvstore/cluster/member"
	"kvstore/cluster/ring"
)

// loseMajority kills a majority of the voters, and an operator recovers the cluster from the
// others. It waits for a moment at which all replicas are equal, and each partition keeps a
// replica. So no acknowledged write may be lost.
func (w *World) loseMajority(s Strike, until time.Time) {
	if w.ending || w.failed() || time.Now().After(until) {
		return
	}
	var dead []*machine
	if w.newest != nil && w.countDown() == 0 && w.whole() && len(w.newest.Transfers) == 0 && w.voters() == len(w.newest.Members) && w.mayLose(nil, true) {
		dead = w.drawMajority(s.Draw)
	}
	if dead == nil {
		w.loop.after(5*time.Second, func() { w.loseMajority(s, until) })
		return
	}
	w.note("fault: a majority is lost")
	generation, lost := w.newest.Generation, make(map[*machine]ring.NodeID)
	for _, m := range dead {
		m.kill()
		m.shouldRun = false
		lost[m] = m.nodeID
	}
	w.loop.after(3*time.Second, func() { w.recoverCluster(s, generation, lost) })
}

// drawMajority returns a majority of the voters. No partition may have all its replicas on them.
func (w *World) drawMajority(draw uint64) (dead []*machine) {
	voters := w.newest.Voters()
	many := (len(voters) + 1) / 2
	for first := range voters {
		dead = dead[:0]
		for i := range many {
			id := voters[(first+i+int(draw%uint64(len(voters))))%len(voters)]
			if m := w.machineOf(id); m != nil && m.process != nil {
				dead = append(dead, m)
			}
		}
		if len(dead) == many && w.keepsReplicas(dead) {
			return dead
		}
	}
	return nil
}

// keepsReplicas reports whether every partition keeps a replica without the given machines.
func (w *World) keepsReplicas(dead []*machine) bool {
	r := w.newest
	if !w.dynamicMembership() {
		r = w.machines[0].up().Ring()
	}
	for p := range ring.Partition(r.Q) {
		if !slices.ContainsFunc(r.Replicas(p), func(id ring.NodeID) bool { return !slices.Contains(dead, w.machineOf(id)) }) {
			return false
		}
	}
	return true
}

// recoverCluster retries until the cluster is recovered by force, and then lets the lost machines
// return. The recovery also excludes every node that the operator's node cannot reach, so recover
// waits until it reaches all remaining nodes.
func (w *World) recoverCluster(s Strike, generation uint64, lost map[*machine]ring.NodeID) {
	if w.ending || w.failed() {
		return
	}
	again := func() { w.loop.after(time.Second, func() { w.recoverCluster(s, generation, lost) }) }
	at := w.anyUp(s.Draw)
	if at == nil || w.newest.Generation > generation {
		return
	}
	for _, m := range w.machines {
		if w.newest.Member(m.nodeID) != nil && lost[m] == 0 && !w.connected(at.index, m.index) {
			again()
			return
		}
	}
	node := at.up()
	w.note("operator at %s: recover by force", at.name())
	w.background.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 2*operatorWaits)
		defer cancel()
		err := node.Members.Recover(ctx)
		w.loop.after(0, func() {
			w.checkRings() // see operate
			switch {
			case errors.Is(err, member.ErrMajority) && !w.ending:
				w.fail("ring", "%v", err)
			case err != nil:
				w.note("operator at %s: recover: %v", at.name(), err)
				again()
			default:
				w.returnLost(s, lost)
			}
		})
	})
}

// returnLost restarts the machines that the recovery excluded. The cluster must refuse them. Until it
// has, they are a second cluster with old data, of which the guide warns. So clients leave them alone.
func (w *World) returnLost(s Strike, lost map[*machine]ring.NodeID) {
	for _, m := range w.machines {
		if id := lost[m]; id != 0 && m.nodeID == id {
			if !w.isExcluded(m) {
				w.fail("ring", "the recovery excluded %s, but it is still a member: %+v", m.name(), w.newest.Member(id))
			}
			m.excluded = id
			w.loop.after(s.Length, m.start)
		}
	}
}
