package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/tests/need"
)

// addPlayers adds members to the sorted set board.
func addPlayers(l *listener, from, to int) {
	for ; from < to; from += 100 {
		var command strings.Builder
		for i := range 100 {
			fmt.Fprint(&command, " 0 ", from+i, padding)
		}
		l.do("zadd board" + command.String())
	}
}

// The replicas of a data centre are too slow to confirm each read of a busy key by itself. The writes of the other
// one keep their heads unequal.
func TestReadsOfABusyKeyShareTheirConfirmation(t *testing.T) {
	need.Long(t)
	const every, nearWay = 5 * time.Millisecond, 2 * time.Millisecond
	inTwoCentres(t, func(s *scene) {
		writer := s.listen(0)
		addPlayers(writer, 0, 100)
		s.runFor(time.Second)
		for m := 1; m < len(s.machines); m += 2 {
			s.net.Slow(m, nearWay)
		}
		var longest time.Duration
		answered := 0
		const reads = 200
		for i := range reads {
			writer.send(fmt.Sprint("zincrby board 1 ", i%100, padding), nil)
			began := time.Now()
			s.listen(1+i%3*2).send("zrevrange board 0 0", func(r redcon.RESP) {
				if answered, longest = answered+1, max(longest, time.Since(began)); r.Type != redcon.Array {
					t.Errorf("a read answers %q", r.Raw)
				}
			})
			s.runFor(every)
		}
		if s.runFor(time.Second); answered != reads || longest > 100*nearWay {
			t.Errorf("%d reads are answered, the slowest after %v", answered, longest)
		}
	})
}

// A request that finds the replicas of its data centre unequal copies the difference. So they catch up together.
func TestReplicasCatchUpTogether(t *testing.T) {
	need.Long(t)
	const before, after = 100, 1000
	for name, hintBytes := range map[string]int64{"hints": 0, "repair": 1} {
		t.Run(name, func(t *testing.T) {
			inTwoCentresWith(t, func(c *Config) { c.HintBytes = hintBytes }, func(s *scene) {
				var readers []*listener
				for m := 1; m < len(s.machines); m += 2 {
					readers = append(readers, s.listen(m))
					readers[m/2].do("quorum set r one")
				}
				addPlayers(s.listen(0), 0, before)
				s.runFor(time.Second)
				s.strikeCentre(Strike{Fault: IsolateCentre, Length: 5 * time.Second})
				s.runFor(4 * time.Second)
				addPlayers(s.listen(0), before, after)
				counts, widest := []int64{0}, int64(0)
				for end := time.Now().Add(time.Minute); slices.Min(counts) < after && time.Now().Before(end); s.runFor(wanRoundTrip / 4) {
					counts = nil
					for _, l := range readers {
						counts = append(counts, l.do("zcard board").Int())
					}
					widest = max(widest, slices.Max(counts)-slices.Min(counts))
				}
				if slices.Min(counts) < after || widest > after/3 {
					t.Errorf("the replicas have %d members, and have differed by %d", counts, widest)
				}
			})
		})
	}
}

// The replicas of a data centre that has lost its power compare many partitions at a time.
func TestVotesReturnSoonAtADistance(t *testing.T) {
	need.Long(t)
	inTwoCentresWith(t, func(c *Config) { c.Partitions = 64 }, func(s *scene) {
		s.await(time.Minute, "all votes", s.allVote)
		for m := 1; m < len(s.machines); m += 2 {
			s.machines[m].cutPower()
		}
		s.runFor(time.Second)
		for m := 1; m < len(s.machines); m += 2 {
			s.machines[m].start()
		}
		s.awaitWhole("to be whole again")
		s.await(10*time.Second, "the votes to return", s.allVote)
	})
}
