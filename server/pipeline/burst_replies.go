package pipeline

import (
	"cmp"
	"time"

	"kvstore/cluster/op"
	"kvstore/server/command"
)

// A burst implements running. Its commands are counted and timed like those of a series (accounting.go).

func (b *burst) mayWrite() bool                        { return b.firstWrite >= 0 }
func (b *burst) parkedCalls() []*call                  { return nil }
func (b *burst) size() (reply, examined int)           { return len(b.request.Out), 0 }
func (b *burst) failure() error                        { return cmp.Or(b.request.Err, b.failed) }
func (b *burst) pages() (page *[]byte, more *op.Pages) { return &b.request.Out, &b.request.More }

// noteRun keeps what the replies need of the commands that have run. The request belongs to the cluster until Run.
func (b *burst) noteRun(commands []op.Plain) {
	p := b.pipeline
	b.replyBytes, p.bursts.pending = 0, append(p.bursts.pending, b)
	for i := range commands {
		c, m := &commands[i], &b.members[i]
		p.Queue.expect(max(c.End-b.replyBytes, c.Examined))
		m.end, m.found, b.replyBytes = c.End, c.Found, c.End
		if m.isWrite && b.firstWrite < 0 {
			b.firstWrite = i
		}
		b.kept.Add(p.client.DB, c.Args)
	}
	p.Queue.countBurst(len(commands), b.replyBytes)
}

// spokesman returns the index of the member that stands for the wait in the slow log. A write waits for more than a read does.
func (b *burst) spokesman() int { return max(b.firstWrite, 0) }

// Complete implements op.Completer.
func (b *burst) Complete(*op.Request) { b.pipeline.Post(b) }

// Run takes the outcome on the session's loop.
func (b *burst) Run() {
	if b.hasOutcome = true; !b.pipeline.isClosed {
		b.pipeline.endBursts()
	}
}

// end completes the entry of the oldest burst.
func (b *burst) end() {
	p := b.pipeline
	p.Queue.countBurst(-len(b.members), -b.replyBytes)
	p.Queue.sharing -= len(b.members) - 1
	if b.isShort && b.mayWrite() && b.failure() == nil {
		p.session.SeriesWrote(false)
	}
	b.account()
	p.replyReady(b.entry)
}

// account times the members.
func (b *burst) account() {
	p, wait := b.pipeline, time.Since(b.began)
	isSlow := p.slowLog.log.Slow(wait)
	for i := range b.members {
		cmd, part := b.members[i].cmd, charge{wait: wait, hasWait: i == b.spokesman()}
		if p.counters.time(cmd, wait); isSlow && p.slowLog.takes(part) {
			p.slowLog.addCharged(cmd, b.kept.AppendCall(nil, i), part)
		}
	}
}

// appendReply implements running. Each member knows by itself whether its client wants a reply.
func (b *burst) appendReply(bool) {
	p, r := b.pipeline, &b.request
	if p.Disk.note(r.Needs); r.Err != nil {
		b.replyWithError()
	}
	from, wanted := 0, 0 // the replies that the client wants move to the front
	for i := range b.members {
		m := &b.members[i]
		reply := r.Out[from:m.end]
		if p.counters.complete(m.cmd, reply, 0); p.counters.countLookup(m.lookup, reply) {
			b.reportMiss(i)
		}
		switch {
		case m.isMute:
		case wanted == from:
			wanted = m.end
		default:
			wanted += copy(r.Out[wanted:], reply)
		}
		from = m.end
	}
	if out := p.Output.buffer(); len(out.b) == 0 {
		out.b, r.Out = r.Out[:wanted], out.b
	} else {
		out.b = append(out.b, r.Out[:wanted]...)
	}
	b.free()
}

// replyWithError makes the error of the request the reply of each member.
func (b *burst) replyWithError() {
	r := &b.request
	r.Out = r.Out[:0]
	for i := range b.members {
		m := &b.members[i]
		r.Op = m.cmd.Op
		r.Out = command.AppendError(r.Out, b.pipeline.shared.refusalOf(r))
		m.end = len(r.Out)
	}
}

// reportMiss publishes that the member at an index has not found its key.
func (b *burst) reportMiss(index int) {
	if hub := b.pipeline.shared.Hub; hub.ReportsMisses() && !b.members[index].isReported {
		args := b.kept.AppendCall(nil, index)
		hub.Missed(b.request.DB, args[b.members[index].cmd.KeyIndex(args)])
	}
}
