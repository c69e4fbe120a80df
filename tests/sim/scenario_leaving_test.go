package sim

import (
	"flag"
	"fmt"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/tests/need"
)

var leavingSeeds = flag.Uint64("leaving", 4, "how many seeds TestClientsThatHaveLeft runs")

// leavingSeed is the first short seed for which FromSeed chooses pausesAndLeaving.
const leavingSeed = 1000005

func TestClientsThatHaveLeft(t *testing.T) {
	need.Long(t)
	limitGC(t)
	for i := range *leavingSeeds {
		t.Run(fmt.Sprint(leavingSeed+i), func(t *testing.T) { report(t, simulate(t, leavingProfile().config(leavingSeed+i))) })
	}
}

func TestBlindSocketsUndoWrites(t *testing.T) {
	need.Long(t)
	limitGC(t)
	c := leavingProfile().config(leavingSeed)
	c.BlindSockets = true
	bad := simulate(t, c).Verify()
	if !slices.ContainsFunc(bad, func(v Violation) bool { return v.Invariant == "left" }) {
		t.Errorf("servers that cannot see a close have undone no write: %v", bad)
	}
}

// A client that sends and closes at once has not given up, however long its commands wait for another node.
func TestStallElsewhereDropsNothingThatWasSent(t *testing.T) {
	inBothModes(t, func(s *scene, reader *listener) {
		const clients = 20
		order, mode := s.preferenceList("k"), path.Base(s.t.Name())
		reader.do("set k 0")
		s.net.Pause(order[0])
		for range clients {
			l := s.listen(order[1])
			l.waiting = make([]func(redcon.RESP), 6)
			l.socket.receive([]byte("quorum set " + mode + "\r\nincr k\r\nmulti\r\nincr k\r\nexec\r\nincr k\r\n"))
			l.socket.giveUp(0)
			s.runFor(34 * time.Millisecond)
		}
		s.net.Resume(order[0])
		s.runFor(5 * time.Second)
		reader.expectReply("get k", fmt.Sprint("$2\r\n", 3*clients))
	})
}
