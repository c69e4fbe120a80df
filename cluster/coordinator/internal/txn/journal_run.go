package txn

import (
	"cmp"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/internal/codec"
	"kvstore/cluster/op"
	"kvstore/cluster/owner/journal"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/ring"
)

// runVotes is what the node of the program needs to commit a run by journal.
type runVotes struct {
	id      journal.ID
	used    map[ring.Partition]bool
	first   ring.Token // of the first step
	several bool       // the steps have used more than one key
	// isStrict says that all keys are strict, and that a run which writes them uses journals. Its branches need
	// no probes, because the votes confirm what they have read.
	isStrict bool
}

func (c *Coordinator) usesJournals() bool { return c.node.KeepsRule(term.Journal) }

func (c *Coordinator) newRunID() journal.ID {
	return journal.ID{Node: c.node.Options.Self, Number: rand.Uint64()}
}

func (d *detached) newVotes() runVotes {
	isAsked := d.c.node.MakesStrict(d.local.v, 0, d.job.To.Levels) && !d.anyCopy
	return runVotes{id: d.c.newRunID(), used: make(map[ring.Partition]bool), isStrict: isAsked && d.c.usesJournals()}
}

func (r *runVotes) noteStep(p ring.Partition, t ring.Token) {
	if len(r.used) == 0 {
		r.first = t
	}
	r.used[p], r.several = true, r.several || t != r.first
}

// voters returns the branches at other nodes that have had steps.
func (d *detached) voters() []*remote {
	return slices.DeleteFunc(slices.Clone(d.remotes), func(r *remote) bool { return r.rounds == 0 })
}

// partitions returns those that the run has used, also for keys that were only probed.
func (d *detached) partitions() map[ring.Partition]bool {
	for _, p := range d.local.partitions {
		d.used[p.partition] = true
	}
	return d.used
}

// commitByJournal commits the run at all its partitions or at none.
func (d *detached) commitByJournal(plan commitPlan) (err error) {
	run, voters := journal.Run{ID: d.id, Partitions: slices.Sorted(maps.Keys(d.partitions()))}, d.voters()
	if slices.ContainsFunc(voters, func(r *remote) bool { return r.call.IsBroken() }) {
		return message.ErrPeerLost
	}
	if err = d.enterRoom(); err != nil {
		return err
	}
	switch plan {
	case journalHere:
		if err = d.local.voteClaimed(run); err == nil {
			d.rideAll()
			err = d.c.await(d.local.commitAlone)
		}
	case journalThere:
		voters[0].send(branchCommitAlone, nil)
		d.c.node.Options.EndTurn()
		if _, err = voters[0].await(); err == message.ErrPeerLost {
			err = d.c.recoverRun(run, false, d.job.To.Levels.W)
		}
	default:
		err = d.commitVoters(run, voters)
	}
	return err
}

// commitVoters commits a run with several branches.
func (d *detached) commitVoters(run journal.Run, voters []*remote) error {
	b, isHere := d.local, len(d.local.keys) > 0
	if isHere { // first, because no other node can bar this branch
		if err := b.voteClaimed(run); err != nil {
			return err
		}
	}
	nodes := d.nodesOf(voters)
	refusal, unsure := d.poll(voters, branchVote, appendPartitions(nil, run.Partitions), b.confirmVote)
	if refusal != nil && d.c.node.KeepsRule(term.All) {
		d.c.forgetAt(nodes, run)
		return refusal
	}
	isCommitted := !unsure
	if isCommitted {
		if d.answerEarly() {
			d.lastRun = true
			defer d.c.node.Options.Replica.Holds().Answered.End()
		}
		d.c.expectReports(run, nodes)
		b.reportsTo = d.c.node.Options.Self
		refusal, unsure = d.poll(voters, d.chooseReporting(), nil, b.apply)
	}
	if unsure || refusal != nil {
		b.end() // its grants would delay the next leader
		return d.c.recoverRun(run, isCommitted, d.job.To.Levels.W)
	}
	if b.reporting == whenTold {
		d.reportInOrder()
	}
	return nil
}

// poll sends a request to the voters, and calls the method of the local branch. A refusal is the error of a
// branch that has done nothing, and unsure says that the outcome at some branch is unknown.
func (d *detached) poll(voters []*remote, method uint8, payload []byte, local func(committer)) (refusal error, unsure bool) {
	for _, r := range voters {
		r.send(method, payload)
	}
	if len(d.local.keys) > 0 {
		unsure = d.local.awaitWork(local) != nil
	} else {
		d.c.node.Options.EndTurn()
	}
	for _, r := range voters {
		if _, err := r.await(); err == message.ErrPeerLost || errors.Is(err, op.ErrTimeout) {
			unsure = true
		} else {
			refusal = cmp.Or(refusal, err)
		}
	}
	return refusal, unsure
}

// nodesOf returns the nodes of the voters, after this one if it has a branch too.
func (d *detached) nodesOf(voters []*remote) (nodes []ring.NodeID) {
	if len(d.local.keys) > 0 {
		nodes = append(nodes, d.c.node.Options.Self)
	}
	for _, r := range voters {
		nodes = append(nodes, r.node)
	}
	return nodes
}

// voteFor serves branchVote.
func (s *served) voteFor(partitions *codec.Reader) error {
	run := journal.Run{ID: s.id.run()}
	if run.Partitions = readPartitions(partitions, s.v); partitions.Failed() {
		return message.ErrConflict
	}
	s.beginWork(run) // other branches may have their entries already
	defer s.c.endWork(run.ID)
	s.voting.Store(true)
	err := s.voteClaimed(run)
	if s.voting.Store(false); err != nil {
		return err
	}
	return s.awaitWork(s.confirmVote)
}

// commitWhole serves branchCommitAlone.
func (s *served) commitWhole() error {
	if err := s.voteClaimed(s.runAlone(s.id.run())); err != nil {
		return err
	}
	return s.c.await(s.commitAlone)
}

// run returns the run of a branch. All its branches have its number as their name.
func (id branchID) run() journal.ID { return journal.ID{Node: id.from, Number: id.name} }
