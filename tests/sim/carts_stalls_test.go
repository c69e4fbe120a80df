package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/tidwall/redcon"
)

// The primary stands still for so long that it refuses what has waited, but no node gives it up. Or it stands still
// before the client's node does, and the two stalls add up to more than the timeout.
func TestShortStallsFailNoWrite(t *testing.T) {
	for _, stalls := range [][]time.Duration{{680 * time.Millisecond}, {650 * time.Millisecond, 500 * time.Millisecond}} {
		for _, story := range []string{"incr K", `incr K; incr K; expire K 99; vclock set L "" a; expire L 99; vclock set L "" b`} {
			runScene(t, withListeners, func(s *scene) {
				s.awaitSettled()
				order := s.preferenceList("{k}")
				client, count := s.listen(order[1]), 0
				client.do("incr {k}")
				s.net.Pause(order[0])
				for _, c := range tellStory(story, "{k}n", "{k}cart") {
					client.send(c, func(r redcon.RESP) {
						if count++; r.Type == redcon.Error || c == "incr {k}n" && r.String() != fmt.Sprint(count) {
							t.Errorf("stalls of %v: %s: %q", stalls, c, r.Raw)
						}
					})
				}
				for i, length := range stalls {
					s.net.Pause(order[i])
					s.runFor(length)
					s.net.Resume(order[i])
				}
				s.await(time.Minute, "the replies", func() bool { return len(client.waiting) == 0 })
			})
		}
	}
}

// The second attempt must not hide the value that only the failed primary has.
func TestWritesOfCartsOutliveTheirPrimary(t *testing.T) {
	for _, level := range []string{"one", "quorum"} {
		runScene(t, withListeners, func(s *scene) {
			order := s.preferenceList("k")
			near, far := s.listen(order[0]), s.listen(order[1])
			far.expectReply(`quorum call all all vclock set k "" bread`, "$")
			s.split(1<<order[0], 3*time.Second)
			near.expectReply(`quorum call one one vclock set k "" apples`, "$")
			far.do("quorum set w " + level)
			far.expectReply(`vclock set k "" pears`, "$")
			s.heal()
			far.do("quorum set r all")
			far.expectValues("a retry", "k", "pears", "apples", "bread")
		})
	}
}
