package server

import "kvstore/cluster/coordinator"

// deferral is the state of a call that waits for an earlier call on its key. The call already has
// its slot, and later commands continue. It is submitted once the earlier call is complete. The
// input buffer is overwritten by then, so a deferred call keeps a copy of its arguments.
type deferral struct {
	isDeferred bool
	size       int // size of the copy, as counted in session.deferred
	buf        *buffer
	args       [][]byte // storage of Request.Args while the call waits
}

// argumentCost is the memory that an argument takes besides its bytes.
const argumentCost = 24

// deferCall makes c wait for an earlier call on its key. It returns false, and does nothing, if the
// copy of the arguments would exceed MaxDeferred.
func (s *session) deferCall(c *call) bool {
	size := deferralSize(c.Key, c.Args)
	if s.deferred+size > s.server.options.MaxDeferred {
		return false
	}
	s.deferred += size
	d := &c.deferral
	d.isDeferred, d.size, d.buf = true, size, s.server.pools.buffer()
	b, args := append(d.buf.b[:0], c.Key...), d.args[:0]
	for _, a := range c.Args {
		b = append(b, a...)
	}
	d.buf.b = b
	key := b[:len(c.Key)]
	b = b[len(key):]
	for _, a := range c.Args {
		args = append(args, b[:len(a):len(a)])
		b = b[len(a):]
	}
	d.args, c.Key, c.Args = args, key, args
	return true
}

// deferralSize returns the memory that deferring a call takes.
func deferralSize(key []byte, args [][]byte) int {
	size := len(key) + argumentCost
	for _, a := range args {
		size += len(a) + argumentCost
	}
	return size
}

// freeDeferral frees the copy of a call that has been submitted.
func (s *session) freeDeferral(c *call) {
	d := &c.deferral
	s.deferred -= d.size
	s.server.pools.freeBuffer(d.buf)
	clear(d.args)
	d.isDeferred, d.buf, d.args = false, nil, d.args[:0]
}

// maySubmit reports whether c may be submitted now. before is the latest incomplete call on the
// same key, or nil.
func (c *call) maySubmit(before *call) bool {
	c.After = nil
	switch {
	case before == nil:
		return true
	case before.isDeferred || before.Op.Write != c.Op.Write || before.Op == coordinator.Transaction:
		return false
	case c.Op.Write:
		if c.gather != nil {
			return false
		}
		c.After = &before.Request // the coordinator keeps their order, or returns ErrBehind
	}
	return true
}

// completeSlot marks a slot as done and submits the deferred calls that waited for it.
func (s *session) completeSlot(at uint64) {
	if s.deferred == 0 {
		s.pipeline.markDone(at)
		return
	}
	next := make([]*call, 0, 1) // on the stack
	s.pipeline.at(at).eachCall(func(c *call) {
		if later := c.nextOnKey(); later != nil {
			next = append(next, later)
		}
	})
	s.pipeline.markDone(at)
	for _, c := range next {
		s.submitDeferred(c)
	}
}

// submitDeferred submits the deferred calls on a key, starting with c, until one must wait.
func (s *session) submitDeferred(c *call) {
	for c != nil {
		next := c.nextOnKey()
		if c.isDeferred {
			if !c.maySubmit(c.previousOnKey()) {
				return
			}
			parked, behind := s.submit(c)
			if behind {
				return
			}
			s.freeDeferral(c)
			if !parked {
				s.pipeline.markDone(c.slot)
			}
		}
		c = next
	}
}

// submit passes a call to the cluster. parked reports that the call is not complete yet. behind
// reports that the call had no effect, because it must wait for the one before it.
func (s *session) submit(c *call) (parked, behind bool) {
	if c.gather != nil {
		s.server.cluster.Submit(&c.Request)
		return true, false
	}
	c.Err = nil
	c.refs.Store(2)
	s.server.cluster.Submit(&c.Request)
	parked = c.refs.Add(-1) > 0
	return parked, !parked && c.Err == coordinator.ErrBehind
}
