package pipeline

import (
	"slices"
	"sync/atomic"
	"time"

	"kvstore/cluster/op"
	"kvstore/storage/vary"
)

// seriesReads runs reads of single keys side by side, as outside a series. Each is linearizable, and they are submitted
// in their order. So they have that order as far as each value was current while its read was submitted. That holds for
// most keys that are not being written; see op.Sight. The reads from the first other one on run again as a program,
// or once more side by side if that one has waited for the disk. In a step that one counts too, and the next step
// begins behind it.
type seriesReads struct {
	sights   []op.Sight // of the members of the attempt
	refs     atomic.Int32
	isSecond bool         // the present reads are such a second run
	charged  atomic.Int64 // the time since series.accounted that reads have as their run times
}

// readBackoff has the reads of a connection run as programs, or one by one, while they keep meeting writes.
// A client of popular keys would mostly lose a round trip or two first.
type readBackoff struct {
	length uint8 // in programs, after the next failure; it grows with each failure, and shrinks with each success
	left   uint8
}

const maxReadBackoff = 32

func (b *readBackoff) failed() {
	b.left, b.length = b.length, min(4*max(b.length, 1), maxReadBackoff)
}

func (b *readBackoff) succeeded() { b.length /= 2 }

// takes reports whether the next reads have to do so.
func (b *readBackoff) takes() bool {
	if b.left == 0 {
		return false
	}
	b.left--
	return true
}

// triesSideBySide reports whether reads that could run side by side do.
func (g *series) triesSideBySide() bool {
	return !g.pipeline.readBackoff.takes() && !vary.SideBySide.IsSkipped()
}

// areReads reports whether all of some members are reads of single keys.
func areReads(members []member) bool {
	return !slices.ContainsFunc(members, func(m member) bool { return !m.isPlainRead() })
}

// readsSideBySide reports whether the members of the attempt run so. Outside a step, this node must have all keys.
func (g *series) readsSideBySide() bool {
	if are := areReads(g.attempted()) && !g.pipeline.shared.Requests.LeadsLog(g.pipeline.client.DB); !are || g.isStepwise {
		return are
	}
	r := g.pipeline.shared.Env.Topology.Ring()
	return r != nil && len(r.Members) <= r.N && g.triesSideBySide()
}

// readsOwner is the op.Completer of the reads.
type readsOwner series

func (o *readsOwner) Complete(r *op.Request) {
	g := (*series)(o)
	if r != nil && (r.Op.Elements || r.Examined > op.QuickBytes) { // it may have run long, since the last such one
		now := time.Since(g.accounted)
		r.Sight.Took = now - time.Duration(g.reads.charged.Swap(int64(now)))
	}
	if g.reads.refs.Add(-1) == 0 {
		g.pipeline.Post(g)
	}
}

func (g *series) runReads(isSecond bool) {
	reads := &g.reads
	g.stage, reads.isSecond = runsReads, isSecond
	reads.sights = append(reads.sights[:0], make([]op.Sight, g.span)...)
	reads.charged.Store(0)
	reads.refs.Store(int32(g.span) + 1)
	for i, m := range g.attempted() {
		m.call.Sight = &reads.sights[i]
		g.submit(g.next+i, (*readsOwner)(g))
	}
	(*readsOwner)(g).Complete(nil)
}

// orderedReads returns how many of the first reads have their order. One that has failed needs none. The last that
// counts began after the others, and the next attempt begins after its end.
func (g *series) orderedReads() int {
	n := slices.IndexFunc(g.attempted()[:g.span-1], func(m member) bool { return m.call.Err == nil && !m.call.Sight.WasCurrent })
	switch {
	case n < 0:
		return g.span
	case g.isStepwise:
		return n + 1
	}
	return n
}

// takeReads answers the reads that have their order.
func (g *series) takeReads() {
	sure := g.orderedReads()
	for i, m := range g.attempted() {
		c := m.call
		if i < sure {
			if c.Sight.Took >= op.LongRun {
				g.times.add(i, c.Sight.Took)
			}
		} else if c.More != nil {
			c.More.Close()
			c.More = nil
		}
		c.Done, c.Sight = c, nil
	}
	if sure == g.span || g.pipeline.isClosed {
		g.pipeline.readBackoff.succeeded()
		g.continueAfter(sure)
		return
	}
	if g.isStepwise {
		g.pipeline.readBackoff.failed()
		g.replanFrom(g.next + sure)
		g.continueAfter(sure)
		return
	}
	if g.span -= sure; sure > 0 {
		last := g.answer(sure)
		defer g.pipeline.replyReady(last)
	}
	if g.reads.sights[sure].WasCold && !g.reads.isSecond {
		g.runReads(true)
	} else {
		g.pipeline.readBackoff.failed()
		g.runProgram()
	}
}
