package server

import "kvstore/cluster/coordinator"

// A long reply comes in pages (coordinator.Request.More). Its slot stays the oldest of the pipeline
// until the last page, so all other output waits behind it. The next page is fetched only when the
// client has read the ones before.

// isPaged reports whether the slot's reply has further pages.
func (s *slot) isPaged() bool { return s.done && s.call != nil && s.call.More != nil }

// pagedSlot returns the oldest slot if its reply has further pages, or nil.
func (p *pipeline) pagedSlot() *slot {
	if p.len() > 0 && p.at(p.head).isPaged() {
		return p.at(p.head)
	}
	return nil
}

// continueReply moves a page to the output, and fetches the next one.
func (s *session) continueReply() {
	oldest := s.pipeline.pagedSlot()
	if oldest == nil || s.fetching || s.conn.Pending() > 0 || s.out != nil && len(s.out.b) > coordinator.Large {
		return
	}
	c, out := oldest.call, s.output()
	if !oldest.noReply {
		out.b = append(out.b, c.Out...)
	}
	s.pipeline.heldBytes -= len(c.Out)
	s.fetching, s.packetEnd, c.Out = true, len(out.b), nil
	s.conn.Touch()
	p, more := &replyPage{session: s, call: c}, c.More
	go func() { // ends with the server's context at the latest
		p.page, p.last, p.err = more.Next(s.server.workers.ctx)
		s.conn.Post(p)
	}()
}

// replyPage is the Work that takes a fetched page.
type replyPage struct {
	session *session
	call    *call
	page    []byte
	last    bool
	err     error
}

func (p *replyPage) Run() {
	switch s, c := p.session, p.call; {
	case s.closed:
		c.More.Close()
	case p.err != nil: // the client has a part of an array, so no error can follow
		s.closing = true
		s.conn.Abort()
	default:
		s.pipeline.heldBytes += len(p.page)
		if s.fetching, c.Out = false, p.page; p.last {
			c.More = nil
		}
		s.appendReplies()
	}
}
