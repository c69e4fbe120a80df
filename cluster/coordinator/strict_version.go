package coordinator

import (
	"math"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/replica"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// runStrict is run at the leader of a strict key. The end of an expired value becomes the effect if the
// operation has none. inherited is the key's deadline if an earlier term has set it, else 0.
func (r *runner) runStrict(s *replica.Scratch, o *vclock.Object, forced bool) (inherited int64, err error) {
	if o.Empty() || o.Carried != 0 { // else the context has the time that the next version must exceed
		if err := r.to.c.o.Clock.Observe(max(o.Carried, r.to.c.o.Replica.Collected(r.to.key.Token))); err != nil {
			return 0, err
		}
	}
	now, was := r.to.grant.Tenure.Millis(r.began), o.Term
	_, end := o.Shown()
	if end != 0 && (o.Inherited || was != r.to.grant.Tenure.Term) {
		if inherited = end; was != 0 && now > end && r.to.c.keeps(term.Margin) {
			end += term.ExpiryMargin.Milliseconds()
		}
	}
	expired := end != 0 && now > end
	if end != 0 && !expired && r.to.c.notifies()&op.EventChange != 0 {
		r.reportEnd(o, time.Duration(end+1-now)*time.Millisecond)
	}
	r.incidental = r.to.isIncidental(o)
	c := r.newCall(s)
	c.LoadUntil(o, now, end, s.Buf[:0])
	c.MarkStrict(forced)
	o.Term = r.to.grant.Tenure.Term // a collection has to know
	err = c.Do(r.op)
	o.Term = was
	// A strict record is decided once a majority holds it in this term, which every reply waits for.
	mustWrite := expired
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

// reportEnd reports a change when a value ends that the leader keeps beyond its deadline. Caches have
// dropped it at the deadline, and may be reading it again.
func (r *runner) reportEnd(o *vclock.Object, left time.Duration) {
	if _, deadline := o.Shown(); !vclock.Expired(deadline, time.Now().UnixMilli()) {
		return
	}
	c, key, name := r.to.c, r.to.key, keyName{r.to.key.DB, string(r.to.key.Name)}
	if _, due := c.lingering.LoadOrStore(name, true); !due {
		key.Name = []byte(name.name)
		time.AfterFunc(left, func() {
			c.lingering.Delete(name)
			c.o.Changed(&Change{Key: key})
			c.o.EndTurn()
		})
	}
}

// makeVersion is makeEvent for a strict key.
func (r *runner) makeVersion(o *vclock.Object, inherited int64) error {
	if err := r.makeEvent(o); err != nil {
		return err
	}
	if r.to.isOutOfTouch() {
		return op.ErrNoQuorum
	}
	if o.Strict = (vclock.Strict{Term: r.to.grant.Tenure.Term, Incidental: r.incidental}); inherited != 0 {
		_, deadline := o.Shown()
		o.Inherited = deadline == inherited
	}
	if !r.to.c.keeps(term.Later) && len(o.Siblings) == 1 && !o.Collection.Used {
		o.Siblings[0].Time = hlc.FromMillis(r.call.Now) + hlc.Timestamp(r.to.c.Metrics.StrictWrites.Load()&math.MaxUint16)
		o.Context.Reset()
		o.Context.Add(o.Siblings[0].Dot)
	}
	if r.op.After != nil && !r.call.IsImplied() {
		r.call.Object = o
		r.op.After(&r.call.Call)
	}
	r.to.c.Metrics.StrictWrites.Add(1)
	return nil
}

// carry makes an object a version of the present term. It stays the same event for clients.
func (r *runner) carry(o *vclock.Object, inherited int64) error {
	at, err := r.timestamp(o.Time())
	if r.to.isOutOfTouch() {
		return op.ErrNoQuorum
	}
	o.Strict = vclock.Strict{Term: r.to.grant.Tenure.Term, Inherited: inherited != 0, Incidental: o.Incidental, Carried: at}
	r.to.c.Metrics.StrictCarries.Add(1)
	return err
}

// TouchWithin is how long a leader makes versions after another replica has last heard from it. It exceeds
// the silence that ends a connection, so it stops only a leader that has not noticed that end yet.
const TouchWithin = 2500 * time.Millisecond

// isOutOfTouch reports whether the other replicas may have abandoned this node, as during a pause. They may
// then have collected the tombstone that would replace its version. The version has its time already.
func (r *replication) isOutOfTouch() bool {
	since, list := int64(r.c.Uptime()-TouchWithin), r.v.lists[r.part]
	for _, member := range list {
		p := r.v.peers[member]
		isNew := p.contact.heard.Load() == 0 && p.reachNow() != Down && p.reachNow() != Unknown
		if p.id != r.v.self && (isNew || p.contact.touch.Load() > since) {
			return false
		}
	}
	return r.v.placements[r.part].n > 1
}
