package node

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestSilentPeersLeaveTimeForTheDirectory(t *testing.T) {
	for whole, want := range map[time.Duration]time.Duration{time.Second: time.Second / 2, 10 * time.Second: closeWithin} {
		synctest.Test(t, func(t *testing.T) {
			end := time.Now().Add(whole)
			ctx, cancel := context.WithDeadline(t.Context(), end)
			defer cancel()
			peers, stop := forPeers(ctx)
			defer stop()
			for _, most := range []time.Duration{finishWithin, finishWithin, partWithin, handOverWithin, leaveWithin} {
				time.Sleep(share(peers, most))
			}
			if left := time.Until(end); left < want {
				t.Errorf("%v of %v are left, want %v", left, whole, want)
			}
		})
	}
}
