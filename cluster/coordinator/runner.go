package coordinator

import (
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// runner runs an operation on the object of a key, and adds its effect as an event. The caller holds the
// key's lock, or a claim.
type runner struct {
	to      *replication // has the key, and gets the object
	op      *op.Op
	args    [][]byte
	began   time.Time // the time that the operation sees
	call    op.Run
	scratch *replica.Scratch // valid during the run
	dot     vclock.Dot       // of the event that the run has made
	reserve func(int) error  // of the step that runs, or nil
	proto   uint8
	kept    bool // key and args are copies or last, and the operation may have waited

	incidental bool // of the version that a strict run makes
}

// run runs the operation on the object of s, or on a merge into it.
func (r *runner) run(s *replica.Scratch, o *vclock.Object) error {
	c := r.newCall(s)
	c.Load(o, r.began.UnixMilli(), s.Buf[:0])
	return c.Do(r.op)
}

// newCall prepares a run, except for the value of the key.
func (r *runner) newCall(s *replica.Scratch) *op.Run {
	c := &r.call
	c.Reset()
	c.Args, c.Key, c.DB, c.Proto = r.args, r.to.key.Name, r.to.key.DB, r.proto
	c.ClusterID, c.MaxValue, c.Notifies = r.to.v.ring.ClusterID, r.to.c.o.MaxValue, r.to.c.notifies()
	r.scratch = s
	c.OpenWith(r, nil)
	return c
}

// Collection implements op.Opener.
func (r *runner) Collection(o *vclock.Object) *collection.Copy {
	return r.to.c.o.Replica.Collection(r.scratch, r.to.key, o, r)
}

// NextDot implements collection.Writer.
func (r *runner) NextDot(seen hlc.Timestamp) (vclock.Dot, error) {
	at, err := r.timestamp(seen)
	return vclock.Dot{Node: r.to.c.incarnation(r.to.v, r.to.part), Time: at}, err
}

// Alone implements collection.Writer. Any other member could be a fallback, or hold an old copy.
func (r *runner) Alone() bool { return len(r.to.v.ring.Members) == 1 }

// Vanished serves op.Call.Vanished.
func (r *runner) Vanished() hlc.Timestamp { return r.to.c.o.Replica.Vanished(r.to.key.Token) }

// makeEvent makes the event that the call has decided on, and adds it to the object.
func (r *runner) makeEvent(o *vclock.Object) error {
	c := &r.call
	if c.Does() == op.Edits {
		return collection.Try(func() { r.dot = c.Opened().Seal() })
	}
	seen := o.Context.Newest()
	if c.Context() != nil {
		seen = max(seen, c.Context().Newest())
	}
	at, err := r.timestamp(seen)
	if err != nil {
		return err
	}
	r.dot = vclock.Dot{Node: r.to.c.incarnation(r.to.v, r.to.part), Time: at}
	dropped, err := c.Apply(o, r.dot)
	if open := r.scratch.Opened(); open != nil {
		open.Reload()
	}
	if dropped > 0 {
		r.to.c.Metrics.ContextsBounded.Add(uint64(dropped))
	}
	return err
}

// timestamp returns a timestamp after seen. A write that has not waited began just now, which spares
// a look at the clock.
func (r *runner) timestamp(seen hlc.Timestamp) (hlc.Timestamp, error) {
	if r.kept {
		return r.to.c.o.Clock.After(seen)
	}
	return r.to.c.o.Clock.AfterAt(seen, r.began)
}
