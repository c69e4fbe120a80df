package replicate

import (
	"errors"
	"time"

	"kvstore/cluster/coordinator/lineage"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/replica"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/budget"
)

// Runner runs an operation on the object of a key, and adds its effect as an event. The caller holds the
// key's lock, or a claim.
type Runner struct {
	c          *Coordinator
	to         *Target
	cmd        *Command
	call       *op.Run
	scratch    *replica.Scratch // valid during the run
	doubt      time.Duration    // see Doubt
	incidental bool             // of the version that a strict run makes
}

// Command is an operation with its arguments. A write owns it, and lends it to its Runner.
type Command struct {
	Op      *op.Op
	Args    [][]byte
	Began   time.Time       // the time that the operation sees
	Reserve func(int) error // of the step that runs, or nil
	Dot     vclock.Dot      // of the event that the last run has made
	Attempt lineage.Attempt
	Proto   uint8
	Kept    bool // the key and Args are copies or last, and the operation may have waited
	Blocks  bool // the run has a goroutine and no lock, and what it saw is checked afterwards
}

// Init ties the runner to a write, for all its uses. Each run leaves its reply and its effect in call.
func (r *Runner) Init(c *Coordinator, to *Target, cmd *Command, call *op.Run) {
	r.c, r.to, r.cmd, r.call = c, to, cmd, call
}

// Reset lets go of what the last run has borrowed.
func (r *Runner) Reset() {
	r.call.Reset()
	r.scratch = nil
}

// Admit returns message.ErrLost if an attempt must not take effect on an object.
func (r *Runner) Admit(a lineage.Attempt, o *vclock.Object) error {
	if a.MayRunOn(o) || !r.c.node.KeepsRule(term.Bar) {
		return nil
	}
	return message.ErrLost
}

// hides reports whether the run has to hide a first attempt.
func (r *Runner) hides() bool {
	return r.cmd.Attempt.Rerun.Hides() && !r.call.Strict() && r.c.node.KeepsRule(term.Hide)
}

// Run runs the operation on the object of s, or on a merge into it.
func (r *Runner) Run(s *replica.Scratch, o *vclock.Object) error {
	c := r.newCall(s)
	c.Load(o, r.cmd.Began.UnixMilli(), s.Buf[:0])
	return r.do()
}

// do runs the operation on the loaded key. It is a read if it is such a step of a transaction.
func (r *Runner) do() error {
	if !r.cmd.Op.Write {
		r.c.node.Metrics.CountSiblings(r.call)
	}
	return r.call.Do(r.cmd.Op)
}

// newCall prepares a run, except for the value of the key.
func (r *Runner) newCall(s *replica.Scratch) *op.Run {
	c := r.call
	c.Reset()
	c.Args, c.Key, c.DB, c.Proto = r.cmd.Args, r.to.Key.Name, r.to.Key.DB, r.cmd.Proto
	c.ClusterID, c.MaxValue, c.Notifies = r.to.View.Ring.ClusterID, r.c.node.Options.MaxValue, r.c.node.Notifies()
	r.scratch = s
	c.OpenWith(r, nil)
	return c
}

// Collection implements op.Opener.
func (r *Runner) Collection(o *vclock.Object) *collection.Copy {
	c := r.c.node.Options.Replica.Collection(r.scratch, r.to.Key, o, r)
	if r.hides() {
		c.Repeat(r.cmd.Attempt.Rerun.After)
	}
	return c
}

// NextDot implements collection.Writer.
func (r *Runner) NextDot(seen hlc.Timestamp) (vclock.Dot, error) {
	at, err := r.timestamp(seen)
	return vclock.Dot{Node: r.c.node.Incarnation(r.to.View, r.to.Partition), Time: at}, err
}

// Alone implements collection.Writer. Any other member could be a fallback, or hold an old copy.
func (r *Runner) Alone() bool { return len(r.to.View.Ring.Members) == 1 }

// Vanished serves op.Call.Vanished.
func (r *Runner) Vanished() hlc.Timestamp { return r.c.node.Options.Replica.Vanished(r.to.Key.Token) }

// MakeEvent makes the event that the call has decided on, and adds it to the object.
func (r *Runner) MakeEvent(o *vclock.Object) error {
	if !r.call.IsUpkeep() {
		return r.addEvent(o)
	}
	changed := o.Changed()
	err := r.addEvent(o)
	if err == nil {
		o.NoteUpkeep(changed)
	}
	return err
}

func (r *Runner) addEvent(o *vclock.Object) error {
	c := r.call
	if r.hides() && !c.Renews() {
		o.Hide(r.cmd.Attempt.Rerun.After + 1)
	}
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
func (r *Runner) timestamp(seen hlc.Timestamp) (at hlc.Timestamp, err error) {
	o := &r.c.node.Options
	for {
		if r.cmd.Blocks || r.cmd.Kept {
			at, err = o.Clock.After(seen)
		} else {
			at, err = o.Clock.AfterAt(seen, r.cmd.Began)
		}
		if err != nil {
			err = o.Replica.WaitForClock(o.Clock, err)
		} else {
			err = o.Replica.WaitForFlush(r.to.Key.DB)
		}
		if err == nil && !r.cmd.Blocks && !r.cmd.Op.Prepares { // a run under claims waits before its commit
			err = o.Replica.WaitForPause(r.to.Key.DB)
		}
		wait, waits := err.(*replica.Wait)
		if !waits || !r.cmd.Blocks {
			return at, err
		}
		wait.Prepare()
	}
}

// Situation implements collection.Writer.
func (r *Runner) Situation() collection.Situation {
	c, v, partition := r.c, r.to.View, r.to.Partition
	sole, settled := r.call.Strict() || r.Alone(), v.Local[partition] >= 0 && !c.node.IsUnsettled(r.to.Lead())
	s := collection.Situation{
		Self:      c.node.Incarnation(v, partition),
		Sole:      sole,
		Filled:    v.Local[partition] >= 0 && c.node.Owner.Lacks(partition) == 0,
		First:     v.Local[partition] == 0 && settled,
		Unsettled: !sole && !settled,
	}
	if r.to.IsApart() {
		s.Centres = v
	}
	return s
}

// Rules returns how the events of the run are made; see collection.RulesOf.
func (r *Runner) Rules() vclock.Rules {
	if r.call.Strict() || r.Alone() {
		return vclock.Rules{}
	}
	isDistant := r.to.View.Placements[r.to.Partition].NumDCs > 1
	return vclock.Rules{Sums: true, Distant: isDistant, KeepsDeadlines: true, Fractions: true, Horizon: r.c.node.Options.Replica.Collected(r.to.Key.Token)}
}

// Reserve implements op.Reserver. A write that finds memory short sleeps only on a worker, without the lock
// of its key. On an event loop it would hold up all other requests.
func (r *Runner) Reserve(bytes int) error {
	if r.cmd.Reserve != nil {
		return r.cmd.Reserve(bytes)
	}
	if r.scratch.MayBlock {
		return budget.Reserve(bytes)
	}
	err := budget.TryReserve(bytes)
	if errors.Is(err, budget.ErrShort) {
		return new(replica.Wait)
	}
	return err
}
