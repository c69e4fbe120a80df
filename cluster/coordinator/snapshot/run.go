package snapshot

import (
	"bytes"
	"context"
	"encoding/binary"
	"math/bits"
	"time"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/internal/codec"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/vary"
)

// snapshotQuery is a Snapshot as a replica sees it. Between nodes it is a wire.Branch:
//
//	request  digest: the token of the first key; body: the arguments, as strings
//	answer   the digest of the records, 8 bytes ‖ the reply, unless the request has the flag DigestOnly
type snapshotQuery struct {
	v     *quorum.View
	token ring.Token
	level op.Level
	args  [][]byte
}

// Accept answers the Snapshot of another node.
func (c *Coordinator) Accept(v *quorum.View, from ring.NodeID, m *wire.Message) {
	reply := func(answer *wire.Message) { _ = c.node.Send(from, v, answer) } // the other node notices a lost connection
	if answer := c.serveSnapshot(v, m, false); answer != nil {
		reply(answer)
	} else if !c.serveSnapshotLater(v, m, reply) {
		c.node.Reject(from, m, wire.Overloaded, "")
	}
}

// serveSnapshotLater answers a question on a goroutine. It returns false if too many run.
func (c *Coordinator) serveSnapshotLater(v *quorum.View, m *wire.Message, reply func(*wire.Message)) bool {
	kept := *m
	kept.Body = bytes.Clone(m.Body)
	return c.node.Tasks.Go(len(m.Body), func() { reply(c.serveSnapshot(v, &kept, true)) })
}

// serveSnapshot returns the answer to a question; nil if that needs the disk and block is false.
func (c *Coordinator) serveSnapshot(v *quorum.View, m *wire.Message, block bool) *wire.Message {
	const digestSize = 8
	answer := &wire.Message{Kind: wire.WriteReply, ID: m.ID, Epoch: v.Epoch, Status: wire.Failed}
	q, body := snapshotQuery{v: v, token: ring.Token(m.Digest), level: op.Level(m.R), args: make([][]byte, 0, 16)}, codec.NewReader(m.Body)
	for body.More() && len(q.args) < maxArgs {
		q.args = append(q.args, body.Bytes())
	}
	if body.Failed() || body.More() || q.token >= ring.TokenEnd {
		return answer
	}
	out, digest, err := c.readSnapshot(&q, make([]byte, digestSize, 1024), block)
	switch {
	case err == errWouldWait:
		return nil
	case err != nil:
		return answer
	case m.Flags&wire.DigestOnly != 0:
		out = out[:digestSize]
	}
	binary.LittleEndian.PutUint64(out, digest)
	answer.Status, answer.Body = wire.OK, out
	return answer
}

// readSnapshot runs a query on the local copy. It appends the reply to out, and returns a digest of the
// records. The error is ErrNoSnapshot, or errWouldWait if it would have to wait and block is false.
func (c *Coordinator) readSnapshot(q *snapshotQuery, out []byte, block bool) (_ []byte, digest uint64, err error) {
	programs, partition := c.writes.Programs(), q.v.Ring.PartitionOf(q.token)
	if programs == nil || q.v.Local[partition] < 0 || c.node.Owner.Lacks(partition) != 0 {
		return out, 0, op.ErrNoSnapshot
	}
	r := c.runs.Get().(*snapshotRun)
	if r.query, r.block = *q, block; block {
		r.run(programs, out) // fills the cache, without the lock
	}
	if r.group.TryLockSlot(q.token) {
		out = r.run(programs, out)
		r.group.Unlock()
	} else {
		r.err = op.ErrNoSnapshot // a transaction waits only for its own keys
	}
	if digest, err = r.digest, r.err; c.node.View() != q.v {
		err = op.ErrNoSnapshot
	}
	if r.query, r.call = (snapshotQuery{}), (op.Run{}); !r.s.Oversized() {
		c.runs.Put(r)
	}
	return out, digest, err
}

