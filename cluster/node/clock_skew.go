package node

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/plural"
)

// clockSkew finds out whether it is this node's clock that is wrong. A node refuses a message whose
// clock is too far ahead, and neither of the two nodes can know which clock is wrong. But a node
// that disagrees with more than half of the others in the same direction most likely has the wrong
// one.
type clockSkew struct {
	mu      sync.Mutex
	seen    map[ring.NodeID]disagreement // guarded by mu; at most one for each member
	verdict atomic.Pointer[string]       // what is wrong; nil or empty when nothing is
}

// disagreement is the last one with another node.
type disagreement struct {
	at    time.Time
	ahead bool // the other clock is ahead of this node's, otherwise behind
}

// skewFor is how long a disagreement counts. Nodes that serve anything exchange messages much more
// often.
const skewFor = 5 * time.Second

// note keeps a disagreement.
func (s *clockSkew) note(id ring.NodeID, ahead bool, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.seen == nil {
		s.seen = make(map[ring.NodeID]disagreement)
	}
	s.seen[id] = disagreement{now, ahead}
}

// judge decides again, among so many other members. It reports whether the verdict has changed.
func (s *clockSkew) judge(others int, now time.Time) (verdict string, changed bool) {
	s.mu.Lock()
	ahead, behind := 0, 0
	for id, d := range s.seen {
		switch {
		case now.Sub(d.at) > skewFor:
			delete(s.seen, id)
		case d.ahead:
			ahead++
		default:
			behind++
		}
	}
	s.mu.Unlock()
	tell := func(where string, n int) string {
		return fmt.Sprintf("this node's clock is more than %v %s those of %d of the %s: check its time (NTP)", hlc.MaxAhead, where, n, plural.Of(others, "other node"))
	}
	switch {
	case 2*ahead > others:
		verdict = tell("behind", ahead)
	case 2*behind > others:
		verdict = tell("ahead of", behind)
	}
	if verdict == s.text() {
		return verdict, false
	}
	s.verdict.Store(&verdict)
	return verdict, true
}

// text returns the last verdict, "" when nothing is wrong.
func (s *clockSkew) text() string {
	if p := s.verdict.Load(); p != nil {
		return *p
	}
	return ""
}

// log judges, and logs a verdict that has changed.
func (s *clockSkew) log(to *zerolog.Logger, others int, now time.Time) {
	switch verdict, changed := s.judge(others, now); {
	case !changed:
	case verdict == "":
		to.Info().Msg("the clocks agree again")
	default:
		to.Error().Msg(verdict)
	}
}

// otherClocks returns the number of members with which this node compares its clock.
func (n *Node) otherClocks(r *ring.Ring) (others int) {
	for i := range r.Members {
		if m := &r.Members[i]; m.ID != n.id.Node && (m.IsVoter() || n.calls.Connected(m.ID)) {
			others++
		}
	}
	return others
}
