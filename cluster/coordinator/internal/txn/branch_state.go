package txn

import "kvstore/storage/invariant"

// branchState says how far a branch has got with its commit. A branch may end in any state.
//
//	directly    running → stored
//	by journal  running → voted → applied → released
type branchState uint8

const (
	running  branchState = iota // its effects are only in its working copies
	stored                      // they are stored here, without a journal
	voted                       // its entries hold its keys
	applied                     // the effects of the entries are stored here, and not sent yet
	released                    // the entries hold nothing
)

// stateBefore has the only state that each later one can follow.
var stateBefore = [...]branchState{stored: running, voted: running, applied: voted, released: applied}

func (s branchState) String() string {
	return [...]string{"running", "stored", "voted", "applied", "released"}[s]
}

func (b *branch) enter(next branchState) {
	if invariant.Enabled && b.state != stateBefore[next] {
		panic("branch: " + b.state.String() + " is followed by " + next.String())
	}
	b.state = next
}

// effect is the most that the steps of a branch have done. Its values travel in the answers of a branch.
type effect uint8

const (
	noEffect     effect = iota
	plainEffect         // a key of the default mode is written
	strictEffect        // a strict key is written
)

func (b *branch) wrote() bool { return b.effect != noEffect }

// content says whose steps a branch runs.
type content uint8

const (
	oneTxn        content = iota
	dequeuedTxn           // see writes.Dequeued
	batchOfWrites         // see writeBatch
	groupOfTxns           // see groupCommit
)

// isRunByQueue reports whether the queue of the job's key runs the branch, so that no other write can pass it.
func (b *branch) isRunByQueue() bool { return b.runs == dequeuedTxn || b.runs == batchOfWrites }

func (b *branch) hasSeveralClients() bool { return b.runs == batchOfWrites || b.runs == groupOfTxns }

// company says whether other branches depend on a direct commit.
type company uint8

const (
	alone    company = iota // the branch may still refuse
	together                // others commit at the same time, so it stores its effects if it can at all
	forced                  // and it has done so although another node may have written in between
)

// trust says on what a branch may rely without a probe. Its values travel in the requests to a branch.
type trust uint8

const (
	trustNothing trust = iota // other branches may commit on what this one shows
	trustAnyCopy              // the program only reads, at a level for which one replica suffices
	trustLeader               // its own commit confirms what it shows; see detached.probeAll
	trustPause                // only in the request for a vote: the run rests on its pause; see pause_seal.go
)

// reporting says when a branch reports the events of its effects.
type reporting uint8

const (
	atCommit reporting = iota
	whenTold           // by releaseChanges; see change_order.go
)
