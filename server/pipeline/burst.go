package pipeline

import (
	"slices"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/replica/hold"
	"kvstore/server/command"
	"kvstore/storage/invariant"
	"kvstore/storage/vary"
)

// burst is plain commands of one pipeline that run at once, at the leader of a replicated log. Each passes the guards and
// the gates like any other command, but all share one entry, one request and one buffer of replies (burst_replies.go).
//
// It gathers like a series, and runs before the session returns its input. Then the order of its
// commands is fixed. Later bursts go on while it waits for the commit, and share its flush. If the leader is deposed
// meanwhile, the commands without an effect run again (burst_again.go).
//
// While it gathers, its entry is the newest one. Its commands become a series if anything else needs an entry meanwhile, such
// as a refusal or a transaction. So do a command that would have to wait, and those behind it.
type burst struct {
	pipeline *Pipeline
	request  op.Request
	entry    uint64
	members  []burstMember
	input    *burstInput // nil once it has run
	isShort  bool        // it has begun in a short packet

	began      time.Time
	replyBytes int
	firstWrite int            // the index of that member, or -1
	kept       command.Series // the arguments of the members that have run
	hasOutcome bool
	failed     error // of a member that has run again
}

// burstMember is what a burst keeps of a command until its reply.
type burstMember struct {
	cmd  *command.Command
	pass Pass
	end  int // of its reply in request.Out
	lookup
	isMute     bool
	isReported bool // a program has published its miss
}

// burstInput is the commands of a burst while they refer to the session's input. It is free again before the commit, so
// the next burst finds its memory in the processor's cache.
type burstInput struct {
	commands []op.Plain
	args     [][]byte
	bytes    int
}

// GathersBurst reports whether the last command has joined a burst. The next one may go on as soon as that has started.
func (p *Pipeline) GathersBurst() bool { return p.burst != nil }

// NextEntry returns the entry of the next command. The commands of a burst that gathers count as if each had its own, until
// Session.ShareEntry.
func (p *Pipeline) NextEntry() uint64 {
	if b := p.burst; b != nil {
		return b.entry + uint64(len(b.members))
	}
	return p.Queue.Tail
}

// mayFollowBursts reports whether a command may start although the commands of bursts are pending. Any other one could
// tell of their effects before the commit, or overtake those that have to run again.
func (p *Pipeline) mayFollowBursts(cmd *command.Command) bool {
	staysInLog := cmd.Op != nil && p.KeepsOrder() && p.shared.Requests.HasOneLog(p.client.DB)
	return p.Queue.hasOnlyBursts() && !p.bursts.isDeposed && (staysInLog || cmd.Has(command.Aloof))
}

// beginsBurst reports whether the current command begins a burst.
func (p *Pipeline) beginsBurst(cmd *command.Command, args [][]byte, levels op.Levels) bool {
	isPipelined := p.current.Rest > 0 || p.Queue.inBursts > 0
	if cmd.Op == nil || !isPipelined || !p.shared.Requests.LeadsLog(p.client.DB) || vary.AtOnce.IsSkipped() {
		return false
	}
	isOrdered := p.KeepsOrder() && p.Queue.hasOnlyBursts() && levels == p.Levels() && p.shared.asksMajorities(levels)
	return isOrdered && p.current.Size <= vary.LoopCommand.Or(op.Large) && p.fitsBurst(cmd, args)
}

// fitsBurst reports whether the current command, which is plain, can be a member of a burst.
func (p *Pipeline) fitsBurst(cmd *command.Command, args [][]byte) bool {
	return p.router.serves(args[cmd.KeyIndex(args)]) && p.fitsOrder(cmd, args)
}

// mayJoin is Pipeline.MayJoin for a burst. A transaction joins as in a series, because it would wait for the commit otherwise.
func (b *burst) mayJoin(cmd *command.Command, args [][]byte) bool {
	p := b.pipeline
	switch {
	case !p.shared.hasRoom(len(b.members), b.input.bytes, cmd, p.sizeOf(cmd)):
		return false
	case cmd.Op != nil:
		return p.fitsBurst(cmd, args)
	case p.Queue.inBursts > 0:
		return false
	case cmd.Has(command.Inert):
		return cmd.Has(command.Unqueued) // MULTI
	}
	return p.fitsOrder(cmd, args)
}

