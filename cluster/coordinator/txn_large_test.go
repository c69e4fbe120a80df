package coordinator

import (
	"fmt"
	"strings"
	"testing"
	"time"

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

func TestLargeEffectsWaitForTheFinalUpgrade(t *testing.T) {
	need.Long(t)
	for _, key := range []string{"A2", "B2"} {
		inStrictScene(t, func(s *txnScene) {
			s.a.node.Options.Protocols, s.b.node.Options.Protocols = speaking(16), speaking(16)
			refused := s.run(s.a, "incr A1; set "+key+" "+strings.Repeat("x", 5<<20))
			if s.flowFor(time.Second); !refused.finished() || !strings.Contains(fmt.Sprint(refused.Err), "finalize") {
				t.Fatalf("%s: %.100q, %v", key, refused.Out, refused.Err)
			}
			s.expect(s.run(s.a, "incr A1; incr "+key), "1,1,")
		})
	}
}
