package lag

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
)

func TestReadableFollowsTheMembersThatAreUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := ringOf(t, 1, 2, 3, 4)
		own, other := newNode(1, r, true), newNode(2, r, true)
		var moved time.Time
		optionsOf := func(n *node) ReadableOptions {
			return ReadableOptions{Self: n.o.Self, Ring: n.o.Ring, Oldest: n.o.Oldest, Delivered: n.o.Delivered, Moved: func(string) time.Time { return moved }}
		}
		serve, isUp, o := NewReadable(optionsOf(other)).Serve, true, optionsOf(own)
		o.CanAsk = func(ring.NodeID) bool { return isUp }
		o.Ask = func(ctx context.Context, _ ring.NodeID, body []byte) ([]byte, error) { return serve(ctx, 1, body) }
		readable := NewReadable(o)
		expect := func(what string, seconds time.Duration) {
			t.Helper()
			time.Sleep(time.Second)
			if behind := time.Since(readable.UpTo(t.Context())["west"]); behind/time.Second != seconds {
				t.Errorf("%s: the west is %v behind", what, behind)
			}
		}
		expect("idle", 0)
		own.oldest = time.Now()
		expect("a write of this node is under way", 1)
		own.oldest, other.oldest = time.Time{}, time.Now()
		expect("a write of the other node is under way", 1)
		other.oldest, other.delivered = time.Time{}, time.Now()
		expect("it has become a hint", 2)
		other.delivered = time.Now()
		expect("the hint is delivered", 1)
		const patience = stalledAfter / time.Second
		for i := range 2 * patience {
			moved = time.Now()
			expect("many hints are being delivered", 2+i)
		}
		for range patience {
			time.Sleep(time.Second)
			readable.UpTo(t.Context())
		}
		expect("they stand still", 0)
		other.delivered = time.Now()
		expect("they are delivered", 1)
		serve = func(context.Context, ring.NodeID, []byte) ([]byte, error) { return nil, context.DeadlineExceeded }
		if upTo := readable.UpTo(t.Context())["west"]; !upTo.IsZero() {
			t.Errorf("without an answer the west can read up to %v", upTo)
		}
		isUp = false
		expect("the other node is down", 0)
	})
}
