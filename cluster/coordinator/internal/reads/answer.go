package reads

import (
	"bytes"
	"context"
	"errors"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/judge"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
	"kvstore/storage/vary"
)

// shortRecord is the length below which a record is sent although its digest would do. It costs about as little, and
// spares the readers of a busy counter a round trip.
const shortRecord = 128

// answerTask reads a key for another node.
type answerTask struct {
	c      *Coordinator
	v      *quorum.View
	from   ring.NodeID
	id     uint64
	digest uint64
	flags  wire.Flags
	key    replica.Key
	kept   bool
	doubts judge.Doubts
	mem    []byte
	msg    wire.Message // the answer; here, because it would escape to the heap

	command op.Request // of a wire.Evaluate; else its Op is nil

	timeout  time.Duration
	deadline time.Time // set once the read waits, zero before
}

// AcceptRead answers a read of another node.
func (c *Coordinator) AcceptRead(v *quorum.View, from ring.NodeID, m *wire.Message) {
	partition := v.Ring.PartitionOf(m.Token)
	if v.Local[partition] < 0 && m.Flags&wire.Fallback == 0 {
		c.node.Reject(from, m, c.node.MisplacedStatus(v, m), "")
		return
	}
	answersOutrun := m.Flags&wire.Outrun != 0 && c.node.IsOutrun(partition, m.Key)
	doubts := judge.BeforeLoad(c.node, v, m.Token)
	if judge.Judge(doubts, judge.SomeValue) == judge.Abstains && !answersOutrun {
		status := wire.NoQuorum
		if !doubts.Has(judge.Unfilled) && !v.MoveOf(partition).Filling {
			status = wire.WrongEpoch // the copy is about to catch up, so the read is worth trying again
		}
		c.node.Reject(from, m, status, "")
		return
	}
	t := c.answers.Get().(*answerTask)
	t.v, t.from, t.id, t.digest, t.flags, t.kept = v, from, m.ID, m.Digest, m.Flags, false
	t.key = replica.Key{Token: m.Token, DB: m.DB, Name: m.Key}
	t.timeout, t.deadline, t.doubts = m.Timeout, time.Time{}, doubts
	t.takeCommand(m)
	t.read()
}

// Key implements replica.Reader.
func (t *answerTask) Key() replica.Key { return t.key }

// Keep implements replica.Reader.
func (t *answerTask) Keep() {
	if !t.kept {
		t.kept = true
		t.mem, t.key.Name, t.command.Args = inflight.Keep(t.mem, t.key.Name, t.command.Args)
		if t.timeout > 0 {
			t.deadline = time.Now().Add(t.timeout)
		}
	}
}

// Late implements replica.Reader.
func (t *answerTask) Late() bool { return !t.deadline.IsZero() && time.Now().After(t.deadline) }

// Loaded implements replica.Reader.
func (t *answerTask) Loaded(s *replica.Scratch, err error) {
	c := t.c
	m := &t.msg
	*m = wire.Message{Kind: wire.ReadReply, ID: t.id}
	v := c.node.View()
	if err == nil {
		c.node.IgnoreForeign(v, v.Ring.PartitionOf(t.key.Token), s)
		t.doubts |= judge.AfterLoad(c.node, t.key.Token, &s.Object)
	}
	switch {
	case v != t.v && v.Changed(v.Ring.PartitionOf(t.key.Token), t.v):
		m.Status = wire.WrongEpoch // the local copy may not answer reads any more
		t.v = v
	case err != nil:
		err = message.StoreError(err)
		m.Status, m.Body = message.StatusOf(err), []byte(err.Error())
		if errors.Is(err, op.ErrCorrupt) {
			c.node.Metrics.CorruptReads.Add(1)
			c.RepairRecord(t.v, t.key, 0, nil)
		}
	case s.Object.Empty():
		m.Status = wire.Absent
	default:
		object := message.Record(s)
		m.Digest = vclock.DigestOf(object)
		if m.Digest == t.digest {
			m.Status = wire.Same
		} else if t.flags&wire.DigestOnly == 0 || len(object) < vary.ShortRecord.Or(shortRecord) {
			m.Object, m.Body = object, t.reply(s)
		}
	}
	m.Flags, m.Needs = flagsOf(t.doubts), c.node.Options.Flusher.Of(uint64(t.key.Token))
	_ = c.node.Send(t.from, t.v, m)
	t.msg = wire.Message{}
	t.v = nil
	t.forgetCommand()
	c.answers.Put(t)
}

// flagsOf returns the flags by which an answer tells its doubts. Only the reader knows what its read promises.
func flagsOf(d judge.Doubts) (f wire.Flags) {
	if d.Has(judge.NoVote) {
		f = wire.Abstains
	} else if d.Has(judge.Unvouched) {
		f = wire.Unvouched
	}
	if d.Has(judge.PendingEffect) {
		f |= wire.Pending
	}
	return f
}

// doubtsOf reverses flagsOf.
func doubtsOf(f wire.Flags) judge.Doubts {
	return judge.NoVote.If(f&wire.Abstains != 0) | judge.Unvouched.If(f&wire.Unvouched != 0) | judge.PendingEffect.If(f&wire.Pending != 0)
}

// AcceptCollect answers the read of a leader. The record comes after all writes of earlier terms.
func (c *Coordinator) AcceptCollect(v *quorum.View, from ring.NodeID, m *wire.Message) {
	if err := c.node.Options.Terms.Of(m.Token).Obey(vclock.Term(m.Origin)); err != nil {
		_ = c.node.Send(from, v, &wire.Message{
			Kind: wire.ReadReply, ID: m.ID, Status: message.StatusOf(err), Object: c.node.PromiseFor(err, m.Token), Body: []byte(err.Error()),
		}) // the other node notices a lost connection
		return
	}
	if c.node.Options.Replica.AwaitKey(m.Token, false) {
		c.AcceptRead(v, from, m)
		return
	}
	kept := *m
	kept.Key = bytes.Clone(m.Key)
	if !c.node.Tasks.Go(len(m.Key), func() { c.node.Options.Replica.AwaitKey(kept.Token, true); c.AcceptRead(v, from, &kept) }) {
		c.node.Reject(from, m, message.StatusOf(op.ErrOverloaded), "")
	}
}

// ServeElements serves another node that reconciles a collection with this one, or replays its hint.
func (c *Coordinator) ServeElements(_ context.Context, _ ring.NodeID, request []byte) ([]byte, error) {
	k, use, err := replica.ParseRequest(request)
	if err != nil {
		return nil, err
	}
	v := c.node.View()
	if v == nil || use == replica.AsTarget && !v.Stores(v.Ring.PartitionOf(k.Token)) {
		return nil, op.ErrNotReady
	}
	answer, err := c.node.Options.Replica.ServeElements(request, replica.MergeRule{})
	if use == replica.AsSource && !c.node.IsSourceOf(k) {
		return nil, op.ErrNotReady
	}
	return answer, err
}
