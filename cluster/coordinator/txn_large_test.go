package coordinator

import (
	"strings"
	"testing"

	"kvstore/tests/need"
)

func TestLargeEffectsPassThroughAnOverflowRecord(t *testing.T) {
	need.Long(t)
	large := strings.Repeat("x", 5<<20)
	for _, key := range []string{"A2", "B2"} { // at the node of the program, and at another one
		inStrictScene(t, func(s *txnScene) {
			s.expect(s.run(s.a, "incr A1; set "+key+" "+large), "1,OK,")
			s.expect(s.run(s.a, "incr A1; get "+key), "2,"+large+",")
			if votes := s.a.node.Metrics.JournalVotes.Load(); votes != 2 {
				t.Errorf("%s: %d of 2 transactions have voted", key, votes)
			}
		})
	}
}
