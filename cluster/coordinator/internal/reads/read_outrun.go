package reads

import (
	"errors"
	"math/bits"

	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/vclock"
)

// When a cache has abandoned a data centre, all copies there are outrun, and are filled at once. A local read that
// finds too few whole copies therefore begins again, and takes the answers of outrun ones.
//
// Their values from after the collected horizon are as good as those of any copy that lags. An older value may have been
// deleted, so the read evicts it. Hiding it would not suffice: DEL would find nothing, and the fill would bring it back.

// mayTakeOutrun reports whether a read that lacks answers may get them from outrun copies. The caller holds mu.
func (o *readOp) mayTakeOutrun() bool {
	isLocal := o.levels.R.IsNearby() && !o.linearizable && !o.others
	if o.takesOutrun || !isLocal {
		return false
	}
	wasRefused := errors.Is(o.failure, op.ErrNoQuorum) && o.c.node.MayEvict(o.key.Name)
	return wasRefused || o.c.node.IsOutrun(o.partition, o.key.Name)
}

// screenOutrun evicts the key if the answers have an old value. Otherwise it returns false, and the read concludes
// as usual. The caller holds mu.
func (o *readOp) screenOutrun() (next readState, isDecided bool) {
	if _, err := o.merge(); err != nil {
		return o.end(err), true
	}
	if o.merged.Term != 0 {
		return o.askWholeCopies(), true
	}
	horizon := o.c.node.Collected(o.v, o.key.Token)
	isOld := o.merged.HasValueUpTo(horizon)
	for set := o.tally.OK; set != 0; set &= set - 1 { // a merge of heads does not tell which elements stay
		object := o.answered[bits.TrailingZeros64(set)].object
		isOld = isOld || vclock.IsPaged(object) && vclock.PeekOldest(object) <= horizon
	}
	if !isOld {
		return o.state, false
	}
	if err := o.merged.Contest(horizon); err != nil {
		return o.end(err), true
	}
	if !o.register() {
		return o.end(op.ErrOverloaded), true
	}
	if here := o.tally.OK & (1 << uint(o.local)); o.next != nil && here != 0 { // a write goes on from the local record
		o.fresh.Groups[1], o.fresh.NumGroups = quorum.Group{Members: here, Need: 1}, 2
	}
	o.enc, o.blocking, o.unequal = o.merged.Append(o.enc[:0]), true, nil
	return o.repairAll(o.tally.OK), true
}

// askWholeCopies begins a client's read of a strict key again, with as many replicas of any data centre. Such a key
// cannot be evicted here, and the data centres that went on have all its writes. The caller holds mu.
func (o *readOp) askWholeCopies() readState {
	if o.next != nil {
		return o.end(op.ErrNoQuorum)
	}
	o.takesOutrun, o.levels.R, o.levels.Mode = false, op.Level(o.fresh.Groups[0].Need), op.Strict
	return o.restart()
}
