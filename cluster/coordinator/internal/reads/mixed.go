package reads

import (
	"context"
	"math/bits"

	"kvstore/cluster/coordinator/internal/judge"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// Where logs have only the strict keys, all reads ask the stores; see nodestate.Node.MixesKeys. A store has only committed
// entries, and one log of each majority has all of them. So the newest strict answer counts unless some replica has an unapplied entry
// on the key. Only its log brings a replica up to date.

// concludeMixed is conclude for such a key. It returns false if the key is not strict, so that the read goes on as usual. The
// caller holds mu.
func (o *readOp) concludeMixed() (next readState, isStrict bool) {
	var newest []byte
	for set := o.tally.OK | o.spent; set != 0; set &= set - 1 {
		if record := o.answered[bits.TrailingZeros64(set)].object; isLaterStrict(record, newest) {
			newest = record
		}
	}
	isPending := o.doubts.Has(judge.PendingEffect)
	_, isOfWrite := o.next.(WriteReader)
	needsLog := isOfWrite || isPending
	switch {
	case newest == nil && !isPending:
		return o.state, false
	case o.next != nil && o.collects == 0 && needsLog:
		return o.end(message.ErrStrict), true
	}
	if o.merged.Reset(); newest != nil {
		if err := o.merged.Decode(newest); err != nil {
			return o.end(message.StoreError(err)), true
		}
		o.c.node.Options.Replica.Forget(o.key, &o.merged)
	}
	o.unequal = nil
	return o.reply(), true
}

// isLaterStrict reports whether a record is strict, and follows another one that is strict or nil.
func isLaterStrict(record, other []byte) bool {
	if len(record) == 0 || !vclock.IsStrict(record) {
		return false
	}
	if other == nil {
		return true
	}
	term, at := vclock.PeekStrict(record)
	otherTerm, otherAt := vclock.PeekStrict(other)
	return term > otherTerm || term == otherTerm && at > otherAt
}

// A Sync stands for the answer of another replica only if the reader's log has all entries of that replica's log. That holds before
// the first entry, and while the first replica leads and the other one has acknowledged all.

// logSyncs reports whether the log of a partition lets this node read by Sync, or validate the reads of a peer. That is 0 for this node.
func (c *Coordinator) logSyncs(v *quorum.View, p ring.Partition, peer ring.NodeID) bool {
	log := c.node.MixedLog(v, p)
	if log == nil {
		return true
	}
	switch s := log.Status(); {
	case s.HasHole, s.AwaitsOrigin:
		return false
	case s.Term == 0:
		return true
	case v.Local[p] > 0:
		return peer == 0 || s.Leader == peer
	case !s.IsServing:
		log.WantLeader()
		return false
	}
	return peer == 0 || log.IsLevel(peer)
}

// awaitLog lets a sloppy object wait once until the store has the entries on its key, so that its writer learns of them. It returns
// false if it cannot.
func (t *mergeTask) awaitLog() bool {
	c, v := t.c, t.c.node.View()
	log := c.node.MixedLog(v, v.Ring.PartitionOf(t.key.Token))
	if log == nil || t.pulls > 0 {
		return false
	}
	t.pulls++
	t.Keep()
	return c.node.Tasks.Go(t.Size(), func() {
		ctx, cancel := context.WithTimeout(c.node.Tasks.Context(), c.node.WriteTimeout()/2)
		defer cancel()
		if log.CatchUp(ctx) == nil {
			c.node.AwaitEffects()
		}
		t.runAgain()
	})
}

// checkMixed returns replica.ErrPending for a sloppy object whose key may have become strict.
func (t *mergeTask) checkMixed() error {
	if t.c.node.MayBecomeStrict(t.c.node.View(), t.key.Token) {
		return replica.ErrPending
	}
	return nil
}
