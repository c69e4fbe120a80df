package replog

import (
	"slices"
	"time"

	"kvstore/cluster/raft"
	"kvstore/cluster/ring"
)

const (
	// tickEvery is the time after which a question without an answer is repeated.
	tickEvery = 100 * time.Millisecond
	// restingTicks is the number of ticks of which a log at rest gets one. A node may have hundreds of such logs. One
	// that has not begun gets none.
	restingTicks = 10
)

// runTicks lets all logs share the turn of each tick.
func (s *Set) runTicks(o *Options) {
	ticker := time.NewTicker(tickEvery)
	defer ticker.Stop()
	for {
		select {
		case <-o.Work.Done():
			return
		case <-ticker.C:
		}
		if !o.Work.AwaitRunning(o.Stopped) {
			return
		}
		count, isFull := s.ticks.Add(1), o.DB.WriteError() != nil
		hasTicked := false
		for p, l := range s.load().byPartition {
			hasTurn := isFull || (count+uint64(p))%restingTicks == 0
			if l != nil && (hasTurn && l.HasBegun() || s.restless.has(ring.Partition(p))) {
				l.tick()
				hasTicked = true
			}
		}
		if s.applier.tick(); hasTicked {
			o.EndTurn()
		}
	}
}

// isRestless reports whether the next tick may have something to do. The caller holds mu, and has the driver.
func (l *Log) isRestless() bool {
	switch s := l.Status(); {
	case !l.node.IsAtRest(), l.pace.isSaving, len(l.applier.queue) > 0:
	case len(l.waits.marks) > 0, len(l.waits.admissions) > 0:
	case l.disk.refuses(), l.spaceFlags() != 0:
	case s.AwaitsOrigin, l.needsLeader(s), l.lacksVote(s):
	default:
		return slices.ContainsFunc(l.roster.Load().all, (*peer).isRestless)
	}
	return true
}

// isRestless is Log.isRestless for what concerns a peer.
func (p *peer) isRestless() bool {
	return p.interest.hasNews || len(p.outgoing.queue) > 0 || p.space.isFull.Load()
}

// needsLeader reports whether only a leader, or another leader, can mend this replica or the members. The caller holds mu.
func (l *Log) needsLeader(s Status) bool {
	needsSuccessor := s.IsDamaged && s.IsServing
	needsMembers := !l.node.IsOnTarget() || s.Term == 0 && l.roster.Load().target.HasLosses // or it could not vouch
	return s.IsReplica && (s.HasHole || needsSuccessor || needsMembers)
}

// lacksVote reports whether this replica has to earn its vote, and has no hole. The caller holds mu.
func (l *Log) lacksVote(s Status) bool {
	return l.node.Copy().Standing == raft.Accepts && !s.HasHole && l.isNamed()
}

func (l *Log) tick() {
	l.expirePrepared()
	tellsSpace, isSalvaged := l.reviewSpace(), l.describe().Standing != raft.Votes && l.o.Stores.IsSalvaged(l.o.Partition)
	l.mu.Lock()
	l.node.SetSalvaged(isSalvaged)
	if l.node.NeedsNewTerm() { // so its tenure ends, and the next one has a new term
		l.resign()
	}
	if !l.disk.refusesWrite { // or its messages would pile up
		l.node.Tick()
	}
	for _, p := range l.roster.Load().all {
		p.ticks, p.isHelloOwed = p.ticks+1, p.isHelloOwed || tellsSpace
	}
	l.trim(l.tailLimit())
	l.reviewRest()
	l.reviewPace()
	l.noteChange()
	l.waits.endsAdmissions, l.disk.isRetryDue = true, true
	s, disk, awaitsLeader := l.Status(), l.disk, l.awaitsLeader()
	needsLeader, lacksVote := l.needsLeader(s), l.lacksVote(s)
	if awaitsLeader { // no leader tells a former replica of commits
		l.node.AskToLeave()
	}
	if l.mu.Unlock(); disk.refusesFlush {
		l.awaitFlush(disk.written)
	}
	switch {
	case s.AwaitsOrigin:
		l.awaitOrigin()
	case awaitsLeader, lacksVote:
		l.CallForLeader()
	case needsLeader:
		l.WantLeader()
	}
}
