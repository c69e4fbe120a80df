package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kvstore/tests/need"
)

// All keys share a slot, and so a few leaves of the Merkle tree. A comparison of those would read them all.
func TestLogGivesAnAbsentNodeOnlyWhatItHasMissed(t *testing.T) {
	need.Long(t)
	const stored, missed = 20_000, 100
	for _, role := range []string{"leader", "follower"} {
		t.Run(role, func(t *testing.T) {
			inLogScene(t, func(s logScene) {
				absent, c := s.followers[1], s.at(s.followers[0])
				if role == "leader" {
					absent = s.leader
				}
				write := func(from, to int, value string) {
					command := []string{"mset"}
					for i := from; i < to; i++ {
						command = append(command, fmt.Sprint("{tag}", i), value)
					}
					c.expect(strings.Join(command, " ") + " -> OK")
				}
				for i := 0; i < stored; i += 1000 {
					write(i, i+1000, "old")
				}
				s.runFor(10 * time.Second)
				absent.kill()
				s.runFor(3 * time.Second)
				for i := range missed {
					write(i, i+1, "new")
				}
				c.expect("del {tag}0 -> 1")
				before := s.recordsReadByRepair(s.machinesBut(absent))
				absent.start()
				s.runFor(5 * time.Second)
				if node := absent.up(); node.Logs.Of(0).Status().HasHole || node.Coordination.Unsettled() > 0 {
					t.Error("the node is not in sync after 5 s")
				}
				s.runFor(20 * time.Second)
				if read := s.recordsReadByRepair(s.machines) - before; read < missed || read > 10*missed {
					t.Errorf("the nodes have read %d records for %d missed keys", read, missed)
				}
				s.at(absent).expect("quorum set r one -> OK", "exists {tag}0 -> 0", "get {tag}1 -> new", fmt.Sprint("get {tag}", missed, " -> old"))
				for _, m := range s.machines {
					if m.up().Logs.Of(0).Progress().KeepsMissed {
						t.Errorf("%s still remembers keys", m.name())
					}
				}
			}, func(c *Config) { c.Partitions, c.LogTail, c.Period = 1, 1<<10, time.Hour })
		})
	}
}

func (s *scene) recordsReadByRepair(machines []*machine) (sum uint64) {
	for _, m := range machines {
		sum += m.up().Repair.Metrics.Walked.Load()
	}
	return sum
}
