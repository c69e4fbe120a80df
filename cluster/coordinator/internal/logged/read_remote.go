package logged

import (
	"sync/atomic"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/flush"
	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/recycle"
)

// A node without a copy sends its read to one replica, as a wire.Evaluate with the flag wire.Logged. That replica runs it on its event
// loop, as it would for a client of its own. If it cannot, it declines, and the read becomes a query.
//
// The wire.ReadReply has the client's reply as its body, and op.Request.Examined as its digest. Its status is wire.OK, or wire.Absent for
// a key that does not exist. Any other status declines.

// remoteRead is a read that waits for a replica. It is registered under an id, and the goroutine that removes that id owns it.
type remoteRead struct {
	c       *Coordinator
	asked   atomic.Uint64 // a ring.NodeID
	request *op.Request
	key     replica.Key
	args    [][]byte
	mem     []byte
	until   atomic.Int64 // the uptime at which it stops waiting
}

// ReadAtReplica sends a read to a replica, and reports whether it has. It does not if this node is one. The turn has to end afterwards.
func (c *Coordinator) ReadAtReplica(v *quorum.View, r *op.Request) (hasBegun bool) {
	token, size := ring.TokenOf(r.DB, r.Key), inflight.SizeOf(r.Key, r.Args)
	p := v.Ring.PartitionOf(token)
	if v.Local[p] >= 0 || size > inflight.MaxKept {
		return false
	}
	usable, prompt := v.Reachable(p)
	pos := c.node.FirstToAsk(v, p, usable&v.Placements[p].All(), prompt)
	if pos < 0 {
		return false
	}
	f, to := c.remoteReads.Get().(*remoteRead), v.IDAt(p, pos)
	f.asked.Store(uint64(to))
	f.until.Store(int64(c.node.Uptime() + c.node.Timeout(r)))
	f.request, f.key = r, replica.Key{Token: token, DB: r.DB}
	f.mem, f.key.Name, f.args = inflight.Keep(f.mem, r.Key, append(f.args[:0], r.Args...))
	m := wire.Message{Kind: wire.Evaluate, Flags: wire.Logged, Token: token, DB: r.DB, Key: r.Key, Proto: r.Proto, Op: r.Op.WireName(), Args: r.Args}
	r.More, r.NeedsQuery = nil, false
	c.node.CountRead(r)
	var ok bool
	if m.ID, ok = c.node.Waiters.Add(f, size); !ok {
		f.free()
		c.node.Refuse(r, op.ErrOverloaded)
		return true
	}
	if id := m.ID; c.node.Send(to, v, &m) == nil {
		c.node.Timers.Set(id, inflight.WakeDeadline, Lag(v))
	} else if c.node.Waiters.Remove(id) {
		f.query()
	}
	return true
}

// Receive implements inflight.Waiter.
func (f *remoteRead) Receive(id uint64, _ ring.NodeID, m *wire.Message) {
	switch {
	case !f.c.node.Waiters.Remove(id):
	case m.Status != wire.OK && m.Status != wire.Absent:
		f.query()
	default:
		r := f.request
		r.Out, r.Found, r.Examined = recycle.Append(r.Out[:0], m.Body), m.Status == wire.OK, int(m.Digest)
		r.Err, r.Needs = nil, flush.None
		f.free()
		r.Done.Complete(r)
	}
}

// Wake implements inflight.Waiter. A replica that is heard gets the time of a read, because a query would wait behind the same load.
func (f *remoteRead) Wake(id uint64, why inflight.Reason) {
	node := f.c.node
	if why != inflight.WakeDeadline {
		return
	}
	isHeard := node.NoteOverdue(ring.NodeID(f.asked.Load())) >= liveness.Heard
	if isHeard && node.Uptime() < time.Duration(f.until.Load()) {
		node.Timers.Set(id, inflight.WakeDeadline, lagsAfter)
	} else if node.Waiters.Remove(id) {
		f.query()
	}
}

// Lost implements inflight.Waiter. The read may be free by now.
func (f *remoteRead) Lost(id uint64, node ring.NodeID) {
	if ring.NodeID(f.asked.Load()) == node && f.c.node.Waiters.Remove(id) {
		f.query()
	}
}

func (f *remoteRead) query() {
	f.c.writes.StartQuery(f.request, queryOf(f.key, f.args, false))
	f.free()
}

func (f *remoteRead) free() {
	f.request = nil
	f.c.remoteReads.Put(f)
}

// servedRead is the read of another node's client. It is the op.Completer of its request.
type servedRead struct {
	c       *Coordinator
	from    ring.NodeID
	id      uint64
	request op.Request
}

// errDeclined ends a servedRead that would have to become a query.
var errDeclined = op.Internal("the read cannot run on the event loop")

// AcceptRead takes a wire.Evaluate with the flag wire.Logged.
func (c *Coordinator) AcceptRead(v *quorum.View, from ring.NodeID, m *wire.Message) {
	s, operation := c.servedReads.Get().(*servedRead), c.node.Options.Ops[string(m.Op)]
	r := &s.request
	s.from, s.id, r.Done, r.IsCounted = from, m.ID, s, true
	r.Op, r.DB, r.Proto, r.Key, r.Args, r.Levels = operation, m.DB, m.Proto, m.Key, m.Args, op.Levels{R: op.Quorum, W: op.Quorum, Mode: op.Strict}
	isRead := operation != nil && !operation.Write
	if isRead && (c.RunRead(v, r) || c.ReadAtFollower(v, r)) {
		return
	}
	r.Err = errDeclined
	s.Complete(r)
}

// isServed reports whether a request is that of a servedRead.
func isServed(r *op.Request) bool {
	_, is := r.Done.(*servedRead)
	return is
}

// declines ends a request that is about to become a query, if it is that of a servedRead.
func declines(r *op.Request) bool {
	if !isServed(r) {
		return false
	}
	r.Err = errDeclined
	r.Done.Complete(r)
	return true
}

// Complete implements op.Completer.
func (s *servedRead) Complete(r *op.Request) {
	node, reply := s.c.node, wire.Message{Kind: wire.ReadReply, ID: s.id, Digest: uint64(r.Examined), Body: r.Out, Needs: flush.None}
	if r.Err != nil {
		reply.Status, reply.Body = wire.Expired, nil
	} else if !r.Found {
		reply.Status = wire.Absent
	}
	_ = node.Send(s.from, node.View(), &reply) // the other node notices a lost connection
	r.Key, r.Args, r.Out, r.Err, r.Examined = nil, nil, recycle.Release(r.Out), nil, 0
	s.c.servedReads.Put(s)
}
