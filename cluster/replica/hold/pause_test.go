package hold

import (
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
)

var holder = ID{Node: 1, Number: 7}

// inPause runs a test on a pause of three members, with a lease of a second.
func inPause(t *testing.T, test func(t *testing.T, p *Pause)) {
	synctest.Test(t, func(t *testing.T) {
		var p Pause
		if err := p.Begin(t.Context(), holder, Commands, []ring.NodeID{1, 2, 3}, time.Second); err != nil {
			t.Fatal(err)
		}
		test(t, &p)
	})
}

func TestPinnedPauseOutlastsItsLease(t *testing.T) {
	inPause(t, func(t *testing.T, p *Pause) {
		if p.Settle(holder); !p.Pin(holder) {
			t.Fatal("the pause cannot be pinned")
		}
		if time.Sleep(2 * time.Second); p.Over() == nil || p.AdmitCommit(2) {
			t.Error("a write passes the pinned pause")
		}
		if p.Unpin(holder); p.Over() != nil || p.Pin(holder) {
			t.Error("the pause stands after its lease and its pin")
		}
	})
}

func TestLateCommitOfAMemberBreaksAPause(t *testing.T) {
	inPause(t, func(t *testing.T, p *Pause) {
		isDrained := p.AdmitCommit(2)
		if p.Settle(holder); !isDrained || !p.AdmitCommit(holder.Node) || !p.Renew(holder, time.Second) {
			t.Fatal("a commit that is drained, or that of the holder, has broken the pause")
		}
		if !p.AdmitCommit(2) || p.Pin(holder) {
			t.Error("the commit is refused, or has left the pause intact")
		}
	})
}
