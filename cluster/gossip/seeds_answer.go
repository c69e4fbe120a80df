package gossip

import (
	"slices"
	"time"
)

// SeedAnswer is the last answer of one address of a seed.
type SeedAnswer struct {
	Seed, Addr string
	// Text continues a sentence whose subject is the seed.
	Text string
	// Lasted is how long the seed has given answers of this kind.
	Lasted time.Duration

	err   error // a seedError, or nil if it has accepted this node
	isNew bool  // it refuses this member, and has no cluster itself
	since time.Time
}

func (a SeedAnswer) obstacle() obstacle { return obstacleOf([]error{a.err}) }

// Accepts reports whether the seed has let this node in.
func (a SeedAnswer) Accepts() bool { return a.err == nil }

// Refuses reports whether a node runs there, and keeps this one out.
func (a SeedAnswer) Refuses() bool { return a.obstacle() > absent }

// MayBeForeign reports whether the seed refuses, and has not said that it is a new node.
func (a SeedAnswer) MayBeForeign() bool { return a.Refuses() && !a.isNew }

// IsForeign reports whether the seed is known to be a member of another cluster.
func (a SeedAnswer) IsForeign() bool { return a.obstacle() == otherRing }

func errorsOf(answers []SeedAnswer) (errs []error) {
	for _, a := range answers {
		if a.err != nil {
			errs = append(errs, a.err)
		}
	}
	return errs
}

// SeedAnswers returns the answers of Options.Seeds, without this node. It is nil until they have been asked.
func (m *Members) SeedAnswers() []SeedAnswer {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.seeds)
}

// keepAnswers completes a result of askAll for SeedAnswers.
func (m *Members) keepAnswers(answers []SeedAnswer) {
	now, earlier := time.Now(), map[string]SeedAnswer{}
	for _, a := range m.SeedAnswers() {
		earlier[a.Addr] = a
	}
	for i := range answers {
		a := &answers[i]
		a.Text, a.since = m.describe(*a), now
		if last, isKnown := earlier[a.Addr]; isKnown && last.obstacle() == a.obstacle() && last.isNew == a.isNew {
			a.since, a.Lasted = last.since, now.Sub(last.since)
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.seeds = answers
}

func (m *Members) describe(a SeedAnswer) string {
	switch why := a.obstacle(); {
	case why == noObstacle:
		return "has answered"
	case why == waiting:
		return "waits for other nodes too"
	case why == absent:
		return "was not reached: " + oneLine(a.err)
	case a.isNew:
		return "is a new node that has not joined; its log says why"
	case why == otherPassword && !m.isNew(): // a member proves only its key
		return "is in another cluster, or has another password"
	default:
		return explain(why, m.o.Self.Name, m.o.Label, a.err)
	}
}
