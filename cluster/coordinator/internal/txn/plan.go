package txn

// commitPlan is a way in which a run ends. The names say which branches commit, and how.
type commitPlan uint8

const (
	directHere        commitPlan = iota // this node's branch stores its effects in one batch
	directEverywhere                    // all branches store their effects at the same time
	journalHere                         // this node's branch, the only one, votes and applies
	journalThere                        // the only branch does so at another node
	journalEverywhere                   // all branches vote, and then all apply
	applyVoted                          // this node's branch applies the entries of its vote

	// These store nothing.
	discard          // the program has discarded its effects
	confirmDiscarded // likewise, but probes have to confirm what it has read
	rerunDetached    // the run needs a goroutine
	rerunStrict      // the next run makes all keys strict
)

// runPlace says where a run is when it ends.
type runPlace uint8

const (
	underLocks    runPlace = iota // on an event loop, which cannot wait
	underClaims                   // on the goroutine of its program
	toldToCommit                  // at a branch that has got branchCommit or branchCommitHeld
	toldToJournal                 // at a branch that has got branchCommitAlone
)

// shape is all that decides how a run commits.
type shape struct {
	place       runPlace
	discarded   bool
	effect      effect // the most of all branches
	severalKeys bool   // in all branches together
	mayJournal  bool   // nothing rules the journal out
	strictRun   bool   // all keys of all branches were strict from the start
	remotes     int    // branches at other nodes
	voters      int    // those of them that have had steps

	// Of this node's branch:
	hasKeys   bool
	hasStrict bool // it has used a strict key that other nodes replicate
	allStrict bool
	voted     bool
}

// planCommit decides how a run commits.
func planCommit(s shape) commitPlan {
	switch {
	case s.place == toldToJournal:
		return journalHere
	case s.voted:
		return applyVoted

	case s.discarded && s.place == underClaims:
		return confirmDiscarded
	case s.discarded && s.hasStrict:
		return rerunDetached
	case s.discarded:
		return discard

	case s.place != toldToCommit && s.needsJournal():
		switch isHere := s.voters == 0; {
		case !s.strictRun && !(isHere && s.allStrict):
			return rerunStrict
		case isHere:
			return journalHere
		case s.voters == 1 && !s.hasKeys:
			return journalThere
		}
		return journalEverywhere

	case s.remotes > 0:
		return directEverywhere
	}
	return directHere
}

// needsJournal reports whether a failure could tear the run, and a journal can prevent that.
func (s *shape) needsJournal() bool { return s.mayTear() && s.mayJournal }

func (s *shape) mayTear() bool {
	hasOtherNodes := s.remotes > 0 || s.hasStrict
	return s.effect == strictEffect && s.severalKeys && hasOtherNodes
}

// shape describes a run as far as one branch knows it.
func (b *branch) shape(place runPlace) shape {
	isOneEntry := b.isLogged && len(b.partitions) <= 1
	return shape{
		place: place, effect: b.effect, severalKeys: len(b.keys) > 1, mayJournal: b.c.usesJournals() && !isOneEntry,
		hasKeys: len(b.keys) > 0, hasStrict: b.hasStrict(), allStrict: b.isAllStrict(), voted: b.state == voted,
	}
}

// isOneEntry reports whether one entry of a replicated log can have all of the run.
func (d *detached) isOneEntry() bool { return d.isLogged() && len(d.partitions()) <= 1 }

// shape describes the run with all its branches.
func (d *detached) shape() shape {
	s := d.local.shape(underClaims)
	s.discarded, s.severalKeys, s.strictRun, s.remotes = d.discarded, d.several, d.isStrict, len(d.remotes)
	s.mayJournal = (d.isStrict || d.c.usesJournals() && !d.flushed) && !d.isOneEntry()
	for _, r := range d.remotes {
		s.effect, s.voters = max(s.effect, r.effect), s.voters+min(r.rounds, 1)
	}
	return s
}
