package coordinator

import (
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/version"
)

// A copy that has missed writes holds deadlines that clients have extended since. So a key counts as
// expired only when a quorum agrees: by a read (ConfirmExpiry), or by acknowledging the write that
// replaces the value (Change.Expired).

// ConfirmExpiry reads a quorum, and tells then whether a key has a deadline that has passed here. That is
// false too if the read fails. then must not block. The key is borrowed until it is called.
func (c *Coordinator) ConfirmExpiry(k replica.Key, deadline int64, then func(confirmed bool)) {
	v := c.view.Load()
	levels, timeout := c.levels(op.Levels{}, false)
	e := &expiryRead{key: k, deadline: deadline, level: op.Quorum, then: then}
	if levels.R == op.LocalOne || levels.R == op.LocalQuorum {
		e.level = op.LocalQuorum
	}
	level, t := e.need(v)
	read := c.reads.Get().(*readOp)
	read.req, read.next, read.args = nil, e, read.args[:0]
	read.start(v, v.ring.PartitionOf(k.Token), k, t, op.Levels{R: level, W: op.One, Mode: levels.Mode}, timeout)
}

// expiryRead is the read of ConfirmExpiry.
type expiryRead struct {
	key      replica.Key
	deadline int64
	level    op.Level
	then     func(confirmed bool)
}

// need implements reader.
func (e *expiryRead) need(v *view) (op.Level, tally) {
	t, _ := newTally(e.level, &v.placements[v.ring.PartitionOf(e.key.Token)])
	return e.level, t
}

// readDone implements reader.
func (e *expiryRead) readDone(o *version.Object, err error) {
	var deadline int64
	if err == nil {
		_, deadline = o.Shown()
	}
	e.then(deadline == e.deadline)
}

// endsExpired reports whether a write replaces a value that had expired when it ran, and is the one to
// report that. The caller holds the key's lock.
func (w *writeOp) endsExpired(s *replica.Scratch, k replica.Key, ranAt int64) bool {
	// Below a majority, the acknowledgements do not show what this copy has missed.
	return w.c.o.Replica.OwesExpiry(s, k, ranAt) && (w.levels.W.IsMajority(w.v.placements[w.part].n) || !w.v.isUnsettled(w.part))
}
