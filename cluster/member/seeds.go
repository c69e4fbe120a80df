package member

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"kvstore/cluster/gossip"
)

// A node that is a cluster by itself does not serve while a seed keeps it out, because its operator believes that it is
// part of the seed's cluster. A larger cluster serves: a stranger at an old address must not stop it. The refusal of a
// new node does not count, because that node serves nobody.

// ErrAlone says that the directory is a cluster of one node, and that a seed belongs to another one.
var ErrAlone = errors.New("the directory is a cluster of its own")

const (
	// seedsWithin is how long a start waits for a refusal to end. A new node of 0.7.0 cannot say that it is new, and
	// with a password it refuses until it has asked for the key.
	seedsWithin = 3 * time.Second
	// refusedFor is how long a seed may keep out a node that serves. Such a new node with a wrong setting gives up
	// sooner. foreignFor applies to a member of another cluster, which gives up at once if it is alone too.
	refusedFor, foreignFor = 20 * time.Second, 3 * time.Second
	// How often a node looks at the answers: while it starts, and afterwards.
	startLookEvery, lookEvery = 20 * time.Millisecond, time.Second
)

// Seed is an address of Options.Join, and its last answer.
type Seed struct {
	Addr     string
	Answer   string // continues a sentence whose subject is the seed
	IsMember bool   // of this node's cluster
}

// Seeds returns the seeds other than this node.
func (m *Member) Seeds() (seeds []Seed) {
	members := map[string]string{}
	if r := m.ring.Load(); r != nil {
		for _, other := range r.Members {
			members[m.Located(other).Gossip] = other.Name
		}
	}
	for _, a := range m.seedAnswers() {
		seed := Seed{Addr: a.Addr, Answer: a.Text}
		if name, isMember := members[a.Addr]; isMember && !a.Refuses() {
			seed.Answer, seed.IsMember = "is the member "+name, true
		} else if why := m.founder.objectionAt(a.Addr); why != nil && a.Accepts() {
			seed.Answer = "begins no cluster with this node: " + why.Error()
		}
		seeds = append(seeds, seed)
	}
	return seeds
}

// seedAnswers leaves out the addresses that gossip has from the ring.
func (m *Member) seedAnswers() []gossip.SeedAnswer {
	return slices.DeleteFunc(m.gossip.SeedAnswers(), func(a gossip.SeedAnswer) bool { return !slices.Contains(m.o.Join, a.Seed) })
}

func (m *Member) isAloneWithSeeds() bool {
	r := m.ring.Load()
	return r != nil && len(r.Members) == 1 && len(m.o.Join) > 0
}

// checkSeeds returns ErrAlone if a seed has refused for one time, or has been foreign for another.
func (m *Member) checkSeeds(refused, foreign time.Duration) error {
	for _, a := range m.seedAnswers() {
		hasRefusedForLong := a.MayBeForeign() && a.Lasted >= refused
		if hasRefusedForLong || a.IsForeign() && a.Lasted >= foreign {
			return fmt.Errorf("%w, and the seed %s %s", ErrAlone, a.Addr, a.Text)
		}
	}
	return nil
}

// AwaitSeeds returns once a node that is a cluster by itself may serve, or with ErrAlone. A later refusal ends the process.
func (m *Member) AwaitSeeds() error {
	for ; m.isAloneWithSeeds(); time.Sleep(startLookEvery) {
		if err := m.checkSeeds(seedsWithin, 0); err != nil {
			return err
		}
		if m.gossip.SeedAnswers() != nil && m.checkSeeds(0, 0) == nil {
			m.work.Go(m.watchSeeds)
			break
		}
	}
	return nil
}

func (m *Member) watchSeeds() {
	for m.isAloneWithSeeds() {
		if err := m.checkSeeds(refusedFor, foreignFor); err != nil {
			m.ending.giveUp(err)
			return
		}
		select {
		case <-m.work.Done():
			return
		case <-time.After(lookEvery):
		}
	}
}
