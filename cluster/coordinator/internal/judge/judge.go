// Package judge says whether the copy of a replica may answer a read. Every reader asks here.
//
// A reader gathers the doubts in this order, and passes their union to Judge:
//
//	doubts := judge.BeforeLoad(node, view, token)
//	record := load(key)
//	doubts |= judge.AfterLoad(node, token, record) | judge.AtTime(node, record, now)
//
// The order matters. A replica stores an effect first, and then forgets that it was pending. A reader that asked
// after its load could have the old record, and no doubt.
//
// A reader that merges the answers of several replicas judges the union of their doubts.
//
// All functions may be called concurrently.
package judge

import (
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/owner"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// Doubts is a set of reasons why a record may not be the latest committed one.
type Doubts uint8

// The doubts.
const (
	Unfilled      Doubts = 1 << iota // the copy is new, emptied or damaged, and still gets its data
	CatchingUp                       // it has just replaced another copy, at which readers may have seen more
	NoVote                           // it may have lost writes that it has acknowledged, as in a power cut
	PendingEffect                    // a transaction or an entry may be committed, and is not applied to the record yet
	Unvouched                        // the record is of an old term, and arrived after the promise of a newer one; or a mixed log may lack entries
	Expired                          // the record or a field has expired by this clock, or is about to, and only that of the leader counts
)

// Promise is what a read promises its client.
type Promise uint8

// The promises. Each includes those before it.
const (
	SomeValue    Promise = iota // a value that was once written
	Committed                   // no transaction that another client has seen is missing
	Linearizable                // the latest value, which no failover takes back
)

// Verdict is what a copy can do for a read.
type Verdict uint8

// The verdicts.
const (
	Answers     Verdict = iota // it counts towards the quorum
	Abstains                   // another replica has to answer in its place
	NeedsLeader                // no quorum with this copy can answer, and the read goes to the leader
)

// Judge says whether a copy with some doubts may answer a read.
func Judge(d Doubts, p Promise) Verdict {
	switch {
	case d.Has(Unfilled | CatchingUp), d.Has(NoVote) && p == Linearizable:
		return Abstains
	case d.Has(PendingEffect) && p >= Committed, d.Has(Unvouched|Expired) && p == Linearizable:
		return NeedsLeader
	}
	return Answers
}

// Has reports whether d has any of some doubts.
func (d Doubts) Has(some Doubts) bool { return d&some != 0 }

// If returns d if a condition holds, and else no doubt.
func (d Doubts) If(holds bool) Doubts {
	if holds {
		return d
	}
	return 0
}

// BeforeLoad returns the doubts about a key of the local copy that do not depend on its record.
func BeforeLoad(n *nodestate.Node, v *quorum.View, t ring.Token) Doubts {
	p := v.Ring.PartitionOf(t)
	lacks := n.Lacks(v, p)
	ofCopy := Unfilled.If(lacks&owner.LacksPast != 0) | CatchingUp.If(lacks&owner.LacksLatest != 0) | NoVote.If(!n.Votes(p))
	if log := n.MixedLog(v, p); log != nil { // first, because the applier notes the votes of transactions
		vouches, isApplied := log.Vouches(v.Epoch, t)
		ofCopy |= Unvouched.If(!vouches) | PendingEffect.If(!isApplied)
	}
	return ofCopy | PendingEffect.If(n.HasPendingEffect(t))
}

// OfLog returns the further doubts about a key of a database that logs have whole. It comes before BeforeLoad, because the applier notes the votes
// of transactions. The store of a log has only decided records, so AfterLoad has nothing to add.
func OfLog(n *nodestate.Node, v *quorum.View, t ring.Token) Doubts {
	log := n.Options.Logs.Of(v.Ring.PartitionOf(t))
	if log == nil {
		return NoVote
	}
	vouches, isApplied := log.Vouches(v.Epoch, t)
	return NoVote.If(!vouches) | PendingEffect.If(!isApplied)
}

// AfterSync returns the doubts about a key at a follower whose log has applied all entries that a read needs.
func AfterSync(n *nodestate.Node, t ring.Token) Doubts {
	return PendingEffect.If(n.HasPendingEffect(t))
}

// AfterLoad returns the doubts about a record that was just read from the local copy.
func AfterLoad(n *nodestate.Node, t ring.Token, o *vclock.Object) Doubts {
	return Unvouched.If(!n.Vouches(t, o))
}

// AtTime returns the doubts about answering with a record at a time of nodestate.Node.Millis.
func AtTime(n *nodestate.Node, o *vclock.Object, now int64) Doubts {
	return Expired.If(n.MayHaveExpired(o, now))
}
