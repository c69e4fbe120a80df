package reads

import (
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// WriteReader is a write that reads a quorum. Exactly one of ReadDone and Reconcile ends the read.
type WriteReader interface {
	Reader
	// ReadsFor returns the term of a strict leader, or 0, and whether the write stands for a client's read.
	ReadsFor() (collects vclock.Term, isQuery bool)
	// Reconcile takes the nodes that have another head of a large collection.
	Reconcile(with []Holder)
}

// ReadForWrite reads the replicas that a write needs, and brings them up to date. saw is an object that is merged
// with their answers, or empty. It is borrowed until the read ends. l has the mode and the times.
func (c *Coordinator) ReadForWrite(w WriteReader, v *quorum.View, key replica.Key, saw []byte, l op.Levels) {
	level, t := w.Need(v)
	o := c.readOps.Get().(*readOp)
	o.req, o.next, o.args, o.saw = nil, w, o.args[:0], saw
	o.start(v, v.Ring.PartitionOf(key.Token), key, t, op.Levels{R: level, W: op.All, Mode: l.Mode, Limit: l.Limit}, l.Timeout)
}

// ReadKey reads a key for this node itself. The key is borrowed until then is called, and the object is valid
// during that call. Of a large collection it is the head.
func (c *Coordinator) ReadKey(k replica.Key, l op.Levels, then func(*vclock.Object, error)) {
	v, own := c.node.View(), &ownRead{k.Token, l.R, then}
	_, t := own.Need(v)
	o := c.readOps.Get().(*readOp)
	o.req, o.next, o.args = nil, own, o.args[:0]
	o.start(v, v.Ring.PartitionOf(k.Token), k, t, l, l.Timeout)
}

// headsAgain is the time that writes get to reach all replicas, before ReadAgreed compares their heads again.
const headsAgain = 5 * time.Millisecond

// ReadAgreed is ReadKey, but waits until the replicas of a large collection agree. l.Timeout bounds that.
func (c *Coordinator) ReadAgreed(k replica.Key, l op.Levels, then func(*vclock.Object, error)) {
	deadline := time.Now().Add(l.Timeout)
	c.ReadKey(k, l, func(o *vclock.Object, err error) {
		switch l.Timeout = time.Until(deadline) - headsAgain; {
		case err != ErrHeadsDiffer:
			then(o, err)
		case l.Timeout <= 0:
			then(nil, op.ErrTimeout)
		default:
			time.AfterFunc(headsAgain, func() {
				c.ReadAgreed(k, l, then)
				c.node.Options.EndTurn()
			})
		}
	})
}

// ownRead is the reader of ReadKey.
type ownRead struct {
	token ring.Token
	level op.Level
	then  func(*vclock.Object, error)
}

func (r *ownRead) Need(v *quorum.View) (op.Level, quorum.Tally) {
	t, _ := quorum.NewReadTally(r.level, &v.Placements[v.Ring.PartitionOf(r.token)])
	return r.level, t
}

func (r *ownRead) ReadDone(o *vclock.Object, err error) { r.then(o, err) }

// A copy that has missed writes holds deadlines that clients have extended since. So a key counts as
// expired only when a quorum agrees: by a read (ConfirmExpiry), or by acknowledging the write that
// replaces the value (Change.Expired).

// ConfirmExpiry reads a quorum, and tells then whether a key has a deadline that has passed here. That is
// false too if the read fails. No fallback counts: it holds nothing, and would agree with any copy.
// then must not block. The key is borrowed until it is called.
func (c *Coordinator) ConfirmExpiry(k replica.Key, deadline int64, then func(confirmed bool, err error)) {
	levels, timeout := c.node.LevelsAndTimeout(op.Levels{}, false)
	level := op.Quorum
	if levels.R == op.LocalOne || levels.R == op.LocalQuorum {
		level = op.LocalQuorum
	}
	c.ReadKey(k, op.Levels{R: level, W: op.One, Mode: op.Strict, Timeout: timeout, Limit: levels.Limit}, func(o *vclock.Object, err error) {
		var shown int64
		if err == nil {
			_, shown = o.Shown()
		}
		then(shown == deadline, err)
	})
}
