package sim

import (
	"strconv"
	"time"

	"kvstore/cluster/op"
)

// These are levels of clients in several data centres. Quorums of crossCentre and localQuorum
// intersect.
var (
	crossCentre = []op.Level{op.EachQuorum, op.EachQuorum, op.Quorum, op.All}
	localQuorum = []op.Level{op.LocalQuorum}
	localLevels = []op.Level{op.LocalQuorum, op.LocalOne}
)

// centreKeys returns the keys of runs in several data centres.
func centreKeys() []KeySpec {
	return append([]KeySpec{
		{Name: "q1", Commands: register3, R: crossCentre, W: crossCentre, Check: Linear},
		{Name: "q2", Commands: []string{"set", "set", "get"}, R: crossCentre, W: crossCentre, Check: Linear},
		{Name: "all", Commands: []string{"set", "get", "get"}, R: localLevels, W: allReplicas, Check: Fresh},
		{Name: "each", Commands: []string{"set", "get", "get"}, R: localQuorum, W: []op.Level{op.EachQuorum}, Check: Fresh},
		{Name: "l1", Commands: []string{"set", "get", "get"}, R: localQuorum, W: localQuorum, Check: FreshNearby},
		{Name: "l4", Commands: register3, R: localQuorum, W: localQuorum},
		{Name: "l2", Commands: []string{"incr", "incr", "get"}, R: localQuorum, W: localQuorum, Check: Counted},
		{Name: "l3", Commands: register3, R: localQuorum, W: localQuorum, Mode: Sloppily},
		{Name: "l5", Commands: []string{"incr", "incr", "incr", "del", "get"}, R: localQuorum, W: localQuorum},
		{Name: "n1", Commands: []string{"incr", "incr", "get"}, R: crossCentre, W: crossCentre, Check: Counted},
		{Name: "v1", Commands: []string{"vget", "vget", "vset", "vset", "vdel"}, R: localQuorum, W: localQuorum, Mode: Mixed},
		{Name: "x1", Commands: []string{"setpx", "get", "setpx", "get", "del"}, R: localLevels, W: localQuorum},
	}, elements("e", 6, Mixed)...)
}

// nearby returns the operations that were sent to one data centre.
func (r *Result) nearby(ops []*Op, c int) (near []*Op) {
	for _, o := range ops {
		if m, err := strconv.Atoi(o.Machine[1:]); err == nil && m%r.Config.Centres == c {
			near = append(near, o)
		}
	}
	return near
}

// strikeCentre separates a data centre from the others, or kills all its machines.
func (w *World) strikeCentre(s Strike) {
	if w.c.Centres == 0 {
		return
	}
	name, set := centre(int(s.Draw%uint64(w.c.Centres))), uint64(0)
	for _, m := range w.machines {
		if m.centre() == name {
			set |= 1 << uint(m.index)
		}
	}
	if s.Fault == IsolateCentre {
		w.split(set, s.Length)
		return
	}
	if w.countDown() > 0 {
		return
	}
	w.note("fault: %s is lost, for %v", name, s.Length)
	for _, m := range w.machines {
		if set>>uint(m.index)&1 != 0 && !m.out && m.process != nil {
			m.shouldRun = false
			m.kill()
			w.loop.after(s.Length+time.Duration(m.index)*time.Millisecond, m.start)
		}
	}
}
