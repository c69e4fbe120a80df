package sim

import (
	"context"
	"fmt"
	"time"

	"kvstore/cluster/ring"
)

// operatorWaits is how long an operator waits for a change of the ring.
const operatorWaits = 10 * time.Second

// ringChange is a change of the ring.
type ringChange func(*ring.Ring) (*ring.Ring, error)

// replan returns a change that replans the ring.
func replan(changes ...ring.Change) ringChange {
	return func(r *ring.Ring) (*ring.Ring, error) {
		next, _, err := ring.Replan(r, changes...)
		return next, err
	}
}

// operate requests a change of the ring at the node of a machine, and passes the result to done. If
// the node ends meanwhile, done gets an error although the outcome is unknown.
func (w *World) operate(m *machine, what string, f ringChange, done func(error)) {
	node := m.up()
	w.note("operator at %s: %s", m.name(), what)
	w.background.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), operatorWaits)
		defer cancel()
		_, err := node.Members.Change(ctx, f)
		w.loop.after(0, func() {
			w.checkRings() // No event may have seen the new ring yet: its node may be the only voter.
			if err != nil {
				w.note("operator at %s: %s: %v", m.name(), what, err)
			}
			if done != nil {
				done(err)
			}
		})
	})
}

// anyUp draws a machine that takes requests, except for the given machines.
func (w *World) anyUp(draw uint64, but ...*machine) *machine {
	first := int(draw % uint64(len(w.machines)))
next:
	for i := range w.machines {
		m := w.machines[(first+i)%len(w.machines)]
		for _, other := range but {
			if m == other {
				continue next
			}
		}
		if m.up() != nil && !m.out {
			return m
		}
	}
	return nil
}

// anyOut returns a machine that is not part of the cluster.
func (w *World) anyOut() *machine {
	for _, m := range w.machines {
		if m.out {
			return m
		}
	}
	return nil
}

// strikeMembership starts a fault that changes the membership of the ring.
func (w *World) strikeMembership(s Strike, m *machine) {
	at := w.anyUp(s.Draw, m)
	if at == nil || w.newest == nil {
		return
	}
	switch s.Fault {
	case Join:
		if spare := w.anyOut(); spare != nil {
			spare.join()
		}
	case Decommission, ChangeWeight:
		if !m.out && m.nodeID != 0 {
			w.operate(at, w.describeChange(s, m), w.drawnChange(s, m), nil)
		}
	case Remove:
		w.remove(s, m)
	case TakeOver:
		w.takeOver(s, m)
	case Abort:
		w.operate(at, "abort", ring.Abort, nil)
	case ChangeReplication:
		w.replicate(s, at)
	case CommitJoins:
		w.operate(at, "commit", replan(ring.Commit{}), nil)
	case PauseTransfers:
		w.operate(at, "pause", func(r *ring.Ring) (*ring.Ring, error) { return ring.Pause(r, true) }, nil)
		w.loop.after(s.Length+5*time.Second, w.resumeMoves)
	case ConcurrentPlans:
		w.planConcurrently(s, m, at)
	case KillPlanner:
		if !m.out && m.nodeID != 0 {
			w.killPlanner(s, m, at)
		}
	case KillDuringTransfer:
		w.stepTraps = append(w.stepTraps, &stepTrap{
			step: ring.Step(s.Draw % 3), target: s.Draw/3%2 == 0, until: time.Now().Add(time.Minute),
			strike: func(m *machine) { w.takeDown(Strike{Fault: Kill, Length: s.Length, Draw: s.Draw}, m) },
		})
		w.checkStepTraps()
	}
}

// drawnChange returns a change that affects a machine.
func (w *World) drawnChange(s Strike, m *machine) ringChange {
	if s.Fault == Decommission {
		return replan(ring.Decommission{ID: m.nodeID}, w.useStandbys())
	}
	if order, ok := w.reorders(s); ok {
		return w.preferring(order)
	}
	return replan(ring.Weight{ID: m.nodeID, W: float64(1+s.Draw>>8%8) / 4})
}

func (w *World) describeChange(s Strike, m *machine) string {
	if s.Fault == Decommission {
		return "decommission " + m.name()
	}
	if order, ok := w.reorders(s); ok {
		return fmt.Sprint("prefer ", order)
	}
	return fmt.Sprintf("weight of %s %v", m.name(), float64(1+s.Draw>>8%8)/4)
}

