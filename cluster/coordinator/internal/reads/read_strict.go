package reads

import (
	"math/bits"

	"kvstore/cluster/coordinator/internal/judge"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/vclock"
)

// readStrict is what a linearizable read has beside the rest.
type readStrict struct {
	linearizable bool         // only replicas that vote may answer
	collects     vclock.Term  // of the leader that reads; 0 for other reads
	repairs      bool         // some answers stand for acknowledged repairs
	differs      bool         // some replica has answered with an older record
	doubts       judge.Doubts // about the records that count, and their repairs
}

// chooseStrict decides whether the read is linearizable. The caller holds mu.
func (o *readOp) chooseStrict() {
	o.readStrict = readStrict{}
	isForClient := o.next == nil
	if w, ok := o.next.(WriteReader); ok {
		o.collects, isForClient = w.ReadsFor()
	}
	o.linearizable = o.collects != 0 || isForClient && o.c.node.IsLinearizable(o.v, o.partition, o.levels.Mode, o.levels.R)
}

// promise returns what the read promises. The caller holds mu.
func (o *readOp) promise() judge.Promise {
	switch {
	case o.linearizable:
		return judge.Linearizable
	case meetsEachMajority(o.levels.R, &o.v.Placements[o.partition]):
		return judge.Committed
	}
	return judge.SomeValue
}

// meetsEachMajority reports whether a read at a level sees each write that a quorum has acknowledged.
func meetsEachMajority(l op.Level, place *quorum.Placement) bool {
	return 2*l.Count(place.N, bits.OnesCount64(place.Local)) >= place.N
}

// note keeps the doubts about the record of a replica that counts. A leader needs no word of pending effects, because
// it waits for them. Without mixed logs, so does any write. The caller holds mu.
func (o *readOp) note(d judge.Doubts) {
	o.doubts |= d & judge.Unvouched
	if !d.Has(judge.PendingEffect) || judge.Judge(judge.PendingEffect, o.promise()) != judge.NeedsLeader {
		return
	}
	if o.next == nil || o.collects == 0 && o.c.node.MixesKeys(o.v) {
		o.doubts |= judge.PendingEffect
	}
}

// needsLeader reports whether a client's read must not answer with an object.
func (o *readOp) needsLeader(object *vclock.Object, now int64) bool {
	doubts := o.doubts
	if object.Term != 0 {
		doubts |= judge.AtTime(o.c.node, object, now)
	}
	if doubts == 0 {
		return false
	}
	p, promise := o.v.Ring.PartitionOf(o.key.Token), judge.Committed
	if o.v.Placements[p].N == 1 { // no other leader can have decided otherwise
		doubts &^= judge.Unvouched
	}
	mayBeStrict := object.Term != 0 || o.c.node.MixesKeys(o.v)
	if l, _ := o.c.node.LevelsAndTimeout(o.req.Effective, false); mayBeStrict && o.c.node.IsLinearizable(o.v, p, l.Mode, l.R) {
		promise = judge.Linearizable
	}
	return judge.Judge(doubts, promise) == judge.NeedsLeader
}
