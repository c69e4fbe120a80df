package pipeline

import (
	"kvstore/cluster/flush"
	"kvstore/cluster/op"
	"kvstore/storage/pieces"
	"kvstore/storage/recycle"
)

// A long reply comes in pages (op.Request.More). Its entry stays the oldest of the pipeline
// until the last page, so all other output waits behind it. The next page is fetched only when the
// client has read the ones before.

// appendOrTake appends a page to the output, or makes it the output if that is empty. The memory that is left
// over serves a later page.
func appendOrTake(out, page []byte) []byte {
	if len(out) == 0 {
		out, page = page, out
	} else {
		out = pieces.Append(out, page)
	}
	recycle.Release(page)
	return out
}

// pagedEntry returns the oldest entry if its reply has further pages, or nil.
func (q *Queue) pagedEntry() *entry {
	if q.Len() > 0 && q.at(q.Head).isPaged() {
		return q.at(q.Head)
	}
	return nil
}

// IsPaging reports whether there is a pagedEntry. For an empty pipeline it costs no call.
func (q *Queue) IsPaging() bool { return q.Head != q.Tail && q.pagedEntry() != nil }

// takePage removes the present page of the pagedEntry. The caller fetches the next one from rest.
func (q *Queue) takePage() (page []byte, rest op.Pages) {
	present, more := q.at(q.Head).command.pages()
	page, *present = *present, nil
	q.HeldBytes -= len(page)
	q.fetching = true
	return page, *more
}

// putPage gives the pagedEntry the page that was fetched.
func (q *Queue) putPage(page []byte, last bool) {
	present, more := q.at(q.Head).command.pages()
	*present = page
	q.HeldBytes += len(page)
	q.fetching = false
	if last {
		*more = nil
	}
}

// ContinueReply moves a page to the output, and fetches the next one.
func (p *Pipeline) ContinueReply() {
	oldest := p.Queue.pagedEntry()
	if oldest == nil || p.Queue.fetching || p.conn.Pending() > 0 || p.Output.Len() > op.Large {
		return
	}
	page, more := p.Queue.takePage()
	p.Disk.note(flush.All)
	if out := p.Output.buffer(); !oldest.noReply {
		out.b = appendOrTake(out.b, page)
	}
	p.Output.endPacket()
	p.conn.Touch()
	next := &replyPage{pipeline: p, more: more}
	go func() { // ends with the server's context at the latest
		next.page, next.last, next.err = more.Next(p.shared.workers.ctx)
		p.conn.Post(next)
	}()
}

// replyPage is the Work that takes a fetched page.
type replyPage struct {
	pipeline *Pipeline
	more     op.Pages
	page     []byte
	last     bool
	err      error
}

func (r *replyPage) Run() {
	switch p := r.pipeline; {
	case p.isClosed:
		r.more.Close()
	case r.err != nil: // the client has a part of an array, so no error can follow
		p.shared.Logger.Warn().Err(r.err).Str("client", p.client.Addr).Msg("a long reply has failed, so its connection is closed")
		p.session.Abort()
	default:
		p.Queue.putPage(r.page, r.last)
		if !p.alone.onWorker {
			p.client.LastActive = p.Clock.Now() // a client that takes pages is not idle
		}
		p.appendReplies()
	}
}
