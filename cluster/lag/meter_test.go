package lag

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
)

// node is a meter whose steps the test takes. Nodes 1 and 2 are in the east, 3 and 4 in the west.
type node struct {
	*Meter
	ring              *ring.Ring
	oldest, delivered time.Time // zero for the present time
	isCompared        bool
	asks              *node
}

func ringOf(t *testing.T, ids ...ring.NodeID) *ring.Ring {
	var members []ring.Member
	for _, id := range ids {
		members = append(members, ring.Member{ID: id, Name: fmt.Sprint("n", int(id)), DC: []string{"east", "west"}[id/3], Rack: "r", Weight: 1})
	}
	r, _, err := ring.Build(nil, members, ring.Options{ClusterID: 1, Partitions: 4, N: len(ids)})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

const answerTakes = time.Second

func newNode(id ring.NodeID, r *ring.Ring, isNew bool) *node {
	n := &node{ring: r}
	orNow := func(t *time.Time) func(string) time.Time {
		return func(string) time.Time {
			if t.IsZero() {
				return time.Now()
			}
			return *t
		}
	}
	n.Meter = New(Options{
		Self: id, IsNew: isNew, Ring: func() *ring.Ring { return n.ring }, Oldest: orNow(&n.oldest), Delivered: orNow(&n.delivered),
		Compared: func(_ context.Context, _ *ring.Ring, after map[ring.Partition]time.Time) []ring.Partition {
			return slices.DeleteFunc(slices.Collect(maps.Keys(after)), func(ring.Partition) bool { return !n.isCompared })
		},
		Ask: func(ctx context.Context, _ ring.NodeID) ([]byte, error) {
			defer time.Sleep(answerTakes)
			return n.asks.Serve(ctx, id, nil)
		},
	})
	return n
}

// after lets a time pass, and returns the whole seconds of the west's lag, or -1.
func (n *node) after(d time.Duration) int {
	time.Sleep(d)
	n.resolve(context.Background())
	n.advance()
	if west := n.Lags()[1]; west.IsKnown {
		return int(west.Age / time.Second)
	}
	return -1
}

func (n *node) learnFrom(other *node) {
	n.asks = other
	n.ask(context.Background(), other.o.Self)
}

func expect(t *testing.T, when string, got, want int) {
	t.Helper()
	if got != want {
		t.Errorf("%s: the lag is %d, want %d", when, got, want)
	}
}

func TestLagFollowsAWriteThroughOutboxHintsAndDoubts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(1, ringOf(t, 1, 3), true)
		expect(t, "idle", n.after(time.Minute), 0)
		n.oldest = time.Now()
		expect(t, "in the outbox", n.after(3*time.Second), 3)
		n.oldest, n.delivered = time.Time{}, time.Now()
		for range 3 * maxCandidates {
			n.after(time.Second)
		}
		expect(t, "as a hint", n.after(0), 3+3*maxCandidates)
		n.Doubt("west", 0)
		n.delivered = time.Time{}
		expect(t, "after the hint is dropped", n.after(time.Second), 4+3*maxCandidates)
		n.isCompared = true
		expect(t, "after a comparison", n.after(time.Second), 0)
	})
}

func TestMarksOutliveTheirNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := ringOf(t, 1, 2, 3)
		one, two := newNode(1, r, true), newNode(2, r, true)
		expect(t, "before the other node has answered", one.after(0), -1)
		one.learnFrom(two)
		expect(t, "after a slow answer", one.after(0), 1)
		one.learnFrom(newNode(2, r, false))
		expect(t, "after its restart", one.after(0), 2)
		one.ring = ringOf(t, 1, 3)
		expect(t, "after its removal", one.after(time.Second), 3)
		three := newNode(3, one.ring, true)
		three.learnFrom(one)
		expect(t, "at a node that never knew its data centre", three.after(0), -1)
		one.isCompared = true
		expect(t, "after a comparison", one.after(0), 0)
	})
}

func TestLeavingNodeTakesItsCopiesAlong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := ringOf(t, 1, 3, 4)
		n := newNode(1, r, true)
		n.learnFrom(newNode(4, r, true))
		expect(t, "before", n.after(0), 0)
		n.ring = ringOf(t, 1, 3)
		expect(t, "after a removal in the west", n.after(0), -1)
		n.isCompared = true
		expect(t, "after a comparison", n.after(0), 0)
	})
}

func TestDamagedAnswerIsRefused(t *testing.T) {
	b := encode(map[string]marks{"west": {1: time.Now()}}, func(ring.NodeID) bool { return false }, time.Now())
	for size := 1; size <= len(b); size++ {
		if _, err := decode(b[:size]); (err == nil) != (size == len(b)) {
			t.Errorf("%d of %d bytes: %v", size, len(b), err)
		}
	}
}
