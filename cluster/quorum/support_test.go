package quorum

import (
	"math/rand/v2"
	"testing"
	"time"

	"kvstore/cluster/liveness"
)

// leaseWorld is a sender and a receiver with one clock. The receiver pings in steps of 10 ms, unless it is paused.
type leaseWorld struct {
	random             *rand.Rand
	now                time.Duration
	atSender, atTarget *Peer // what each knows of the other
	pausedUntil        time.Duration
	silentSince        time.Duration
	pongs              []pong // under way, in their order
}

type pong struct {
	pinged, arrives time.Duration
	support         liveness.Support
}

func (w *leaseWorld) happens(every time.Duration) bool {
	return w.random.Int64N(int64(every)) < int64(10*time.Millisecond)
}

func (w *leaseWorld) draw(most time.Duration) time.Duration {
	return time.Duration(w.random.Int64N(int64(most)))
}

func (w *leaseWorld) isPaused() bool { return w.now < w.pausedUntil }

func (w *leaseWorld) step() {
	w.now += 10 * time.Millisecond
	if !w.isPaused() && w.happens(3*time.Second) {
		w.pausedUntil = w.now + w.draw(2*time.Second)
	}
	if _, was := w.atSender.SinceWithdrawal(w.now); !was && w.happens(time.Minute) {
		w.atSender.Withdraw(w.now)
	}
	if w.isPaused() {
		return
	}
	if w.silentSince = w.now; w.happens(15 * time.Second) {
		w.atSender.NoteLoaded(w.now)
	}
	if w.happens(liveness.PingEvery) {
		w.pongs = append(w.pongs, pong{w.now, w.now + w.draw(liveness.PingEvery), w.atSender.SupportAt(w.now)})
	}
	for ; len(w.pongs) > 0 && w.pongs[0].arrives <= w.now; w.pongs = w.pongs[1:] {
		w.atTarget.Pong(w.now, w.now-w.pongs[0].pinged, w.now, w.pongs[0].support)
	}
}

// hasGivenUp is the sender's rule. Its measure of silence may be one ping too long.
func (w *leaseWorld) hasGivenUp(sent time.Duration) bool {
	silence := min(w.now-w.silentSince+liveness.PingEvery, w.now-sent)
	return max(silence, w.atSender.Unsupported(sent, w.now)) >= w.atSender.LostAfter(w.now)
}

func TestNoRequestBeginsAfterItsSenderHasGivenUp(t *testing.T) {
	var givenUp, outlasted int
	for seed := range uint64(400) {
		w := &leaseWorld{random: rand.New(rand.NewPCG(seed, 0)), now: time.Minute, atSender: NewPeer(1), atTarget: NewPeer(2)}
		w.atSender.Pong(w.now, 0, w.now, liveness.Short)
		w.atTarget.Pong(w.now, 0, w.now, liveness.Short)
		for range 20 {
			sent, isGivenUp, longest := w.now, false, time.Duration(0)
			lease := NewLease(int64(sent), 0, true)
			for w.now < sent+4*time.Second {
				w.step()
				isGivenUp, longest = isGivenUp || w.hasGivenUp(sent), max(longest, w.now-max(w.silentSince, sent))
				if isGivenUp && !w.isPaused() && !w.atTarget.MayHaveGivenUp(int64(w.now), lease) {
					t.Fatalf("seed %d: a request of %v may begin at %v", seed, sent, w.now)
				}
			}
			if isGivenUp {
				givenUp++
			} else if longest > liveness.LostAfter && !w.atTarget.MayHaveGivenUp(int64(w.now), lease) {
				outlasted++
			}
		}
	}
	if givenUp < 100 || outlasted < 100 {
		t.Errorf("only %d requests were given up, and %d have outlasted a pause by long support", givenUp, outlasted)
	}
}

// The loss of a connection has caused the verdict, so the next one begins without support.
func TestWithdrawalOutlastsANewConnection(t *testing.T) {
	verdict, atSender, atTarget := time.Minute, NewPeer(1), NewPeer(2)
	atSender.Withdraw(verdict)
	atTarget.EndContact(verdict)
	sent := verdict + liveness.PingEvery
	lease := NewLease(int64(sent), 0, true)
	for now := sent; now < sent+2*liveness.LongLostAfter; now += liveness.PingEvery {
		atTarget.Pong(now, 0, now, atSender.SupportAt(now))
		if now-sent >= liveness.LostAfter && !atTarget.MayHaveGivenUp(int64(now), lease) {
			t.Fatalf("the request may begin %v after its sending", now-sent)
		}
	}
}
