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
	c          *replicaCoordinator
	to         *destination
	cmd        *Command
	call       *op.Run
	scratch    *replica.Scratch // valid during the run
	incidental bool             // of the version that a strict run makes
}

// Command is an operation with its arguments. A write owns it, and lends it to its Runner.
type Command struct {
	Op      *op.Op
	Args    [][]byte
	Began   time.Time       // the time that the operation sees
	Reserve func(int) error // of the step that runs, or nil
	Dot     vclock.Dot      // of the event that the last run has made
	Proto   uint8
	Kept    bool // the key and Args are copies or last, and the operation may have waited
}

// Init ties the runner to a write, for all its uses. Each run leaves its reply and its effect in call.
func (r *runner) Init(c *replicaCoordinator, to *destination, cmd *Command, call *op.Run) {
	r.c, r.to, r.cmd, r.call = c, to, cmd, call
}

// Reset lets go of what the last run has borrowed.
func (r *runner) Reset() {
	r.call.Reset()
	r.scratch = nil
}

// Run runs the operation on the object of s, or on a merge into it.
func (r *runner) Run(s *replica.Scratch, o *vclock.Object) error {
	c := r.newCall(s)
	c.Load(o, r.cmd.Began.UnixMilli(), s.Buf[:0])
	return c.Do(r.cmd.Op)
}

// newCall prepares a run, except for the value of the key.
func (r *runner) newCall(s *replica.Scratch) *op.Run {
	c := r.call
	c.Reset()
	c.Args, c.Key, c.DB, c.Proto = r.cmd.Args, r.to.Key.Name, r.to.Key.DB, r.cmd.Proto
	c.ClusterID, c.MaxValue, c.Notifies = r.to.View.Ring.ClusterID, r.c.node.Options.MaxValue, r.c.node.Notifies()
	r.scratch = s
	c.OpenWith(r, nil)
	return c
}

// Collection implements op.Opener.
func (r *runner) Collection(o *vclock.Object) *collection.Copy {
	return r.c.node.Options.Replica.Collection(r.scratch, r.to.Key, o, r)
}

// NextDot implements collection.Writer.
func (r *runner) NextDot(seen hlc.Timestamp) (vclock.Dot, error) {
	at, err := r.timestamp(seen)
	return vclock.Dot{Node: r.c.node.Incarnation(r.to.View, r.to.Partition), Time: at}, err
}

// Alone implements collection.Writer. Any other member could be a fallback, or hold an old copy.
func (r *runner) Alone() bool { return len(r.to.View.Ring.Members) == 1 }

// Vanished serves op.Call.Vanished.
func (r *runner) Vanished() hlc.Timestamp { return r.c.node.Options.Replica.Vanished(r.to.Key.Token) }

// MakeEvent makes the event that the call has decided on, and adds it to the object.
func (r *runner) MakeEvent(o *vclock.Object) error {
	c := r.call
	if c.Does() == op.Edits {
		return collection.Try(func() { r.cmd.Dot = c.Opened().Seal() })
	}
	seen := o.Context.Newest()
	if c.Context() != nil {
		seen = max(seen, c.Context().Newest())
	}
	at, err := r.timestamp(seen)
	if err != nil {
		return err
	}
	r.cmd.Dot = vclock.Dot{Node: r.c.node.Incarnation(r.to.View, r.to.Partition), Time: at}
	dropped, err := c.Apply(o, r.cmd.Dot)
	if open := r.scratch.Opened(); open != nil {
		open.Reload()
	}
	if dropped > 0 {
		r.c.node.Metrics.ContextsBounded.Add(uint64(dropped))
	}
	return err
}

// timestamp returns a timestamp after seen. A write that has not waited began just now, which spares
// a look at the clock.
func (r *runner) timestamp(seen hlc.Timestamp) (hlc.Timestamp, error) {
	if r.cmd.Kept {
		return r.c.node.Options.Clock.After(seen)
	}
	return r.c.node.Options.Clock.AfterAt(seen, r.cmd.Began)
}
