package transition

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
)

// switchingCluster is a fakeCluster whose members can have logs.
type switchingCluster struct {
	*fakeCluster
	steps []string // of all members, without repeats in a row
	// slow is the time of the step EmptyJournals, and paused is for how long each attempt has held clients up.
	slow   time.Duration
	paused []time.Duration
}

func newSwitchingCluster(t *testing.T) *switchingCluster {
	c := &switchingCluster{fakeCluster: newFakeCluster(t, redis, none, none, none)}
	c.during = func() { _ = c.take("Compare", "") }
	for i, k := range c.keepers {
		name := fmt.Sprint("n", i+1)
		k.o.Logs = &Logs{
			Check: func() error { return c.failure("Check " + name) },
			Pause: func(context.Context) (func(), error) {
				began := time.Now()
				return func() { c.paused = append(c.paused, time.Since(began)) }, c.take("Pause", name)
			},
			EmptyJournals: func(ctx context.Context, _ *ring.Ring) error {
				select {
				case <-time.After(c.slow):
					return c.take("EmptyJournals", name)
				case <-ctx.Done():
					return ctx.Err()
				}
			},
			AwaitWrites: func(context.Context) error { return c.take("AwaitWrites", name) },
			Close:       func(*ring.Ring) { _ = c.take("Close", name) },
			Flush:       func() error { return c.take("Flush", name) },
		}
	}
	return c
}

func (c *switchingCluster) take(step, name string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.steps = slices.Compact(append(c.steps, step))
	return c.failures[step+" "+name]
}

// runFor lets some members work.
func (c *switchingCluster) runFor(d time.Duration, keepers ...*Keeper) {
	for _, k := range keepers {
		k.o.Work.Go(k.RunSwitch)
	}
	time.Sleep(d)
	synctest.Wait()
}

func TestSwitchTakesItsStepsInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSwitchingCluster(t)
		c.runFor(time.Second, c.keepers...)
		want := []string{"Compare", "Pause", "EmptyJournals", "AwaitWrites", "Close", "Compare", "Flush"}
		if c.ring.Agreement != ring.ByLogs || !slices.Equal(c.steps, want) || len(c.paused) != 1 {
			t.Errorf("%v after %v and %d pauses", c.ring.Agreement, c.steps, len(c.paused))
		}
		if status := c.keepers[1].Status(); status != "" {
			t.Errorf("the status is %q", status)
		}
	})
}

func TestSwitchWaitsForEachStepAndResumes(t *testing.T) {
	for _, step := range []string{"Check n3", "Drain n3", "Compare n2", "EmptyJournals n1", "AwaitWrites n2", "Flush n3"} {
		synctest.Test(t, func(t *testing.T) {
			c := newSwitchingCluster(t)
			c.failures[step] = errors.New("not yet")
			c.runFor(time.Minute, c.keepers[0])
			if status := c.keepers[0].Status(); c.ring.Agreement != ring.ByRegisters || !strings.Contains(status, "not yet") {
				t.Errorf("%s: %v, and the status %q", step, c.ring.Agreement, status)
			}
			c.mu.Lock()
			clear(c.failures)
			c.mu.Unlock()
			if c.runFor(time.Minute); c.load().Agreement != ring.ByLogs {
				t.Errorf("%s: the switch does not resume", step)
			}
		})
	}
}

func TestSwitchHoldsNobodyUpWhileAMemberIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSwitchingCluster(t)
		c.down = 3
		c.runFor(time.Minute, c.keepers[:2]...)
		if status := c.keepers[1].Status(); len(c.steps) > 0 || !strings.Contains(status, "start or remove n3") {
			t.Errorf("the steps %v, and the status %q", c.steps, status)
		}
	})
}

func TestLimitOfASwitchDoubles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSwitchingCluster(t)
		c.slow = 3 * time.Second
		c.runFor(time.Minute, c.keepers[0])
		if want := []time.Duration{time.Second, 2 * time.Second, c.slow}; c.ring.Agreement != ring.ByLogs || !slices.Equal(c.paused, want) {
			t.Errorf("%v after the pauses %v", c.ring.Agreement, c.paused)
		}
	})
}

func TestMemberThatHasRestartedRefusesTheLastStep(t *testing.T) {
	c := newSwitchingCluster(t)
	c.ring, _ = ring.BeginSwitch(c.ring)
	serve := func(k *Keeper, step byte) error {
		_, err := k.Serve(t.Context(), 1, request(step, c.ring, 0))
		return err
	}
	if err := errors.Join(serve(c.keepers[1], stepClose), serve(c.keepers[1], stepFlush)); err != nil {
		t.Error(err)
	}
	if err := serve(New(c.keepers[1].o), stepFlush); err == nil {
		t.Error("another process vouches for the comparison")
	}
}

func TestOthersEndTheAttemptOfAFailedMember(t *testing.T) {
	for down, within := range map[ring.NodeID]time.Duration{1: 2 * retrySoon, 0: lastLimit + 2*time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := newSwitchingCluster(t)
			c.down = down
			c.ring, _ = ring.BeginSwitch(c.ring)
			if c.runFor(within, c.keepers[1]); c.ring.Agreement != ring.ByRegisters {
				t.Errorf("member %d is down: the attempt lasts longer than %v", down, within)
			}
		})
	}
}
