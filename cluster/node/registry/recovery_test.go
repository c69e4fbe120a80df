package registry

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestRecoveryAsksAMajorityOnceAfterEachPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, pauses := newWorld(t, 3, 1), uint64(0)
		r := w.nodes[2].Registry
		recovery := &Recovery{Self: r.o.Self, Ring: r.o.Ring, Sources: []Source{r}, Pauses: func() uint64 { return pauses }, Work: r.o.Work}
		await := func() time.Duration {
			began := time.Now()
			for recovery.IsDue() {
				time.Sleep(time.Millisecond)
			}
			return time.Since(began)
		}
		w.move(2, 1)
		if err := w.add(0, "app", "off"); err != nil || await() != 0 {
			t.Fatalf("before a pause: %v", err)
		}
		pauses++
		if took := await(); took < recoverWithin || took > recoverWithin+time.Millisecond {
			t.Errorf("a node that is cut off waits for %v", took)
		}
		pauses++
		w.locked(func() { w.nodes[1].side = 1 }) // without PeerUp, so that only the recovery asks
		if took := await(); took >= recoverWithin || w.seen(2, "app").Value != "off" {
			t.Errorf("after %v beside one member, the node has %+v", took, w.seen(2, "app"))
		}
	})
}
