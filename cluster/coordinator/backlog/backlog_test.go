package backlog

import (
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
)

const peer ring.NodeID = 2

// move reports progress for a time.
func move(a *Announcer, d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(Long) {
		a.Moved()
	}
}

func TestWriteMayBeginWhileTheBacklogMoves(t *testing.T) {
	for name, c := range map[string]struct {
		happens  func(a *Announcer)
		mayBegin bool
	}{
		"it moves":           {func(a *Announcer) { move(a, 10*time.Second) }, true},
		"it stands briefly":  {func(a *Announcer) { move(a, time.Second); time.Sleep(time.Second); move(a, time.Second) }, true},
		"it has stalled":     {func(a *Announcer) { move(a, time.Second); time.Sleep(2 * time.Second) }, false},
		"it had a gap":       {func(a *Announcer) { move(a, time.Second); time.Sleep(2 * time.Second); move(a, time.Second) }, false},
		"it begins too late": {func(a *Announcer) { time.Sleep(time.Second / 2); move(a, time.Second) }, false},
		"the sender is lost": {func(a *Announcer) { move(a, time.Second); a.Lost(peer); move(a, time.Second) }, false},
		"the limit":          {func(a *Announcer) { move(a, Limit) }, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			a, sent := NewAnnouncer(func(bool) []ring.NodeID { return []ring.NodeID{peer} }), time.Now()
			c.happens(a)
			if got := a.Extend(peer, sent, sent.Add(time.Second)).After(time.Now()); got != c.mayBegin {
				t.Errorf("%s: the write may begin: %v", name, got)
			}
			if a.Extend(peer+1, sent, sent.Add(time.Second)).After(time.Now()) {
				t.Errorf("%s: a write of a node that was not told may begin", name)
			}
			time.Sleep(time.Second)
			last := a.Last(peer)
			if time.Sleep(time.Minute); a.Last(peer) != last {
				t.Errorf("%s: the messages do not end", name)
			}
		})
	}
}

// However the backlog moves and the messages are delayed, no write may begin once its sender has given up.
func TestNoWriteBeginsAfterItsSenderGivesUp(t *testing.T) {
	extended := 0
	for seed := range uint64(200) {
		synctest.Test(t, func(t *testing.T) {
			r, sent := rand.New(rand.NewPCG(seed, 0)), time.Now()
			var mu sync.Mutex // guards r and givesUp
			deadline, givesUp := sent.Add(LeastTimeout), sent.Add(LeastTimeout)
			draw := func(most time.Duration) time.Duration {
				mu.Lock()
				defer mu.Unlock()
				return time.Duration(r.Int64N(int64(most)))
			}
			a := NewAnnouncer(func(bool) []ring.NodeID {
				time.AfterFunc(quorum.LapseAfter-1-draw(quorum.LapseAfter)/time.Duration(1+seed%9), func() {
					mu.Lock()
					defer mu.Unlock()
					if time.Now().Before(givesUp) {
						givesUp = Await(sent, time.Now())
					}
				})
				return []ring.NodeID{peer}
			})
			for range 60 {
				time.Sleep(draw(time.Duration(1+seed%4) * 450 * time.Millisecond))
				a.Moved()
				synctest.Wait()
				deadline = a.Extend(peer, sent, deadline)
				mu.Lock()
				if now := time.Now(); now.Before(deadline) && !now.Before(givesUp) {
					t.Errorf("seed %d: the write may begin %v after its sender has given up", seed, now.Sub(givesUp))
				}
				mu.Unlock()
			}
			if deadline.Sub(sent) > LeastTimeout {
				extended++
			}
			time.Sleep(time.Minute)
		})
	}
	if extended < 50 {
		t.Errorf("only %d writes have got more time", extended)
	}
}

func TestFollowersDoNotKeepEachOtherGoing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var nodes [2]*Announcer
		for i := range nodes {
			nodes[i] = NewAnnouncer(func(isOwn bool) []ring.NodeID {
				if isOwn {
					nodes[1-i].Follow()
				}
				return []ring.NodeID{peer}
			})
		}
		if move(nodes[0], 5*time.Second); time.Since(nodes[1].Last(peer)) > every {
			t.Error("the second node does not follow")
		}
		if time.Sleep(time.Minute); time.Since(nodes[0].Last(peer)) < time.Minute-2*time.Second {
			t.Error("the messages go on")
		}
	})
}
