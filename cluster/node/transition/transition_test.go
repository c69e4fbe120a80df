package transition

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/internal/work"
	"kvstore/cluster/ring"
	"kvstore/config/profile"
)

// fakeCluster is three members that share one ring.
type fakeCluster struct {
	mu       sync.Mutex
	ring     *ring.Ring
	keepers  []*Keeper
	down     ring.NodeID        // or 0
	failures map[string]error   // of "CheckStrict n2" and the like
	compared map[[3]uint64]bool // by partition and pair
	during   func()             // runs in each comparison, or nil
}

func newFakeCluster(t *testing.T, stored profile.Profile, named ...profile.Profile) *fakeCluster {
	c, group := &fakeCluster{failures: map[string]error{}, compared: map[[3]uint64]bool{}}, work.NewGroup(nil)
	t.Cleanup(func() { group.Cancel(); group.Wait() })
	var members []ring.Member
	for i, p := range named {
		id, name := ring.NodeID(i+1), fmt.Sprint("n", i+1)
		members = append(members, ring.Member{ID: id, Incarnation: 1, Name: name, DC: "d", Rack: name, Weight: 1})
		c.keepers = append(c.keepers, New(Options{
			Self: id, Ring: c.load, Change: c.change, Named: p, Work: group,
			Await: func(context.Context, ring.NodeID, ring.Epoch) (*ring.Ring, error) { return c.load(), nil },
			Ask: func(ctx context.Context, to ring.NodeID, body []byte) ([]byte, error) {
				return c.keepers[to-1].Serve(ctx, id, body)
			},
			Connected:   func(id ring.NodeID) bool { return id != c.down },
			CheckStrict: func() error { return c.failure("CheckStrict " + name) },
			Drain:       func(context.Context, *ring.Ring) error { return c.failure("Drain " + name) },
			Compare: func(_ context.Context, p ring.Partition, with ring.NodeID) error {
				if c.during != nil {
					c.during()
				}
				c.mu.Lock()
				defer c.mu.Unlock()
				c.compared[[3]uint64{uint64(p), uint64(min(id, with)), uint64(max(id, with))}] = true
				return c.failures["Compare "+name]
			},
		}))
	}
	var err error
	if c.ring, _, err = ring.Build(nil, members, ring.Options{ClusterID: 1, ClusterName: "c", Partitions: 16, Profile: stored}); err != nil {
		t.Fatal(err)
	}
	return c
}

func (c *fakeCluster) load() *ring.Ring {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.ring
}

func (c *fakeCluster) failure(step string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.failures[step]
}

func (c *fakeCluster) change(_ context.Context, f func(*ring.Ring) (*ring.Ring, error)) (*ring.Ring, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	next, err := f(c.ring)
	if err == nil {
		c.ring = next
	}
	return next, err
}

const none, dynamo, redis = profile.None, profile.Dynamo, profile.Redis

func TestUpgradeStoresWhatAllGoBy(t *testing.T) {
	for _, test := range []struct {
		named  []profile.Profile
		change func(*fakeCluster)
		want   profile.Profile
		status string
	}{
		{[]profile.Profile{none, none, dynamo}, nil, dynamo, "kvstore cluster profile redis"},
		{[]profile.Profile{redis, redis, redis}, nil, profile.UpgradedRedis, ""},
		{[]profile.Profile{redis, none, redis}, nil, none, "redis only at n1, n3"},
		{[]profile.Profile{none, none, none}, func(c *fakeCluster) { c.down = 3 }, none, "start or remove n3"},
		{[]profile.Profile{redis, redis, redis}, func(c *fakeCluster) { c.failures["CheckStrict n2"] = errors.New("w = one") }, none, "n2 has w = one"},
	} {
		c := newFakeCluster(t, none, test.named...)
		if test.change != nil {
			test.change(c)
		}
		_ = c.keepers[0].Advance(t.Context())
		if status := c.keepers[0].Status(); c.ring.Profile != test.want || !strings.Contains(status, test.status) || test.status == "" && status != "" {
			t.Errorf("%d: profile %d and status %q, want %d and %q", test.named, c.ring.Profile, status, test.want, test.status)
		}
	}
}

func TestRefusedMoveChangesNothing(t *testing.T) {
	for want, change := range map[string]func(*fakeCluster){
		"start or remove n2": func(c *fakeCluster) { c.down = 2 },
		"n3 has w = one":     func(c *fakeCluster) { c.failures["CheckStrict n3"] = errors.New("w = one") },
		"prefer none":        func(c *fakeCluster) { c.ring, _, _ = ring.Replan(c.ring, ring.Prefer{Local: true}) },
	} {
		c := newFakeCluster(t, dynamo, none, none, none)
		change(c)
		if err := c.keepers[0].Begin(t.Context()); !strings.Contains(fmt.Sprint(err), want) || c.ring.Profile != dynamo {
			t.Errorf("%v and profile %d, want %q", err, c.ring.Profile, want)
		}
	}
}

func TestMoveWaitsForEachStepAndResumes(t *testing.T) {
	for _, step := range []string{"CheckStrict n2", "Drain n3", "Compare n2"} {
		synctest.Test(t, func(t *testing.T) {
			c := newFakeCluster(t, dynamo, none, dynamo, none)
			if err := c.keepers[2].Begin(t.Context()); err != nil {
				t.Fatal(err)
			}
			c.failures[step] = errors.New("not yet")
			driver := c.keepers[0]
			driver.o.Work.Go(driver.Run)
			time.Sleep(time.Minute)
			if synctest.Wait(); c.ring.Profile != profile.MovingToRedis || !strings.Contains(driver.Status(), "not yet") {
				t.Errorf("%s fails: profile %d, status %q", step, c.ring.Profile, driver.Status())
			}
			c.mu.Lock()
			delete(c.failures, step)
			c.mu.Unlock()
			time.Sleep(time.Minute)
			if synctest.Wait(); c.ring.Profile != profile.MovedToRedis || len(c.compared) != 3*c.ring.Q {
				t.Errorf("after %s: profile %d, and %d pairs compared", step, c.ring.Profile, len(c.compared))
			}
			if driver.Status() != "" || !strings.Contains(c.keepers[1].Status(), "its next start is refused") {
				t.Errorf("the statuses are %q and %q", driver.Status(), c.keepers[1].Status())
			}
		})
	}
}

func TestAnotherRingVoidsTheComparison(t *testing.T) {
	c := newFakeCluster(t, profile.MovingToRedis, none, none, none)
	c.during = func() {
		_, _ = c.change(t.Context(), func(r *ring.Ring) (*ring.Ring, error) { return ring.Pause(r, true) })
	}
	if err := c.keepers[0].Advance(t.Context()); !errors.Is(err, ring.ErrStale) || c.ring.Profile != profile.MovingToRedis {
		t.Errorf("%v, and profile %d", err, c.ring.Profile)
	}
}
