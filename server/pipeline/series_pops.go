package pipeline

import (
	"kvstore/cluster/op"
	"kvstore/server/command"
)

// On a replicated log a blocking pop or move joins a series, because it may find its element at once. If it has to wait,
// the program stops there; see command.Command.Pops. The members before it run again without it. Then the series gives the pop and
// all later members back to the session, which starts them anew, and passes that pop to package blocking.
//
// So the session keeps its input from the first pop on until the series ends. And a command joins behind a pop only if
// it leaves no trace before its program runs.

// pops is what a pipeline knows of the pops in its series. A place in the input is the number of bytes behind it.
type pops struct {
	from, to int    // the places of the input that the session keeps; from is 0 without a pop
	ran      int    // the bytes of that input whose commands are complete, once the series has ended
	endEntry uint64 // the entry behind the series
	blocks   uint64 // the number of the command that was given back last
}

// popMark is how far the connection was before a pop.
type popMark struct {
	place   int
	started uint64
}

// fitsPop is fitsOrder for a blocking command.
func (p *Pipeline) fitsPop(cmd *command.Command, args [][]byte) bool {
	if !cmd.Pops() || !p.shared.Requests.HasOneLog(p.client.DB) || p.pops.blocks == p.Started()+1 {
		return false
	}
	// Otherwise the start of a command may use up a state of the connection, or show in MONITOR or ACL LOG.
	mayStartTwice := p.client.Reply == command.ReplyOn && !p.router.redirects() && !p.isObserved() && p.client.MayDoAll()
	return mayStartTwice && !p.shared.Env.MeetsWaiters(cmd, p.client.DB, args)
}

// mayFollowPop reports whether a command would be a member of a series, and could start again.
func mayFollowPop(cmd *command.Command) bool {
	return !cmd.Has(command.Inert) && !cmd.Has(command.Aloof) && !cmd.Has(command.Unqueued)
}

// JoinPop adds a blocking command to a series. It returns false if the command has to run by itself.
func (p *Pipeline) JoinPop(cmd *command.Command, args [][]byte, levels op.Levels) bool {
	if p.series == nil {
		if !p.fitsPop(cmd, args) || !p.beginsOrderedSeries(cmd, args, levels) {
			return false
		}
		p.openSeries(true, levels)
	}
	g, mark := p.series, popMark{p.current.Size + p.current.Rest, p.Started()}
	index := len(g.members)
	if p.runTransaction(cmd, args, levels); index < len(g.members) {
		g.members[index].txn.mark, p.pops.from = mark, max(p.pops.from, mark.place)
	}
	return true
}

// HasPop reports whether the series has a pop.
func (p *Pipeline) HasPop() bool { return p.pops.from > 0 }

// KeepInput comes before StartSeries if HasPop. rest is the bytes of input behind the series. KeepInput returns how many
// bytes before those the session has to keep.
func (p *Pipeline) KeepInput(rest int) int {
	p.pops.to, p.pops.endEntry = rest, p.Queue.Tail
	return p.pops.from - rest
}

// TakeRunInput returns how many bytes of the kept input the session has to skip.
func (p *Pipeline) TakeRunInput() (ran int) {
	ran, p.pops.ran = p.pops.ran, 0
	return ran
}

// endAt ends a series whose commands are complete up to a place.
func (s *pops) endAt(place int) { s.ran, s.from, s.to = s.from-place, 0, 0 }

// giveBack ends the series before its next member, which is a pop.
func (g *series) giveBack() {
	p, pop := g.pipeline, g.members[g.next]
	if p.isClosed {
		return
	}
	mark := pop.txn.mark
	p.counters.takeBack(p.Started() - mark.started)
	p.pops.endAt(mark.place)
	p.pops.blocks = mark.started + 1
	p.Queue.void(pop.entry, p.pops.endEntry)
	for _, m := range g.members[g.next:] {
		if m.call != nil {
			p.shared.pools.freeCall(m.call)
		} else {
			m.txn.free()
		}
	}
	g.end()
	p.appendReplies()
}

// handOverElements tells the session what the pops of the attempt have removed. It returns false if the client has left.
func (g *series) handOverElements() bool {
	var undos []command.Undo
	for i, m := range g.attempted() {
		if m.cmd.Blocks == nil {
			continue
		}
		if pop, _ := m.cmd.Blocks(g.argsOf(g.next + i)); pop.HasRemoved(m.txn.out) {
			undos, m.txn.delivers = append(undos, pop.Undo(m.txn.request.DB, m.txn.out)), true
		}
	}
	return len(undos) == 0 || g.pipeline.session.Popped(undos, g.levels, g.began)
}
