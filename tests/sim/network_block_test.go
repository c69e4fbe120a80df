package sim

import (
	"testing"
	"time"
)

// A replica misses a write behind a short block. TCP brings that write afterwards if the connection
// has lasted, and else never. Hints and comparisons come later than this test looks.
func TestBlockLosesMessagesOnlyWithTheirConnection(t *testing.T) {
	for _, isCut := range []bool{false, true} {
		runScene(t, nil, func(s *scene) {
			s.awaitSettled()
			order := s.preferenceList("k")
			primary, last := order[0], order[2]
			s.set(primary, sloppily, Acknowledged)
			s.runFor(time.Second)
			s.net.Block(primary, last)
			s.set(primary, sloppily, Acknowledged)
			if s.runFor(10 * time.Millisecond); isCut {
				s.net.Cut(primary, last)
			}
			s.net.Unblock(primary, last)
			s.runFor(5 * time.Millisecond)
			if hasArrived := s.inspect() && s.replicasEqual(); hasArrived == isCut {
				t.Errorf("the connection was cut: %v; the write has arrived: %v", isCut, hasArrived)
			}
		})
	}
}
