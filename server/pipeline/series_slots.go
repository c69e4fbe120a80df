package pipeline

import (
	"cmp"
	"slices"

	"kvstore/cluster/ring"
	"kvstore/storage/vary"
)

// A client of Redis Cluster divides a pipeline among the masters, so it can rely only on the order within a slot. The
// master of a shard therefore divides a series by slots, and starts all of them together. A slot with one plain command
// runs as it would outside a series. Any other slot becomes a series of its own, on one partition. So nothing needs two
// phases, and an INCR keeps its EXPIRE. The next command of the connection waits for all slots.

// slotted is the index of a member, with the hash slot of its keys.
type slotted struct {
	slot  ring.Slot
	index int
}

// sortBySlot fills bySlot, and reports whether the series is to be divided. A member that may use any other slot than
// that of its first key has to keep its place among all others.
func (g *series) sortBySlot() (isDivided bool) {
	p := g.pipeline
	keepsOnlySlots := g.ordered && p.shared.Env.IsShard(p.client)
	if !keepsOnlySlots || !p.shared.allowsSteps(p.shared.Env.Topology.Ring()) || vary.Steps.IsSkipped() {
		return false
	}
	g.bySlot = g.bySlot[:0]
	for i := range g.members {
		_, key := g.keyOf(i)
		if key == nil || !g.keepsToOneSlot(i) {
			return false
		}
		g.bySlot = append(g.bySlot, slotted{ring.SlotOf(key), i})
	}
	slices.SortFunc(g.bySlot, func(a, b slotted) int { return cmp.Or(cmp.Compare(a.slot, b.slot), cmp.Compare(a.index, b.index)) })
	return g.bySlot[0].slot != g.bySlot[len(g.bySlot)-1].slot
}

func (g *series) keepsToOneSlot(index int) bool {
	m := &g.members[index]
	return m.txn == nil || !m.hasSlots && m.txn.keepsToItsKeys(g.argsOf(index))
}

// startSlots starts the members by their slots, and ends the series.
func (g *series) startSlots() {
	p, writingSlots := g.pipeline, 0
	p.alone.awaitIdle(p.Queue.Pending)
	for rest := g.bySlot; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].slot == rest[0].slot {
			n++
		}
		if slices.ContainsFunc(rest[:n], func(at slotted) bool { return g.members[at.index].mayWrite() }) {
			writingSlots++
		}
		if first := rest[0].index; n == 1 && g.members[first].call != nil {
			g.startCall(first)
		} else {
			g.seriesOf(rest[:n]).start()
		}
		rest = rest[n:]
	}
	if g.isShort && writingSlots > 1 { // one write may be stored while another is withdrawn
		p.session.SeriesWrote(true)
	}
	g.free()
}

// startCall makes the member at an index a parked call like any other.
func (g *series) startCall(index int) {
	c, args := g.members[index].call, g.argsOf(index)
	g.pipeline.slowLog.keep(&c.slowInfo, args[c.cmd.KeyIndex(args)], args, g.calls.SizeOf(index))
	c.refs.Store(1)
	g.submit(index, c)
}

// seriesOf returns a new series of some members.
func (g *series) seriesOf(members []slotted) *series {
	part := g.pipeline.newSeries(g.ordered, g.levels)
	part.isShort = g.isShort // the session may have reached the next packet
	for _, at := range members {
		part.add(g.members[at.index], g.argsOf(at.index))
	}
	return part
}