// snapshotRun is a run of a program on the stored records. It implements Tx. Whatever else than reading
// strings the program asks for ends it with ErrNoSnapshot.
type snapshotRun struct {
	c     *Coordinator
	group *replica.Group
	s     replica.Scratch
	call  op.Run
	query snapshotQuery
	block bool

	now    int64 // Unix time in milliseconds
	loaded int   // bytes
	digest uint64
	err    error
}

func (r *snapshotRun) run(p op.Programs, out []byte) []byte {
	r.now, r.loaded, r.digest, r.err = time.Now().UnixMilli(), 0, 0, nil
	return p.Run(r, op.Levels{R: r.query.level}, r.query.args, out)
}

// Do implements Tx.
func (r *snapshotRun) Do(steps []op.Step) error {
	for i := 0; i < len(steps) && r.err == nil; i++ {
		r.err = r.read(&steps[i])
	}
	return r.err
}

func (r *snapshotRun) read(s *op.Step) error {
	q, key := &r.query, replica.Key{Token: ring.TokenOf(s.DB, s.Key), DB: s.DB, Name: s.Key}
	// A transaction that holds the key may have stored its effects on other slots already.
	held := q.level != op.One && q.level != op.LocalOne && r.isHeld(key.Token)
	if held || s.Op.Write || key.Token.Slot() != q.token.Slot() {
		return op.ErrNoSnapshot
	}
	ready, err := r.group.Load(&r.s, key, r.block)
	if !ready {
		return errWouldWait
	}
	if r.loaded += len(r.s.Stored()); err != nil || r.s.Object.Collection.Used || r.loaded > vary.SnapshotBytes.Or(4*op.Large) {
		return op.ErrNoSnapshot
	}
	o, partition := &r.s.Object, q.v.Ring.PartitionOf(key.Token)
	needsLeader := o.Term != 0 && (!r.c.node.Vouches(key.Token, o) || r.c.node.MayHaveExpired(o, r.now))
	if q.level.IsMajority(q.v.Placements[partition].N) && (!r.c.node.Votes(partition) || needsLeader) {
		return op.ErrNoSnapshot
	}
	const odd = 0x9e3779b97f4a7c15 // spreads the bits, so that the order of the records counts
	r.digest = bits.RotateLeft64(r.digest*odd, 31) + message.RecordDigest(&r.s)
	c := &r.call
	c.Call = op.Call{Args: s.Args, Key: s.Key, DB: s.DB, Proto: s.Proto, ClusterID: q.v.Ring.ClusterID, Out: s.Out}
	if c.Load(&r.s.Object, r.now, r.s.Buf[:0]); c.Do(s.Op) != nil {
		return op.ErrNoSnapshot
	}
	s.Out, s.Found = c.Out, c.Exists
	return nil
}

func (r *snapshotRun) isHeld(t ring.Token) bool {
	return r.c.writes.IsHeld(t) || r.c.node.HasPendingEffect(t)
}

// Detached implements Tx.
func (r *snapshotRun) Detached() bool { return false }

// Detach implements Tx.
func (r *snapshotRun) Detach() error {
	r.err = op.ErrNoSnapshot
	return r.err
}

// Flush implements Tx.
func (r *snapshotRun) Flush(int, bool, func() error) error { return r.Detach() }

// Discard implements Tx.
func (r *snapshotRun) Discard() { r.err = op.ErrNoSnapshot }

// CommitLast implements Tx.
func (r *snapshotRun) CommitLast(uint8, []byte) { r.err = op.ErrNoSnapshot }

// MayRedo implements Tx.
func (r *snapshotRun) MayRedo() bool { return false }

// Redo implements Tx.
func (r *snapshotRun) Redo(op.Step) { r.err = op.ErrNoSnapshot }

// AfterCommit implements Tx.
func (r *snapshotRun) AfterCommit(func()) { r.err = op.ErrNoSnapshot }

// Publish implements Tx.
func (r *snapshotRun) Publish(func()) bool { return false }

// Continue implements Tx.
func (r *snapshotRun) Continue(op.Pages) (op.Ticket, error) { return op.Ticket{}, r.Detach() }

// Context implements Tx.
func (r *snapshotRun) Context() context.Context { return r.c.node.Tasks.Context() }

// Abort implements Tx.
func (r *snapshotRun) Abort() { r.Discard() }