// openBurst begins to gather.
func (p *Pipeline) openBurst(levels op.Levels) {
	b := p.shared.pools.bursts.Get().(*burst)
	b.pipeline, b.input, b.isShort = p, p.shared.pools.burstInputs.Get().(*burstInput), p.session.IsShortPacket()
	r := &b.request
	r.DB, r.Proto, r.Levels, r.Client, r.Sender, r.Done = p.client.DB, p.client.Proto, levels, p.client.ID, p.sender, b
	b.entry, b.firstWrite = p.Queue.push(entry{command: b}), -1
	p.burst, p.hasAwaitedOrder = b, false
}

// join adds the current command.
func (b *burst) join(cmd *command.Command, args [][]byte) {
	p, in := b.pipeline, b.input
	if p.Count(cmd); p.router.redirects() {
		p.client.Asking = false
	}
	if len(b.members) > 0 {
		p.Queue.sharing++
	}
	from := len(in.args)
	in.args, in.bytes = append(in.args, args...), in.bytes+p.current.Size
	in.commands = append(in.commands, op.Plain{Op: cmd.Op, Key: args[cmd.KeyIndex(args)], Args: slices.Clip(in.args[from:])})
	b.members = append(b.members, burstMember{cmd: cmd, lookup: lookupOf(cmd, cmd.Op, args), isMute: p.SkipsReply()})
}

// HoldInBurst is Queue.Hold for a command that has just joined a burst.
func (p *Pipeline) HoldInBurst(held Pass) { p.burst.members[len(p.burst.members)-1].pass = held }

// BurstToSeries makes a series of the burst that gathers, if there is one. It comes before anything else takes an entry.
func (p *Pipeline) BurstToSeries() {
	if b := p.burst; b != nil {
		p.burst, p.series = nil, b.cutSeries(0)
	}
}

// start runs as many commands as can run at once, and starts the others as a series.
func (b *burst) start() {
	p, n := b.pipeline, 0
	if !p.isClosed && p.heldUntil(hold.Database(b.request.DB), true) == nil {
		b.began, b.request.Burst = p.Clock.Now(), op.Burst{Term: p.bursts.term()}
		n = p.shared.Requests.RunBurst(&b.request, b.input.commands)
	}
	if n > 0 {
		b.noteRun(b.input.commands[:n])
		p.session.ShareEntry(b.entry, n)
	}
	if n == len(b.members) {
		b.freeInput()
		return
	}
	isBound := b.isShort && b.mayWrite() // the burst cannot be withdrawn
	rest := b.cutSeries(n)
	if isBound {
		p.session.SeriesWrote(true)
	}
	rest.start()
}

// cutSeries moves the members from an index on to a new series, and gives each an entry. It frees a burst that becomes empty.
func (b *burst) cutSeries(from int) *series {
	p := b.pipeline
	invariant.Check(b.entry == p.Queue.Tail-1, "server: an entry has passed the commands of a burst")
	if p.Queue.sharing -= len(b.members) - max(from, 1); from == 0 {
		p.Queue.dropNewest()
	}
	g := p.newSeries(true, b.request.Levels)
	g.isShort = b.isShort // the session may have reached the next packet
	for i, m := range b.members[from:] {
		p.Queue.Hold(g.addOp(m.cmd, b.input.commands[from+i].Args, g.levels, m.isMute), m.pass)
	}
	b.members = b.members[:from]
	if b.freeInput(); from == 0 {
		b.free()
	}
	return g
}

func (b *burst) freeInput() {
	in := b.input
	if b.input = nil; argumentCost*cap(in.args) <= MaxPooledBuffer {
		clear(in.commands)
		clear(in.args)
		in.commands, in.args, in.bytes = in.commands[:0], in.args[:0], 0
		b.pipeline.shared.pools.burstInputs.Put(in)
	}
}

func (b *burst) free() {
	p, r := &b.pipeline.shared.pools, &b.request
	if max(cap(r.Out), b.kept.Size()) <= MaxPooledBuffer {
		b.kept.Reset()
		b.hasOutcome, b.failed = false, nil
		b.pipeline, b.members, r.Out, r.Err, r.Sender = nil, b.members[:0], r.Out[:0], nil, nil
		p.bursts.Put(b)
	}
}
