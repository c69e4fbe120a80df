package transfer

import (
	"time"

	"kvstore/cluster/ring"
)

// kind is the effect of a transfer on a partition's list.
type kind uint8

const (
	replaceLiving kind = iota // To replaces From
	addReplica                // To is added
	removeReplica             // From is removed
	replaceDead               // To replaces From, which was declared dead
)

func kindOf(r *ring.Ring, t ring.Transfer) kind {
	switch {
	case t.To == 0:
		return removeReplica
	case t.From == 0:
		return addReplica
	}
	if isDead(r, t.From) {
		return replaceDead
	}
	return replaceLiving
}

// isDead reports whether a node was declared dead, so that it gets no more requests.
func isDead(r *ring.Ring, id ring.NodeID) bool {
	m := r.Member(id)
	return m == nil || m.State == ring.Removed
}

// view contains everything that a decision depends on.
type view struct {
	ring *ring.Ring
	self ring.NodeID
	// unreachable returns for how long a node has been unreachable, or 0 if it is reachable.
	unreachable        func(ring.NodeID) time.Duration
	patience           time.Duration
	window             int  // limit for this node's transfers beyond Waiting
	awaitsIntroduction bool // see Options.AwaitsIntroduction
	// ready reports whether this node has finished the work of a transfer's step.
	ready func(task) bool
	// nothingForeign reports whether this node has no data that the ring does not give it.
	nothingForeign func() bool
}

// task is a transfer at a step, with its kind. The kind changes when From is declared dead.
type task struct {
	ring.Transfer
	kind kind
}

// decision is the list of actions that are due.
type decision struct {
	steps   ring.Steps // next steps of this node's own transfers
	retreat []ring.Partition
	retire  []ring.NodeID
	work    []task // transfers that this node must work on
}

// decide returns the actions of a node for the present ring.
func decide(s *view) (d decision) {
	actsForDead := s.actsForDead()
	underWay := 0
	for i, t := range s.ring.Transfers {
		first := i == 0 || s.ring.Transfers[i-1].Partition != t.Partition
		switch driver := t.Driver(); {
		case t.Step == ring.Waiting || !first:
		case driver == s.self:
			underWay++
			d.addOwn(s, t)
		case actsForDead && t.Step == ring.Copying && kindOf(s.ring, t) != replaceDead && s.unreachable(driver) >= s.patience:
			d.retreat = append(d.retreat, t.Partition)
		}
	}
	// A batch is worth a change of the ring when there is room for half a window.
	if room := s.window - underWay; 2*room >= s.window && !s.ring.Paused && !s.awaitsIntroduction {
		for _, t := range s.ring.Queue(s.self) {
			if room > 0 && s.possible(t) {
				d.steps.Begin = append(d.steps.Begin, t.Partition)
				room--
			}
		}
	}
	d.retire = s.retirees(actsForDead)
	return d
}

// addOwn decides on a transfer that this node drives and that has begun.
func (d *decision) addOwn(s *view, t ring.Transfer) {
	what := task{t, kindOf(s.ring, t)}
	switch {
	case !s.ready(what):
		if !s.ring.Paused || t.Step == ring.Switched {
			d.work = append(d.work, what)
		}
	case what.kind == replaceLiving && t.Step == ring.Copying:
		d.steps.Switch = append(d.steps.Switch, t.Partition)
	default:
		d.steps.Finish = append(d.steps.Finish, t.Partition)
	}
}

// possible reports whether the nodes that a transfer needs are reachable. A transfer that begins
// and cannot proceed costs its partition an acknowledgement.
func (s *view) possible(t ring.Transfer) bool {
	switch kindOf(s.ring, t) {
	case replaceLiving:
		return s.unreachable(t.From) == 0
	case removeReplica, addReplica:
		for _, id := range s.ring.Replicas(t.Partition) {
			if id != s.self && s.unreachable(id) > 0 && !isDead(s.ring, id) {
				return false
			}
		}
	case replaceDead:
		// Any replicas suffice, and the transfer is urgent.
	}
	return true
}

// actsForDead reports whether this node acts for nodes that are gone. That is the task of the first
// reachable voter. Two nodes that both act do no harm.
func (s *view) actsForDead() bool {
	for _, id := range s.ring.Voters() {
		if id == s.self {
			return true
		}
		if s.unreachable(id) == 0 && !isDead(s.ring, id) {
			return false
		}
	}
	return false
}

// retirees returns the members to retire: this node, if it is Leaving and has no data left, and
// removed members that hold nothing any more.
func (s *view) retirees(actsForDead bool) (ids []ring.NodeID) {
	for i := range s.ring.Members {
		m := &s.ring.Members[i]
		leaves := m.State == ring.Leaving && m.ID == s.self || m.State == ring.Removed && actsForDead
		if leaves && !named(s.ring, m.ID) && (m.ID != s.self || s.nothingForeign()) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// named reports whether the table or a transfer contains a node.
func named(r *ring.Ring, id ring.NodeID) bool {
	for _, t := range r.Transfers {
		if t.From == id || t.To == id {
			return true
		}
	}
	for p := range r.Q {
		if r.Holds(ring.Partition(p), id) {
			return true
		}
	}
	return false
}

// Concerns reports whether a ring gives a partition to a node, as a replica or as the partner of
// one.
func Concerns(r *ring.Ring, p ring.Partition, id ring.NodeID) bool {
	if r.Holds(p, id) {
		return true
	}
	_, partner, ok := r.Partner(p)
	return ok && partner == id
}