// planConcurrently plans two changes at the same time.
func (w *World) planConcurrently(s Strike, m, at *machine) {
	other := w.anyUp(s.Draw>>16, m, at)
	if other == nil || m.out || m.nodeID == 0 || at.nodeID == 0 {
		return
	}
	one, two := s, s
	one.Fault, two.Fault = Decommission, ChangeWeight
	if s.Draw>>20%2 == 0 {
		one.Fault = ChangeWeight
	}
	if s.Draw>>21%2 == 0 {
		two.Fault = Decommission
	}
	w.operate(at, w.describeChange(one, m), w.drawnChange(one, m), nil)
	w.operate(other, w.describeChange(two, at), w.drawnChange(two, at), nil)
}

// killPlanner kills the planning node at one of its next disk operations.
func (w *World) killPlanner(s Strike, m, at *machine) {
	if w.countDown() >= w.c.MaxDown {
		return
	}
	w.takeDown(Strike{Fault: KillMidWrite, Length: s.Length, Draw: s.Draw % 12}, at)
	kind := s
	kind.Fault = []Fault{Decommission, ChangeWeight}[s.Draw>>8%2]
	w.operate(at, w.describeChange(kind, m), w.drawnChange(kind, m), nil)
}

// remove kills a machine for good and has it declared dead.
func (w *World) remove(s Strike, m *machine) {
	if m.out || m.process == nil || w.countDown() >= w.c.MaxDown || w.voters() <= w.newest.N || !w.mayLose(m, true) || w.newest.Member(m.nodeID) == nil {
		return
	}
	w.note("fault: %s is killed for good", m.name())
	m.kill()
	m.shouldRun, m.lostData = false, true
	w.loop.after(s.Length, func() { w.declareDead(m, m.nodeID, s.Draw) })
}

// declareDead retries until the ring records that the node is dead. If the ring rejects the
// removal, the machine returns.
func (w *World) declareDead(m *machine, id ring.NodeID, draw uint64) {
	if w.ending || m.nodeID != id || m.shouldRun {
		return
	}
	again := func() { w.loop.after(2*time.Second, func() { w.declareDead(m, id, draw+1) }) }
	at := w.anyUp(draw, m)
	if at == nil {
		again()
		return
	}
	refused, standbys := false, w.useStandbys()
	w.operate(at, "remove "+m.name(), func(r *ring.Ring) (*ring.Ring, error) {
		next, err := replan(ring.Remove{ID: id}, standbys)(r)
		refused = err != nil && r.Member(id) != nil && r.Member(id).State != ring.Removed
		return next, err
	}, func(error) {
		_, gone := w.newest.GoneAs(id)
		switch {
		case w.ending || m.nodeID != id || m.shouldRun:
		case gone || w.removed(id):
			m.leaveCluster()
		case refused:
			m.start()
		default:
			again()
		}
	})
}

// takeOver makes a new machine take over the partitions of another.
func (w *World) takeOver(s Strike, m *machine) {
	heir := w.anyOut()
	if heir == nil || m.out || m.nodeID == 0 {
		return
	}
	heir.join()
	old, end := m.nodeID, time.Now().Add(time.Minute)
	var look func()
	look = func() {
		at := w.anyUp(s.Draw, m)
		switch {
		case w.ending || time.Now().After(end):
		case heir.nodeID == 0 || w.newest.Member(heir.nodeID) == nil || at == nil:
			w.loop.after(time.Second, look)
		default:
			w.operate(at, fmt.Sprintf("replace %s by %s", m.name(), heir.name()), replan(ring.Replace{Old: old, New: heir.nodeID}), nil)
		}
	}
	look()
}

// resumeMoves ends a pause of transfers, and retries until it succeeds.
func (w *World) resumeMoves() {
	if w.newest == nil || !w.newest.Paused || w.ending {
		return
	}
	at := w.anyUp(w.rand.Uint64())
	if at == nil {
		w.loop.after(time.Second, w.resumeMoves)
		return
	}
	w.operate(at, "resume", unpaused, func(error) { w.loop.after(time.Second, w.resumeMoves) })
}

func unpaused(r *ring.Ring) (*ring.Ring, error) { return ring.Pause(r, false) }

// resume ends pauses and commits changes until every node is an active member.
func (w *World) resume() {
	if w.ended || w.failed() {
		return
	}
	if at := w.anyUp(0); at != nil && w.newest.Paused {
		w.operate(at, "resume", unpaused, nil)
	} else if at != nil && w.checkReplication() != nil {
		w.operate(at, "commit", replan(ring.Commit{}), nil)
	} else if at != nil {
		for i := range w.newest.Members {
			if w.newest.Members[i].State == ring.Joining {
				w.operate(at, "commit", replan(ring.Commit{}), nil)
				break
			}
		}
	}
	w.loop.after(5*time.Second, func() {
		if !w.ended && w.unfinished() != "" {
			w.resume()
		}
	})
}
