package reads

import (
	"errors"
	"slices"
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/coordinator/internal/judge"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/storage/pieces"
)

// readHere answers a read for which the local copy suffices, if memory has it.
func (c *Coordinator) readHere(v *quorum.View, partition ring.Partition, r *op.Request, key replica.Key) bool {
	if !c.runHere(v, partition, r, key, r.Args, time.Time{}) {
		return false
	}
	r.Err = nil
	r.Done.Complete(r)
	return true
}

// Preview sets r.Out to the reply that the local copy has for a read, or empties it. That reply may be stale. A Sight
// gets its version. Preview does not wait, and does not complete the request.
func (c *Coordinator) Preview(v *quorum.View, r *op.Request) {
	key, local := replica.Key{Token: ring.TokenOf(r.DB, r.Key), DB: r.DB, Name: r.Key}, c.node.Options.Replica
	if r.Out, r.NeedsQuery = r.Out[:0], false; v.Local[v.Ring.PartitionOf(key.Token)] < 0 {
		return
	}
	before, now := local.MarkOf(key), time.Now()
	s, ready, err := local.TryRead(key)
	defer local.Release(s)
	switch {
	case !ready, err != nil, !c.borrowRead(v, r, key, r.Args, now).runOnce(&s.Object, s.Buf[:0]):
		r.Out = r.Out[:0]
	case r.Sight == nil, !r.Found:
	case c.txns.HasGroups():
		r.Sight.Version = local.NoteVersion(s, key, before, c.node.Millis(now))
	default:
		r.Sight.Version = replica.Version(s)
	}
}

// mayGlance reports whether the local copy suffices for a glance at what is written under a lead.
func (c *Coordinator) mayGlance(lead ring.Partition, g op.LocalRead) bool {
	now := time.Now()
	c.node.NoticePause(now)
	_, leads := c.node.Owner.Lead(lead)
	isCurrent := !c.node.IsUnsettled(lead) && !c.node.ExpectsRefusal(now)
	return isCurrent && (leads || g == op.LocalReadAlways)
}

// runHere runs a read on the local copy, if memory has it and no other copy can be better. It leaves the reply in r.
// at is the time of the read, zero for now.
func (c *Coordinator) runHere(v *quorum.View, partition ring.Partition, r *op.Request, key replica.Key, args [][]byte, at time.Time) bool {
	if judge.Judge(judge.BeforeLoad(c.node, v, key.Token), judge.Linearizable) != judge.Answers {
		return false
	}
	s, ready, err := c.node.Options.Replica.TryRead(key)
	ready = ready || r.Op.Outline && c.node.Options.Replica.TryOutline(s, key)
	if !ready && r.Sight != nil {
		r.Sight.WasCold = true
	}
	if now := c.node.View(); !ready || now != v && now.Changed(partition, v) {
		c.node.Options.Replica.Release(s)
		return false
	}
	if err != nil { // the other replicas may know better
		c.node.Options.Replica.Release(s)
		return false
	}
	read := c.borrowRead(v, r, key, args, at)
	read.doubts = judge.AfterLoad(c.node, key.Token, &s.Object)
	ran := read.runOnce(&s.Object, s.Buf[:0])
	if c.node.Options.Replica.Release(s); ran {
		r.Needs = c.node.Options.Flusher.Of(uint64(key.Token))
	}
	return ran
}

// borrowRead returns a read that asks no replica, for one call of runOnce.
func (c *Coordinator) borrowRead(v *quorum.View, r *op.Request, key replica.Key, args [][]byte, at time.Time) *readOp {
	o := c.readOps.Get().(*readOp)
	o.v, o.key, o.args, o.req, o.now = v, key, append(o.args[:0], args...), r, at
	return o
}

// runOnce runs the operation on a local object, and gives the read back. It reports whether the request has its reply.
func (o *readOp) runOnce(object *vclock.Object, buf []byte) bool {
	o.run(object, buf)
	ran := !o.aborted
	o.v, o.req, o.now, o.readPages, o.doubts = nil, nil, time.Time{}, readPages{}, 0
	o.call.Reset()
	o.c.readOps.Put(o)
	return ran
}

