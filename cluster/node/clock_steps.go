package node

import (
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/gossip/health"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/ping"
	"kvstore/cluster/vclock/hlc"
)

const (
	// witnessPings is for how many idle pings the clock of a silent node still counts.
	witnessPings = 3
	// trustedAbsence is the time between two runs up to which a node believes the clock of its machine. After a longer
	// one it first compares clocks with another node, or waits for that for witnessWithin.
	trustedAbsence, witnessWithin = time.Minute, 3 * time.Second
)

// clockSteps lets the other nodes judge the steps of this machine's clock; see package hlc.
type clockSteps struct {
	n           *Node
	awaitsUntil atomic.Pointer[time.Time] // a witness, after a long absence; else nil
	isLeading   bool                      // as logged by tick
}

func (s *clockSteps) members() int {
	if r := s.n.ring.Load(); r != nil {
		return len(r.Members)
	}
	return 0
}

// begin precedes the first timestamp of a run.
func (s *clockSteps) begin() {
	now, clock := time.Now(), s.n.clock
	if s.members() > 1 && clock.Physical(now).Sub(clock.Last().Time()) > trustedAbsence {
		until := now.Add(witnessWithin)
		s.awaitsUntil.Store(&until)
		clock.Distrust()
	}
}

func (s *clockSteps) poll(physical, now time.Time) (against []ring.NodeID, others int) {
	return s.n.clocks.Poll(physical.UnixNano(), now, witnessPings*ping.IdleEvery(s.members()))
}

// isDisputed implements hlc.Options.Disputed. A node that hears no other one has only its own clock to go by.
func (s *clockSteps) isDisputed(physical, now time.Time) bool {
	against, others := s.poll(physical, now)
	until := s.awaitsUntil.Load()
	lacksWitness := others == 0 && until != nil && now.Before(*until)
	return len(against) > others || lacksWitness
}

// heard takes the report of another node.
func (s *clockSteps) heard(id ring.NodeID, r health.Report, sent time.Time) {
	n, now := s.n, time.Now()
	n.clocks.Pong(id, r.Wall, r.Slowest, sent)
	if n.clock.Review() == nil && n.clocks.Agrees(id, n.clock.Physical(now).UnixNano(), now) {
		n.clock.Follow(r.Clock)
	}
}

// tick is called several times a second, by one goroutine.
func (s *clockSteps) tick(log *zerolog.Logger) {
	n, now := s.n, time.Now()
	if n.clock.Review() != nil {
		against, _ := s.poll(n.clock.Physical(now), now)
		for _, id := range against {
			n.ping(id) // its clock may have stepped too
		}
		return
	}
	switch lead := n.clock.Lead(); {
	case !s.isLeading && lead > maxSettle:
		s.isLeading = true
		log.Warn().Stringer("lead", lead.Round(time.Second)).Msg("the clock was set back: the node serves, but keeps new tombstones until the time has caught up with them")
	case s.isLeading && lead <= hlc.MaxAhead:
		s.isLeading = false
		log.Info().Msg("the time has caught up with the timestamps")
	}
}

// ClockLead returns how far the node's timestamps are ahead of the clock of its machine.
func (n *Node) ClockLead() time.Duration { return n.clock.Lead() }
