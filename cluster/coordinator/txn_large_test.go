package coordinator

import (
	"strings"
	"testing"
	"time"

	"kvstore/tests/need"
)

func TestTransactionBeyondTheJournalIsCountedOrRefused(t *testing.T) {
	need.Long(t)
	large := strings.Repeat("x", 5<<20)
	for _, key := range []string{"A2", "B2"} { // at the node of the program, and at another one
		inStrictScene(t, func(s *txnScene) {
			program, counted := "incr A1; set "+key+" "+large, &s.a.node.Metrics.LargeTransactions
			s.a.node.SetRefuseLargeTransactions(true)
			s.expect(s.run(s.a, "set A3 "+large), "OK,") // one key cannot tear
			refused := s.run(s.a, program)
			if s.flowFor(time.Second); !refused.finished() || refused.Err == nil {
				t.Fatalf("%s: not refused: %q", key, refused.Out)
			}
			s.expect(s.run(s.a, "incr A1; incr "+key), "1,1,")
			s.a.node.SetRefuseLargeTransactions(false)
			if s.expect(s.run(s.a, program), "2,OK,"); counted.Load() != 1 {
				t.Errorf("%s: %d are counted", key, counted.Load())
			}
		})
	}
}

func TestDeletedValuesDoNotCountForTheJournal(t *testing.T) {
	inStrictScene(t, func(s *txnScene) {
		addWriteOps(s.a.node.Options.Ops)
		addWriteOps(s.b.node.Options.Ops)
		s.a.node.SetRefuseLargeTransactions(true)
		for _, key := range []string{"A1", "B1"} {
			s.expect(s.run(s.a, "set "+key+" "+strings.Repeat("x", 5<<20)), "OK,")
		}
		s.expect(s.run(s.a, "del A1; del B1; incr A2"), ",,1,")
		s.expect(s.run(s.a, "incr A1; incr B1"), "1,1,")
	})
}
