package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"
)

func TestStrictListingsNeedAMajority(t *testing.T) {
	inClusterScope(t, func(s manyKeys) {
		s.expect("set k 1 -> OK")
		s.machines[1].kill()
		s.runFor(5 * time.Second)
		s.expect("dbsize -> 1")
		s.machines[2].kill()
		for _, after := range []time.Duration{0, 10 * time.Second} {
			s.runFor(after)
			for _, command := range []string{"dbsize", "scan 0", "randomkey", "keys *", "get k"} {
				s.l.expectReply(command, "-NOQUORUM")
			}
		}
		if info := s.l.do("info keyspace").String(); !strings.Contains(info, "db0:keys=1,") {
			s.t.Errorf("INFO shows %q", info)
		}
		s.l.expectReply("quorum set r one", "+OK")
		s.l.expectReply("dbsize", ":1")
	})
}

// The emptied replica and the one that has missed the write are a majority, and neither has the key.
func TestEmptiedReplicaMakesNoMajorityForACount(t *testing.T) {
	inClusterScope(t, func(s manyKeys) {
		s.machines[2].kill()
		s.expect("set k 1 -> OK")
		s.machines[0].kill()
		s.machines[1].kill()
		s.machines[1].deleteData()
		s.machines[1].start()
		s.machines[2].start()
		s.runFor(20 * time.Second)
		for _, command := range []string{"get k", "dbsize", "scan 0", "randomkey", "keys *"} {
			s.listen(2).expectReply(command, "-NOQUORUM")
		}
	})
}

// Of two counts the higher one applies, so the node misses deletions.
func TestRestartedNodeDoesNotFalsifyTheCount(t *testing.T) {
	for away := range 3 {
		t.Run(fmt.Sprint("node ", away), func(t *testing.T) {
			inClusterScope(t, func(s manyKeys) {
				s.expect(times(20, 0, "set old# 1 -> OK")...)
				s.machines[away].kill()
				s.runFor(5 * time.Second)
				s.l = s.listen((away + 1) % 3)
				s.expect(times(10, 0, "del old# -> 1")...)
				s.machines[away].start()
				s.awaitFrontend(away)
				s.expectCounts(10)
				s.listen(away).expectReply("dbsize", ":10")
			})
		})
	}
}

// expectCounts sends DBSIZE to each member for a while. It may refuse.
func (s manyKeys) expectCounts(want int64) {
	began := time.Now()
	for range 60 {
		for m := range 3 {
			s.listen(m).send("dbsize", func(r redcon.RESP) {
				if r.Type != redcon.Error && r.Int() != want {
					s.t.Errorf("after %v, node %d counts %d keys, want %d", time.Since(began), m, r.Int(), want)
				}
			})
		}
		s.runFor(20 * time.Millisecond)
	}
	s.runFor(5 * time.Second)
}
