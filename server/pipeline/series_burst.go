package pipeline

import (
	"slices"
	"unsafe"

	"kvstore/server/command"
	"kvstore/storage/prefetch"
)

// At the leader of a replicated log, a series of plain commands needs no program. Its members run at once as a burst, and
// their entries take their indexes. Their order is fixed then, so the series no longer runs alone. Later commands go on while
// it waits for the commit, and share its flush.
//
// A member that would have to wait ends the burst. It and the members behind it become a series of their own.

// mayFollowBursts reports whether a command may start although the commands of bursts are pending. Any other one could
// tell of their effects before the commit.
func (p *Pipeline) mayFollowBursts(cmd *command.Command) bool {
	staysInLog := cmd.Op != nil && p.KeepsOrder() && p.shared.Requests.IsLogged(p.client.DB)
	return p.Queue.Pending == p.Queue.inBursts && (staysInLog || cmd.Has(command.Aloof))
}

// MayBurst reports whether a series gathers whose start may let the next command go on at once.
func (p *Pipeline) MayBurst() bool { return p.series != nil && p.series.isLogged }

// runBurst runs the next members as a burst, and reports whether any has run.
func (g *series) runBurst() bool {
	p, rest := g.pipeline, g.members[g.next:]
	if wasHeldUp := g.isHeldUp; wasHeldUp || slices.ContainsFunc(rest, func(m member) bool { return m.call == nil }) {
		g.isHeldUp = false
		return false
	}
	g.args = g.args[:0]
	for i, m := range rest {
		c, from := m.call, len(g.args)
		g.args = g.calls.AppendCall(g.args, g.next+i)
		c.Args = slices.Clip(g.args[from:])
		c.Key, g.requests = c.Args[c.cmd.KeyIndex(c.Args)], append(g.requests, &c.Request)
	}
	replies := p.shared.pools.buffer()
	n := p.shared.Requests.RunBurst(g.requests, &replies.b, g)
	clear(g.requests)
	if g.requests = g.requests[:0]; n == 0 {
		p.shared.pools.freeBuffer(replies)
		return false
	}
	for _, m := range rest[:n] {
		m.call.isOutShared = true
	}
	bytes := len(replies.b)
	rest[n-1].call.sharedOut = replies
	g.stage, g.span, g.burstBytes = runsBurst, n, bytes
	p.Queue.countBurst(n, bytes)
	if p.alone.endExclusive(); n < len(rest) {
		g.startRest()
	}
	return true
}

// startRest moves the members behind a burst to a new series.
func (g *series) startRest() {
	p, end := g.pipeline, g.next+g.span
	rest := p.newSeries(g.ordered, g.levels)
	rest.isShort, rest.isHeldUp = g.isShort, true
	for i := end; i < len(g.members); i++ {
		rest.add(g.members[i], g.argsOf(i))
	}
	if g.members = slices.Delete(g.members, end, len(g.members)); g.isShort && !g.onlyReads() {
		p.session.SeriesWrote(true) // the burst cannot be withdrawn
	}
	rest.start()
}

// prefetchAnswered announces the answers to the members of a burst. Their memory has left the cache during the commit.
func (g *series) prefetchAnswered() {
	members := g.attempted()
	for _, m := range members {
		prefetch.Value(m.call)
		prefetch.Value(g.pipeline.Queue.at(m.entry))
	}
	for _, m := range members {
		prefetch.Line(unsafe.Pointer(g.pipeline.Queue.at(m.entry).pass.Count))
	}
}

// takeBurst answers the members of a burst.
func (g *series) takeBurst() {
	g.prefetchAnswered()
	g.pipeline.Queue.countBurst(-g.span, -g.burstBytes)
	g.pipeline.noteOutcome(g.members[g.next].call.Err)
	g.continueAfter(g.span)
}
