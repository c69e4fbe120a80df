package rpc

import (
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/liveness"
	"kvstore/cluster/rpc/ping"
	"kvstore/cluster/rpc/wire"
)

func TestSilentPeerGetsNoRequestsButTheirWithdrawals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rule := ping.Rule{Every: liveness.PingEvery, Silence: 2 * time.Second, Idle: func() time.Duration { return 0 }}
		p := ping.New(time.Now(), rule, func(time.Duration) {})
		for p.Step(time.Now()); p.Silent(time.Now()) < rule.Silence-liveness.LostAfter/2; p.Step(time.Now()) {
			time.Sleep(rule.Every)
		}
		if MaySend(p, &wire.Message{Kind: wire.Write}) || MaySend(p, &wire.Message{Kind: wire.Branch}) {
			t.Error("a request is sent whose lease would outlast the connection")
		}
		if !MaySend(p, &wire.Message{Kind: wire.Branch, Method: wire.WithdrawMethod}) {
			t.Error("a withdrawal is not sent")
		}
	})
}

func TestOnlyAnAnswerEndsASilence(t *testing.T) {
	for _, c := range []struct {
		m    wire.Message
		ends bool
	}{
		{wire.Message{Kind: wire.ReplicateAck}, true},
		{wire.Message{Kind: wire.Replicate, Origin: 7}, true},
		{wire.Message{Kind: wire.Replicate}, false},
		{wire.Message{Kind: wire.Write}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			rule := ping.Rule{Every: liveness.PingEvery, Silence: liveness.CloseAfter, Idle: func() time.Duration { return 0 }}
			p := ping.New(time.Now(), rule, func(time.Duration) {})
			p.Step(time.Now())
			time.Sleep(rule.Every)
			if NoteMessage(p, &c.m); (p.Silent(time.Now()) == 0) != c.ends {
				t.Errorf("after %v, the peer is silent for %v", c.m.Kind, p.Silent(time.Now()))
			}
		})
	}
}

// A throttled process runs for a part of each period. Pings that are wanted all the time must not keep to that part.
func TestQuickPingsMeetAllPartsOfAThrottlingPeriod(t *testing.T) {
	const period, parts = 100 * time.Millisecond, 5
	var o Options
	o.EnsureDefaults()
	began, met := time.Now(), make(map[time.Duration]bool)
	p := ping.New(began, o.PingRule(2, Foreground, func() int { return 3 }), func(time.Duration) {})
	for at := time.Duration(0); at < liveness.Window*period; at += time.Millisecond {
		now := began.Add(at)
		if p.Want(now, ping.Overdue); p.Step(now) == ping.PingAndAsk {
			p.Pong(now, 0)
			met[at%period/(period/parts)] = true
		}
	}
	if len(met) < parts {
		t.Errorf("the pings of one opinion meet only the parts %v", met)
	}
}
