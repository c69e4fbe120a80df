package writes

import (
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/owner/election"
)

// awaitLeader enters the state leading in a cluster with elections. The write starts one only if the leader is lost.
func (w *writeOp) awaitLeader() {
	node, partition := w.c.node, w.To.Partition
	if pos := node.Followed(w.To.View, partition); pos >= 0 {
		w.purpose.follow(w, pos)
		return
	}
	node.NoteHandover()
	if err := w.whyNotWait(); err != nil {
		w.enter(w.end(err))
		return
	}
	left := w.To.Deadline.RefusesIn(time.Now())
	id, ok := w.park()
	if !ok {
		w.enter(w.end(op.ErrChanging))
		return
	}
	node.Metrics.LeadWaits.Add(1)
	node.Timers.Set(id, inflight.WakeDeadline, left)
	node.Leaders.Want(partition, id)
}

// whyNotWait returns an error if the write would wait for a leader in vain.
func (w *writeOp) whyNotWait() error {
	node := w.c.node
	if w.nested && node.Leaders.Role(w.To.Partition) == election.Transferring {
		return message.ErrMoved // the transfer may be waiting for the transaction of this probe
	}
	if err := w.rep.FindMajority(); err != nil {
		return err
	}
	return node.Options.Replica.WriteError(func() bool { return true }) // such a disk stores no promise
}

// follow passes the write on, and holds its key meanwhile. If it were turned away, the next write of its pipeline
// could find this node elected, and overtake it.
//
// A write is passed on once. Its sender holds the key then, and may be the next leader.
func (clientWrite) follow(w *writeOp, leader int) {
	w.c.node.Redirect(w.To.Partition, w.To.Origin)
	if w.isPassedOn {
		w.enter(w.end(op.ErrChanging))
		return
	}
	w.delegate(leader)
}

func (ProbeDone) follow(w *writeOp, _ int) {
	w.c.node.Redirect(w.To.Partition, 0)
	w.enter(w.end(w.c.node.NotLeader()))
}

func (queryView) follow(w *writeOp, _ int) { w.enter(w.end(op.ErrChanging)) }

// IsMisrouted reports whether the job is a transaction, and another node leads its partition.
func (j *Job) IsMisrouted() bool {
	return j.write == nil && j.c.node.Followed(j.To.View, j.To.Partition) >= 0
}
