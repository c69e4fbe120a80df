package pubsub

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
)

// apartScene is a node whose only peer is apart, and has a subscriber of "c".
type apartScene struct {
	*network
	heard    recorder
	readable chan time.Time
}

func inApartScene(t *testing.T, act func(s *apartScene, from *Hub)) {
	synctest.Test(t, func(t *testing.T) {
		s := &apartScene{network: newNetwork(t, 2), readable: make(chan time.Time)}
		from := s.hubs[0]
		from.o.IsApart, from.o.EndTurn = func(ring.NodeID) bool { return true }, func() {}
		from.o.Readable = func(ctx context.Context) func(ring.NodeID) time.Time {
			var upTo time.Time
			select {
			case upTo = <-s.readable:
			case <-ctx.Done():
			}
			return func(ring.NodeID) time.Time { return upTo }
		}
		if _, err := s.hubs[1].Subscribe(Channel, "c", &s.heard, 0); err != nil {
			t.Fatal(err)
		}
		s.settle()
		go from.SendDelayed(t.Context())
		act(s, from)
	})
}

// advance lets the peer read the writes before a time, and returns what its subscriber has got.
func (s *apartScene) advance(upTo time.Time) []string {
	s.readable <- upTo
	synctest.Wait()
	s.settle()
	return s.heard.got
}

func TestMessagesWaitForTheWritesBeforeThem(t *testing.T) {
	inApartScene(t, func(s *apartScene, from *Hub) {
		first := time.Now()
		from.Publish(Channel, []byte("c"), []byte("1"))
		time.Sleep(time.Second)
		second := time.Now()
		from.Publish(Channel, []byte("c"), []byte("2"))
		for i, upTo := range []time.Time{first, second, second.Add(1)} {
			if got, want := s.advance(upTo), []string{"c 1", "c 2"}[:i]; !slices.Equal(got, want) {
				t.Errorf("the subscriber has %q, want %q", got, want)
			}
		}
	})
}

func TestDelayedMessagesAreBounded(t *testing.T) {
	inApartScene(t, func(s *apartScene, from *Hub) {
		const fitting = maxBehind/window - 1
		payload := make([]byte, window)
		for range fitting + 2 {
			from.Publish(Channel, []byte("c"), payload)
		}
		if from.Congested() {
			t.Error("publishers wait")
		}
		s.pass(silentAfter)
		if got := s.advance(time.Now().Add(1)); len(got) != 1+fitting || got[0] != "closed" || from.Metrics.Dropped.Load() != 2 {
			t.Errorf("%d messages arrive, and %d are dropped", len(got), from.Metrics.Dropped.Load())
		}
	})
}

func TestNobodyAwaitsTheMessagesOfALostNode(t *testing.T) {
	inApartScene(t, func(_ *apartScene, from *Hub) {
		from.Publish(Channel, []byte("c"), []byte("1"))
		began := time.Now()
		from.AwaitDelayed(time.Second)
		from.PeerDown(2)
		if from.AwaitDelayed(time.Second); time.Since(began) != time.Second {
			t.Errorf("the waits have taken %v", time.Since(began))
		}
	})
}
