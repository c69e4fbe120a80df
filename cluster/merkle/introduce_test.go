package merkle

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
)

func TestIntroductionsShareRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const nodes = 12
		w := newWorld(t, nodes)
		var asked atomic.Int64
		w.meet = func(_, _ *node, _ byte) {
			asked.Add(1)
			time.Sleep(time.Millisecond)
		}
		var all sync.WaitGroup
		for _, other := range w.nodes[1:] {
			all.Go(func() {
				if err := w.nodes[0].keeper.NewIntroduction(other.id).Run(t.Context()); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		if asked.Load() > 3*nodes {
			t.Errorf("%d requests to %d nodes", asked.Load(), nodes-1)
		}
	})
}

// The next attempt waits for the answer that is late, and asks no node again.
func TestAnIntroductionRepeatsNothingForALateAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		const slow ring.NodeID = 5
		var asked atomic.Int64
		w.meet = func(_, to *node, _ byte) {
			if asked.Add(1); to.id == slow {
				time.Sleep(3 * time.Second)
			}
		}
		in := w.nodes[0].keeper.NewIntroduction(2)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := in.Run(ctx); !errors.Is(err, ErrNotNotified) {
			t.Errorf("the first attempt: %v", err)
		}
		if err := in.Run(t.Context()); err != nil || asked.Load() != 4 {
			t.Errorf("%d requests to 4 nodes: %v", asked.Load(), err)
		}
	})
}

// An answer that was given before a connection was made does not count for it.
func TestAnIntroductionJoinsNoRequestUnderWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		var asked atomic.Int64
		w.meet = func(_, _ *node, _ byte) {
			asked.Add(1)
			time.Sleep(time.Second)
		}
		k := w.nodes[0].keeper
		first := k.nextExchange(2, all())
		synctest.Wait()
		second := k.nextExchange(2, all())
		<-second.done
		if first == second || asked.Load() != 2 {
			t.Errorf("%d requests", asked.Load())
		}
	})
}

// Requests wait for an introduction, and their timeout may be a quarter of a second.
func TestOneSlowAnswerDelaysNoLaterIntroduction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		var slow sync.Once
		w.meet = func(_, _ *node, _ byte) { slow.Do(func() { time.Sleep(time.Second) }) }
		k := w.nodes[0].keeper
		<-k.nextExchange(2, all()).done
		began := time.Now()
		if err := k.NewIntroduction(3).Run(t.Context()); err != nil || time.Since(began) > 100*time.Millisecond {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}
