package coordinator

import (
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/vclock"
)

// WriteReader is a write that reads a quorum. Exactly one of ReadDone and Reconcile ends the read.
type WriteReader interface {
	reader
	// ReadsFor returns the term of a strict leader, or 0, and whether the write stands for a client's read.
	ReadsFor() (collects vclock.Term, isQuery bool)
	// Reconcile takes the nodes that have another head of a large collection.
	Reconcile(with []holder)
}

// ReadForWrite reads the replicas that a write needs, and brings them up to date. saw is an object that is merged
// with their answers, or empty. It is borrowed until the read ends.
func (c *readCoordinator) ReadForWrite(w WriteReader, v *view, key replica.Key, saw []byte, mode op.Mode, timeout time.Duration) {
	level, t := w.Need(v)
	o := c.readOps.Get().(*readOp)
	o.req, o.next, o.args, o.saw = nil, w, o.args[:0], saw
	o.start(v, v.Ring.PartitionOf(key.Token), key, t, op.Levels{R: level, W: op.All, Mode: mode}, timeout)
}
