package writes

import (
	"fmt"
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/replicate"
	"kvstore/cluster/coordinator/lineage"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// Accept runs a write that another node has forwarded: that node takes this one for the soft
// primary. A fallback runs it only if the message says that it is one.
func (c *Coordinator) Accept(v *quorum.View, from ring.NodeID, m *wire.Message) {
	levels := nodestate.LevelsOf(m).Or(c.node.Defaults())
	o := message.OpNamed(m.Op, c.node.Options.Ops, op.Transaction, lineage.Inquire)
	j, now := c.getJob(v, replica.Key{Token: m.Token, DB: m.DB, Name: m.Key}, o, m.Args, levels), time.Now()
	sender := c.node.PeerIn(v, from)
	extra := deadline.SizeTime(inflight.SizeOf(m.Key, m.Args), len(m.Args))
	sending, age := c.node.SendingOf(sender, m, now, extra)
	left := m.Timeout - age
	if j.To.Deadline = c.node.Deadline(now, left, 0); levels.Limit > 0 { // its way here counts towards no timeout
		j.To.Levels.Timeout = c.node.WriteTimeout() + extra
		j.To.Deadline = c.node.Deadline(now, min(j.To.Levels.Timeout, left), left)
	}
	j.Cmd.Proto, j.Cmd.Kept, j.Cmd.Began, j.isPassedOn = m.Proto, m.Lasting, now, m.Flags&wire.Delegated != 0
	j.To.Origin, j.To.OriginID, j.Sending, j.Cmd.Attempt = from, m.ID, sending, lineage.ReadAttempt(m.Lineage)
	c.node.NoteForwarded(v, j.To.Partition)
	if status, text := j.accept(m); status != wire.OK {
		j.refuseFollowers(status)
		reply := wire.Message{Kind: wire.WriteReply, ID: m.ID, Status: status, Body: []byte(text)}
		_ = c.node.Send(from, v, &reply)
		j.Release()
		return
	}
	if !c.holdAfterStall(j, sender, age) {
		j.begin(true)
	}
}

// accept decides whether this node runs a forwarded write, and which nodes are to acknowledge it.
// Nothing was done if the status is not OK.
func (j *Job) accept(m *wire.Message) (s wire.Status, text string) {
	v, partition := j.To.View, j.To.Partition
	switch {
	case m.Timeout > 0 && (!j.To.Deadline.MayBegin(j.Cmd.Began) || j.c.node.IsAbandoned(j.Sending)):
		return wire.Expired, ""
	case v.Leaving:
		return wire.WrongEpoch, ""
	case m.Flags&wire.Delegated != 0 && j.c.queues.isDelegated(m.Token):
		return wire.NotReplica, ""
	case j.Cmd.Op == nil || !j.Cmd.Op.Write:
		return wire.NotReplica, fmt.Sprintf("operation %q of partition %d", m.Op, partition)
	case v.Local[partition] < 0 && !v.IsFallbackFor(partition, m):
		return j.c.node.MisplacedStatus(v, m), fmt.Sprintf("operation %q of partition %d", m.Op, partition)
	}
	if j.write != nil {
		return j.chooseNodes(&j.write.rep, m), ""
	}
	var trial replicate.Replication // a transaction chooses again for each of its partitions
	trial.Init(j.c.replicas, nil, &j.To)
	return j.chooseNodes(&trial, m), ""
}

// chooseNodes finds out whether enough nodes can acknowledge a forwarded job, and whether its sender suffices.
func (j *Job) chooseNodes(r *replicate.Replication, m *wire.Message) wire.Status {
	err := r.Choose()
	if j.undecided = err == message.ErrUndecided; j.undecided {
		return wire.OK
	}
	if pos := j.To.View.ReplicaPosition(j.To.Partition, j.To.Origin); err == nil && m.Flags&wire.Refuses == 0 && r.SufficesWith(pos) {
		j.To.OriginPos = pos
	}
	if j.c.logs.CoversWrite(j.To.View, j.To.Key.DB, j.To.Levels) {
		j.leaveReplyToLog()
	}
	return message.StatusOf(err)
}
