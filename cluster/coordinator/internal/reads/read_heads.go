package reads

import (
	"bytes"
	"errors"
	"math/bits"

	"kvstore/cluster/coordinator/internal/judge"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// ErrHeadsDiffer ends a read whose answers are heads of a collection that differ. Only the elements can
// tell what the merged collection is. A client's read goes on as a query, a write reconciles, and any
// other Reader gets this error.
var ErrHeadsDiffer = errors.New("the replicas of a large collection differ")

// readPages is what a read knows about a large collection.
type readPages struct {
	unequal []Holder // whose heads differ from the one that the read is about
	aborted bool     // the operation needs pages that are not in this node's memory
	agreed  uint64   // then, the digest of the head that the answers have
}

// Holder is a node that has answered a read.
type Holder struct {
	ID       ring.NodeID
	Fallback bool
}

// Collection implements op.Opener. The pages are those of the local copy. If the object is another
// node's, or has been written since, the operation aborts at the first page that does not match.
func (o *readOp) Collection(object *vclock.Object) *collection.Copy {
	o.scratch = o.c.node.Options.Replica.Borrow()
	return o.c.node.Options.Replica.Collection(o.scratch, o.key, object, nil)
}

// Flushed implements op.Flusher.
func (o *readOp) Flushed() hlc.Timestamp { return o.c.node.Options.Replica.Horizon(o.key.DB) }

// abort leaves the read to a query. After an outline, which has no digest, it begins again with the whole record.
func (o *readOp) abort(object *vclock.Object) {
	if o.aborted = true; object.Omitted == 0 {
		o.agreed = object.Digest()
	}
}

// ran ends a run of the operation that has opened a collection.
func (o *readOp) ran(object *vclock.Object, err error) {
	if err != nil {
		_, o.req.NeedsQuery = errors.AsType[*replica.Wait](err)
		o.abort(object)
	}
	o.c.node.Options.Replica.Release(o.scratch)
	o.scratch = nil
}

// comparesHeads reports whether the answers cannot simply be merged: one is only the head of a
// collection. Or the read serves a write on a copy that is being filled, whose values may have
// been removed long ago. The caller holds mu.
func (o *readOp) comparesHeads() bool {
	mayBeCollected := !o.takesOutrun && o.c.node.MayBeCollected(o.partition, o.key.Token, o.saw)
	if vclock.IsPaged(o.saw) || len(o.unequal) > 0 || mayBeCollected {
		return true
	}
	for set := o.tally.OK | o.spent; set != 0; set &= set - 1 {
		if vclock.IsPaged(o.answered[bits.TrailingZeros64(set)].object) {
			return true
		}
	}
	return false
}

// ownHead returns the object that the other answers have to equal: that of the local copy if there
// is one, else that of a replica. The caller holds mu.
func (o *readOp) ownHead() []byte {
	replicas := o.tally.OK &^ o.assigned.ByFallbacks()
	local := o.local >= 0 && replicas>>uint(o.local)&1 != 0
	_, isWrite := o.next.(WriteReader)
	switch {
	case isWrite && (len(o.saw) > 0 || !local):
		return o.saw
	case local:
		return o.answered[o.local].object
	}
	return o.answered[quorum.First(o.tally.OK, replicas)].object
}

// compareHeads is conclude for heads. A fallback has only the parts since its replica went down, so
// it counts as equal unless it knows of an unseen write. The caller holds mu.
func (o *readOp) compareHeads() readState {
	own := o.ownHead()
	if o.merged.Reset(); len(own) > 0 {
		if err := o.merged.Decode(own); err != nil {
			return o.end(message.StoreError(err))
		}
	}
	differ := uint64(0)
	for set := o.tally.OK; set != 0; set &= set - 1 {
		pos := bits.TrailingZeros64(set)
		theirs := o.answered[pos].object
		if !bytes.Equal(vclock.Visible(theirs), vclock.Visible(own)) && (o.assigned.Fallback[pos] == 0 || o.unseen(theirs)) {
			differ |= 1 << uint(pos)
		}
	}
	switch isOutvoted := len(o.unequal) == 0 || o.fresh.MetBy(o.tally.OK&^o.doubtful); {
	case differ == 0 && isOutvoted:
		return o.reply()
	case len(o.unequal) > 0:
		return o.end(ErrHeadsDiffer)
	}
	for set := differ; set != 0; set &= set - 1 {
		pos := bits.TrailingZeros64(set)
		o.unequal = append(o.unequal, Holder{o.v.NodeAt(o.partition, pos, &o.assigned).ID, o.assigned.Fallback[pos] != 0})
	}
	return o.askOthers(differ)
}

// askOthers asks further replicas in place of those that differ, if enough of them answer promptly.
// So a write does not wait until a replica that is far behind has caught up. The caller holds mu.
func (o *readOp) askOthers(differ uint64) readState {
	_, prompt := o.v.Reachable(o.partition)
	others := prompt &^ differ &^ o.tally.Bad &^ o.doubtful &^ o.assigned.ByFallbacks()
	if o.next == nil || differ>>uint(o.local)&1 != 0 || !o.fresh.MetBy(others) {
		return o.end(ErrHeadsDiffer)
	}
	o.levels.Mode = op.Strict // a fallback cannot outvote a replica
	o.tally.OK &^= differ
	o.tally.Bad |= differ
	if o.met() {
		return o.reply()
	}
	return o.ask()
}

// Query is a client's read that has to run at one replica. Key and Args are borrowed.
type Query struct {
	Key     replica.Key
	Args    [][]byte
	Agreed  uint64 // the digest of the head that the answers have, or 0
	Strict  bool   // only the leader can answer
	Pending bool   // a transaction may be about to make the key strict
	Large   bool   // the value may take long to read
	// IsCurrent says that the local store has had all that a replicated log had committed when the read began.
	IsCurrent bool
}

// In returns the query with the key and the arguments of a request that repeats it.
func (q Query) In(r *op.Request) Query {
	q.Key.Name, q.Args = r.Key, r.Args
	return q
}

func (o *readOp) isLarge() bool {
	newest := o.merged.Newest()
	isLong := newest != nil && len(newest.Value) > op.Large
	return o.merged.Collection.Used || len(o.unequal) > 0 || isLong
}

// handOver passes a read that heads could not answer to a query or to its write, and reports
// whether it has. No lock is held.
func (o *readOp) handOver() bool {
	if len(o.unequal) > 0 && o.err == nil {
		o.c.node.Options.Missed(o.partition) // other replicas have answered in their place
	}
	headsDiffer := o.err != nil && o.err != term.ErrSuperseded && len(o.unequal) > 0
	if !o.aborted && !headsDiffer {
		return false
	}
	switch next := o.next.(type) {
	case nil:
		mayLackEntries := o.linearizable && o.doubts.Has(judge.Unvouched) && o.c.node.MixesKeys(o.v)
		pending := o.doubts.Has(judge.PendingEffect) || mayLackEntries
		strict := pending || o.linearizable && o.merged.Term != 0
		o.c.writes.StartQuery(o.req, Query{Key: o.key, Args: o.args, Agreed: o.agreed, Strict: strict, Pending: pending, Large: o.isLarge()})
	case WriteReader:
		next.Reconcile(o.unequal)
	default:
		o.c.node.Options.Missed(o.partition)
		next.ReadDone(nil, ErrHeadsDiffer)
	}
	return true
}
