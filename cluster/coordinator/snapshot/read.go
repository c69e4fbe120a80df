package snapshot

import (
	"math/bits"
	"sync"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/internal/codec"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// snapshotHedge is the least time before further replicas are asked. The answer of the soft primary is worth
// a wait: only that node knows whether a transaction holds the keys.
const snapshotHedge = 20 * time.Millisecond

// snapshotRead is a Snapshot that waits for replicas.
type snapshotRead struct {
	c *Coordinator

	mu        sync.Mutex  // guards all below
	id        uint64      // 0 once the request is complete
	req       *op.Request // has the reply of the first answer
	v         *quorum.View
	partition ring.Partition
	tally     quorum.Tally
	asked     uint64
	digest    uint64       // of the first answer
	msg       wire.Message // the question
}

// Submit begins a Snapshot that the replicas of t have to answer.
func (c *Coordinator) Submit(v *quorum.View, token ring.Token, r *op.Request, t quorum.Tally, l op.Levels) {
	partition, size := v.Ring.PartitionOf(token), inflight.SizeOf(nil, r.Args)
	usable, prompt, _ := v.Survey(partition)
	t.Bad = ^usable
	if t.Hopeless() || size > inflight.MaxKept || len(r.Args) > maxArgs {
		endSnapshot(r, op.ErrNoSnapshot)
		return
	}
	q := snapshotQuery{v: v, token: token, level: l.R, args: r.Args}
	var digest, local uint64
	if _, from := t.Missing(0); v.Local[partition] >= 0 {
		local = from & (1 << uint(v.Local[partition]))
	}
	if local != 0 {
		var err error
		if r.Out, digest, err = c.readSnapshot(&q, r.Out[:0], false); err == nil {
			t.OK = local
		}
		if t.Met() || err == op.ErrNoSnapshot {
			endSnapshot(r, err)
			return
		}
	}
	s := &snapshotRead{c: c, req: r, v: v, partition: partition, tally: t, asked: local, digest: digest}
	s.msg = wire.Message{Kind: wire.Branch, Method: Method, R: int16(l.R), Digest: uint64(token), Body: make([]byte, 0, size+3*len(r.Args))}
	for _, a := range r.Args {
		s.msg.Body = message.AppendString(s.msg.Body, a)
	}
	s.start(prompt, l.Timeout)
}

func endSnapshot(r *op.Request, err error) {
	r.Err = err
	r.Owner.Complete(r)
}

// start asks as many replicas as the level needs, in the order of the preference list.
func (s *snapshotRead) start(prompt uint64, timeout time.Duration) {
	c := s.c
	id, ok := c.node.Waiters.Add(s, len(s.msg.Body)+len(s.req.Out))
	if !ok {
		c.node.Refuse(s.req, op.ErrOverloaded)
		return
	}
	s.mu.Lock()
	s.id, s.msg.ID = id, id
	if s.asked != s.tally.OK { // the local copy needs the disk
		ok = c.serveSnapshotLater(s.v, &s.msg, func(m *wire.Message) { s.Receive(id, s.v.Self, m) })
	}
	wait := snapshotHedge
	for _, from := s.tally.Missing(s.asked); from != 0; _, from = s.tally.Missing(s.asked) {
		pos := quorum.First(from, prompt&from)
		s.ask(pos)
		wait = max(wait, s.v.PeerAt(s.partition, pos).HedgeDelay())
	}
	ok = ok && c.node.Timers.Set(id, inflight.WakeHedge, min(wait, timeout))
	s.unlock(!ok)
}

// ask sends the question to a replica. The caller holds mu.
func (s *snapshotRead) ask(pos int) {
	if s.tally.OK != 0 {
		s.msg.Flags = wire.DigestOnly
	}
	s.asked |= 1 << uint(pos)
	if s.c.node.Send(s.v.PeerAt(s.partition, pos).ID, s.v, &s.msg) != nil {
		s.tally.Bad |= 1 << uint(pos)
	}
}

// askRest asks the other replicas that count for the level. The caller holds mu.
func (s *snapshotRead) askRest() {
	_, from := s.tally.Missing(s.tally.OK)
	for set := from &^ s.asked; set != 0; set &= set - 1 {
		s.ask(bits.TrailingZeros64(set))
	}
}

// lock locks the read if it still waits.
func (s *snapshotRead) lock() bool {
	if s.mu.Lock(); s.id == 0 {
		s.mu.Unlock()
		return false
	}
	return true
}

// unlock unlocks the read, and completes its request if the outcome is known.
func (s *snapshotRead) unlock(failed bool) {
	var err error
	if failed || s.tally.Hopeless() {
		err = op.ErrNoSnapshot
	}
	done := err != nil || s.tally.Met()
	if done {
		s.c.node.Waiters.Remove(s.id)
		s.id = 0
	}
	if s.mu.Unlock(); done {
		endSnapshot(s.req, err)
	}
}

// Receive implements inflight.Waiter.
func (s *snapshotRead) Receive(_ uint64, from ring.NodeID, m *wire.Message) {
	pos := s.v.ReplicaPosition(s.partition, from)
	if pos < 0 || !s.lock() {
		return
	}
	body := codec.NewReader(m.Body)
	digest := body.LittleUint64()
	if s.tally.OK == 0 {
		s.digest, s.req.Out = digest, append(s.req.Out[:0], body.Rest()...)
	}
	s.tally.OK |= 1 << uint(pos)
	isValid := m.Status == wire.OK && !body.Failed() && m.Epoch == s.v.Epoch
	s.unlock(!isValid || digest != s.digest)
}

// Lost implements inflight.Waiter.
func (s *snapshotRead) Lost(_ uint64, node ring.NodeID) {
	if pos := s.v.ReplicaPosition(s.partition, node); pos >= 0 && s.lock() {
		if s.tally.Bad |= 1 << uint(pos) &^ s.tally.OK; s.tally.Bad&s.asked != 0 {
			s.askRest()
		}
		s.unlock(false)
	}
}

// Wake implements inflight.Waiter. Besides its deadline, a new ring and Close end the read.
func (s *snapshotRead) Wake(id uint64, why inflight.Reason) {
	if !s.lock() {
		return
	}
	if why == inflight.WakeHedge && !s.c.reads.IsOverloaded() {
		s.askRest()
	}
	s.unlock(why != inflight.WakeHedge || !s.c.node.Timers.Set(id, inflight.WakeDeadline, quorum.SilentAfter))
}
