package txn

import (
	"kvstore/cluster/op"
	"kvstore/storage/vary"
)

// A run on several nodes is committed once all its partitions have voted. Applying it takes up to two more round trips,
// for which the clients of a group need not wait: reads of its keys obey journal.Pending, writes wait for its entries,
// and scans (nodestate.Node.AwaitEffects) and flushes (hold.Answered) wait for its effects.

// answerEarly answers the transactions of a committed run if it is shared, and reports whether it has. The caller then
// ends it in hold.Answered. Events and messages come before a reply, and a level above a majority asks for more than
// the votes prove.
func (d *detached) answerEarly() bool {
	p, isShared := d.programs.(*sharedProgram)
	isQuiet := len(d.after) == 0 && d.publication == nil && d.c.node.Notifies() == 0
	isAllowed := d.job.To.Levels.W == op.Quorum
	mayAnswer := isShared && isQuiet && isAllowed && !vary.Ride.IsSkipped()
	if !mayAnswer || !d.c.node.Options.Replica.Holds().Answered.TryBegin() {
		return false
	}
	p.endIdleGroup()
	p.finish(nil)
	return true
}

// endIdleGroup ends the group unless transactions wait in it. So the next one of a lone client need not wait for this run.
func (p *sharedProgram) endIdleGroup() {
	s, g := &p.c.groups, p.group
	s.mu.Lock()
	defer s.mu.Unlock()
	if g.running == p && len(g.waiting) == 0 {
		s.end(g)
	}
}
