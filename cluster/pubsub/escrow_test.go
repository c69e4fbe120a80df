package pubsub

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestDepositsAreRedeemedOnlyAfterTheirProcess(t *testing.T) {
	for name, c := range map[string]struct {
		down             time.Duration
		restarts, isBack bool
		want             []string
	}{
		"just disconnected": {down: orphanAfter / 2},
		"dead":              {down: orphanAfter, want: []string{"third", "first"}},
		"connected again":   {down: orphanAfter, isBack: true},
		"restarted":         {down: time.Millisecond, restarts: true, isBack: true, want: []string{"third", "first"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNetwork(t, 2)
				n.hubs[0].o.EndTurn = n.settle
				receipts := n.hubs[0].Deposit([]byte("first"), []byte("second"), []byte("third"), make([]byte, MaxDeposit+1))
				receipts[1].Withdraw()
				n.settle()
				n.hubs[0].PeerDown(2)
				n.hubs[1].PeerDown(1)
				if time.Sleep(c.down); c.restarts {
					n.hubs[0] = New(n.hubs[0].o)
				}
				if c.isBack {
					n.hubs[0].PeerUp(2)
					n.hubs[1].PeerUp(1)
					n.hubs[0].Deposit([]byte("of the living process"))
					n.settle()
				}
				var redeemed recorder
				n.hubs[1].Redeem(func([]byte) bool { return false })
				for range 2 {
					n.hubs[1].Redeem(func(data []byte) bool { redeemed.Deliver(data); return true })
				}
				redeemed.expect(t, c.want...)
			})
		})
	}
}

func TestDepositWaitsForADistantNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip = 3 * depositWait
		n := newNetwork(t, 2)
		h := n.hubs[0]
		h.PeerUp(2)
		for len(n.queue) > 0 {
			time.Sleep(roundTrip / 2)
			underWay := n.queue
			n.queue = nil
			for _, p := range underWay {
				n.hubs[p.to-1].Receive(p.from, &p.m)
			}
		}
		h.o.EndTurn = func() { time.AfterFunc(roundTrip, n.settle) }
		began := time.Now()
		if h.Deposit([]byte("element")); time.Since(began) != roundTrip {
			t.Errorf("the deposit was awaited for %v", time.Since(began))
		}
	})
}
