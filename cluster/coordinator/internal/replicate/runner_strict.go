package replicate

import (
	"math"
	"time"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/op"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/replica"
	"kvstore/cluster/rpc/ping"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// RunStrict is Run at the leader of a strict key. The end of an expired value becomes the effect if the
// operation has none. inherited is the key's deadline if an earlier term has set it, else 0. Just after a
// deadline RunStrict does nothing, and returns message.ErrExpiring.
func (r *Runner) RunStrict(s *replica.Scratch, o *vclock.Object, forced bool) (inherited int64, err error) {
	if o.Empty() || o.Carried != 0 { // else the context has the time that the next version must exceed
		if err := r.c.node.Options.Clock.Observe(max(o.Carried, r.c.node.Options.Replica.Collected(r.to.Key.Token))); err != nil {
			return 0, err
		}
	}
	now, was := r.to.Grant.Tenure.Millis(r.cmd.Began), o.Term
	_, end := o.Shown()
	if end != 0 && (o.Inherited || was != r.to.Grant.Tenure.Term) {
		inherited = end
	}
	if was != 0 && vclock.Expired(end, now) {
		switch r.doubt = r.c.node.Options.Terms.Doubt(r.to.Grant.Tenure, r.to.Key.Token, end, inherited != 0); {
		case r.doubt == 0:
		case r.cmd.Op.Prepares:
			now = end - 1 // it leaves the end of the value to the next operation
		default:
			return 0, message.ErrExpiring
		}
	}
	r.incidental = r.isIncidental(o)
	c := r.newCall(s)
	c.Load(o, now, s.Buf[:0])
	c.MarkStrict(forced)
	if !r.cmd.Op.Prepares { // that tells of the record as it is
		o.Term = r.to.Grant.Tenure.Term // a collection has to know
	}
	err = r.do()
	o.Term = was
	// A strict record is decided once a majority holds it in this term, which every reply waits for.
	mustWrite := vclock.Expired(end, now)
	if was == 0 {
		mustWrite = c.IsForced()
	}
	if err != nil || c.Does() != op.NoEffect || !mustWrite {
		return inherited, err
	}
	if !c.Exists {
		inherited, r.incidental = 0, r.incidental || o.Incidental // a read that ends a value asks for nothing
	}
	return inherited, c.Imply()
}

// briefDoubt is a wait that costs other requests less than a run that is void.
const briefDoubt = 2 * time.Millisecond

// Doubt follows message.ErrExpiring. It returns the longest time until the operation can run. Only for a brief one may
// the caller keep what requests on other keys need.
func (r *Runner) Doubt() (left time.Duration, isBrief bool) { return r.doubt, r.doubt <= briefDoubt }

// MakeVersion is MakeEvent for a strict key.
func (r *Runner) MakeVersion(o *vclock.Object, inherited int64) error {
	if err := r.MakeEvent(o); err != nil {
		return err
	}
	if r.isOutOfTouch() {
		return op.ErrNoQuorum
	}
	if o.Strict = (vclock.Strict{Term: r.to.Grant.Tenure.Term, Incidental: r.incidental, Barred: recentBar(o)}); inherited != 0 {
		_, deadline := o.Shown()
		o.Inherited = deadline == inherited
	}
	if !r.c.node.KeepsRule(term.Later) && len(o.Siblings) == 1 && !o.Collection.Used {
		o.Siblings[0].Time = hlc.FromMillis(r.call.Now) + hlc.Timestamp(r.c.node.Metrics.StrictWrites.Load()&math.MaxUint16)
		o.Context.Reset()
		o.Context.Add(o.Siblings[0].Dot)
	}
	if r.cmd.Op.After != nil && !r.call.IsImplied() {
		r.call.Object = o
		r.cmd.Op.After(&r.call.Call)
	}
	r.c.node.Metrics.StrictWrites.Add(1)
	return nil
}

// Carry makes an object a version of the present term. It stays the same event for clients, and an absent key stays
// absent.
func (r *Runner) Carry(o *vclock.Object, inherited int64) error {
	at, err := r.timestamp(o.Time())
	if r.isOutOfTouch() {
		return op.ErrNoQuorum
	}
	if err == nil && o.Empty() {
		_, err = o.Update(vclock.Dot{Node: vclock.Blank, Time: at}, nil, vclock.Sibling{Kind: vclock.Tombstone})
	}
	o.Strict = vclock.Strict{Term: r.to.Grant.Tenure.Term, Inherited: inherited != 0, Incidental: o.Incidental || o.Term == 0, Carried: at, Barred: recentBar(o)}
	r.cmd.Dot = vclock.Dot{Node: r.c.node.Incarnation(r.to.View, r.to.Partition), Time: at}
	if r.to.Key.DB != replica.Journals {
		r.c.node.Metrics.StrictCarries.Add(1)
	}
	return err
}

// recentBar returns the bar that the next version of an object keeps.
func recentBar(o *vclock.Object) hlc.Timestamp {
	if o.Barred == 0 || o.Time().Millis()-o.Barred.Millis() > nodestate.RetryWithin.Milliseconds() {
		return 0
	}
	return o.Barred
}

// TouchWithin returns how long a leader makes versions after another replica has last heard from it. It leaves the
// answer to an idle ping more time than a write has.
func TouchWithin(members int) time.Duration { return ping.IdleEvery(members) + 1500*time.Millisecond }

// isOutOfTouch reports whether the other replicas may have abandoned this node, as during a pause. They may
// then have collected the tombstone that would replace its version. The version has its time already.
func (r *Runner) isOutOfTouch() bool {
	return r.to.View.IsOutOfTouch(r.to.Partition, r.c.node.Uptime()-TouchWithin(len(r.to.View.Peers)))
}

// A transaction is all or nothing only on strict keys, so one strict key makes the others strict too. Their
// records say that no client has asked for it, and a cache may evict them.

// isIncidental reports whether the version that follows held is incidental; see vclock.Strict.
func (r *Runner) isIncidental(held *vclock.Object) bool {
	wasAsked := held.Term != 0 && !held.Incidental
	if wasAsked || !r.to.Levels.Raised {
		return false
	}
	return !r.c.node.HasStrictPrefix(r.to.Key.Name)
}

// Settles reports whether the last run, a write without an effect, has to store its record in the present term. That
// keeps a write which has timed out at a former leader from undoing it. A full disk does so only for GETEX and for deleted keys,
// so that removals of elements go on.
func (r *Runner) Settles() bool {
	return r.call.IsForced() || !r.call.Exists || !r.c.node.Options.Replica.RefusesGrowth()
}