// readLocal reads the local copy: at once, if memory has it. Else a worker reads it, and the read waits for
// it as for another node: it can be hedged, go on without the local copy, and time out. The caller holds
// mu.
func (o *readOp) readLocal(pos int) readState {
	r := o.c.node.Options.Replica
	o.note(judge.BeforeLoad(o.c.node, o.v, o.key.Token))
	s, ready, err := r.TryRead(o.key)
	defer r.Release(s)
	if ready || o.tryOutline(pos, s) {
		return o.loaded(pos, s, err)
	}
	if !o.register() {
		return o.end(op.ErrOverloaded)
	}
	o.loading = true
	o.then.load = &localRead{op: o, id: o.id, pos: pos, key: o.key, due: o.clock().Add(o.deadline.Patience(o.clock()))}
	o.then.load.key.Name = slices.Clone(o.key.Name) // it may outlive the read
	return readCollecting
}

// loaded takes the local copy. The caller holds mu.
func (o *readOp) loaded(pos int, s *replica.Scratch, err error) readState {
	bit := uint64(1) << uint(pos)
	o.loading = false
	if v := o.c.node.View(); v != o.v && v.Changed(o.partition, o.v) {
		o.wrongRing(pos) // this node may not store the partition any more
	} else if err != nil {
		err = message.StoreError(err)
		if errors.Is(err, op.ErrCorrupt) {
			o.damaged = true
			o.c.node.Metrics.CorruptReads.Add(1)
		}
		o.fail(pos, err)
	} else {
		o.c.node.IgnoreForeign(o.v, o.partition, s)
		o.take(pos, s)
	}
	switch {
	case !o.validatedBySync(bit) && !o.met():
		return o.ask()
	case o.tally.OK|o.spent == bit && o.next == nil && !o.takesOutrun:
		o.run(&s.Object, s.Buf[:0])
		return o.end(nil)
	}
	return o.conclude()
}

// take notes the local copy as an answer. The caller holds mu.
func (o *readOp) take(pos int, s *replica.Scratch) {
	a := &o.answered[pos]
	a.object = a.object[:0]
	if !s.Object.Empty() {
		a.object = pieces.Append(a.object, message.Record(s))
		o.note(judge.AfterLoad(o.c.node, o.key.Token, &s.Object))
	}
	// The other replicas have as much to read before they can say that theirs is the same.
	if more := deadline.TransferTime(len(a.object)); more > 0 {
		o.now = time.Now() // reading it has taken some
		o.deadline.AllowWork(o.now, more)
	}
	o.tally.OK |= 1 << uint(pos)
}

// localRead reads the local copy from the disk. Its readOp may have ended, and serve another request,
// before the disk answers.
type localRead struct {
	op  *readOp
	id  uint64
	pos int
	key replica.Key
	due time.Time
}

// Key implements replica.Reader.
func (t *localRead) Key() replica.Key { return t.key }

// Keep implements replica.Reader.
func (t *localRead) Keep() {}

// Late implements replica.Reader.
func (t *localRead) Late() bool {
	t.op.mu.Lock()
	defer t.op.mu.Unlock()
	return t.op.id != t.id || t.op.state == readRepairing || time.Now().After(t.due)
}

// Loaded implements replica.Reader.
func (t *localRead) Loaded(s *replica.Scratch, err error) {
	o := t.op
	o.step(t.id, func() readState {
		if o.state == readRepairing {
			return o.state
		}
		return o.loaded(t.pos, s, err)
	})
}

// ReadStore runs a read on the local copy, of which a replicated log knows that it is current. It leaves the reply in r, and does
// not complete the request. It returns false if memory lacks the value, or if that may have expired.
func (c *Coordinator) ReadStore(v *quorum.View, r *op.Request, key replica.Key, args [][]byte) bool {
	local := c.node.Options.Replica
	s, ready, err := local.TryRead(key)
	defer local.Release(s)
	ready = ready || r.Op.Outline && local.TryOutline(s, key)
	return ready && err == nil && c.borrowRead(v, r, key, args, time.Time{}).runOnce(&s.Object, s.Buf[:0])
}

// isLogged reports whether a database has a replicated log. Only that brings its stores up to date, each at its own pace.
func (c *Coordinator) isLogged(v *quorum.View, db uint8) bool {
	return c.node.LogsDatabase(v.Ring, db)
}
