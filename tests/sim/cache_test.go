package sim

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"kvstore/cluster/keyspace/evict"
	"kvstore/cluster/op"
	"kvstore/cluster/vclock"
	"kvstore/tests/need"
)

var evictionSeeds = flag.Uint64("evictions", 1, "how many seeds TestEvictions runs, from -seed on")

// cacheConfig returns a short run of a cache that has room for a third of its keys.
func cacheConfig(seed uint64) Config {
	return profile{"bounded cache", func(c *Config, r *rand.Rand) {
		c.Cache = evict.Limit{Bytes: 2000, Policy: evict.AllKeysLRU + evict.Policy(r.IntN(4)/3)}
		c.Ops, c.Keys = 2*c.Ops, []KeySpec{{Name: "strict", Commands: register3, R: majority, W: majority, Check: Linear}}
		c.Faults = []Fault{Split, OneWay, Isolate, Between, Cut, Pause, Kill, KillMidTurn, KillMidWrite, Restart, Full}
		check := Cached
		switch seed % 3 {
		case 0: // fallbacks
			useFiveMachines(c, r)
			check, c.Cache.Bytes = Kept, 1500
		case 1:
			c.MessageFaults = MessageFaults{Drop: 0.01, Duplicate: 0.02, Reorder: 0.05, Late: 0.01}
		default:
			c.Faults, c.Once, check = []Fault{Cut, Kill, Between}, []Fault{RestoreImage, RestoreImage, RestoreImage}, Kept
			tolerateLostWrites(c)
		}
		if seed%2 == 1 { // outages in which a member is abandoned
			c.Cache.Bytes, c.FaultBetween, c.FaultEvery = c.Cache.Bytes*2/3, [2]time.Duration{6 * time.Second, 12 * time.Second}, 5*time.Second
			c.ThinkTime *= 3
		}
		for i := range 24 {
			quorum, commands := []op.Level{op.Quorum}, []string{"set", "setpx", "setpx", "get", "get", "get"}
			c.Keys = append(c.Keys, KeySpec{Name: fmt.Sprint("c", i), Commands: commands, R: quorum, W: quorum, Mode: Sloppily, Check: check})
		}
	}}.config(FirstShort + seed)
}

// No evicted key returns and no older value appears, with partitions, kills, fallbacks and old disks.
func TestEvictions(t *testing.T) {
	need.Long(t)
	need.MoreSeeds(t)
	limitGC(t)
	evictions, abandoned := 0, 0
	for i := range *evictionSeeds {
		seed := *fromSeed + i**stride
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			report(t, simulateBy(t, cacheConfig(seed), func(c Config) *Result {
				r := Run(c)
				evictions, abandoned = evictions+len(r.Evictions), abandoned+r.Abandoned
				return r
			}))
		})
	}
	if t.Logf("%d evictions, %d abandoned members", evictions, abandoned); evictions == 0 {
		t.Error("no key was evicted")
	}
}

func TestCheckEvictionsCanFail(t *testing.T) {
	older, newer := vclock.Dot{Node: 1, Time: 1}, vclock.Dot{Node: 1, Time: 2}
	for name, c := range map[string]struct {
		change func(r *Result)
		fails  bool
	}{
		"a missing key":      {func(r *Result) {}, false},
		"an earlier read":    {func(r *Result) { r.History[2].Reply, r.History[2].At = Reply{Text: "new"}, 0 }, false},
		"the evicted value":  {func(r *Result) { r.History[2].Reply = Reply{Text: "new"} }, true},
		"an older value":     {func(r *Result) { r.History[2].Reply = Reply{Text: "old"} }, true},
		"no policy":          {func(r *Result) { r.Config.Cache.Policy = evict.NoEviction }, true},
		"without a deadline": {func(r *Result) { r.Config.Cache.Policy = evict.VolatileLRU }, true},
		"a strict key":       {func(r *Result) { r.Dots[newer] = Written{Key: "k", Strict: true} }, true},
		"on a disk": {func(r *Result) {
			var o vclock.Object
			if _, err := o.Update(older, nil, vclock.Sibling{Kind: vclock.String}); err != nil {
				t.Fatal(err)
			}
			r.Disks, r.Replicas = []map[string][]byte{{"k": o.Append(nil)}}, map[string][]int{"k": {0}}
		}, true},
	} {
		r := &Result{
			Config:    Config{Cache: evict.Limit{Policy: evict.AllKeysLRU}, Keys: []KeySpec{{Name: "k", Check: Cached}}},
			Dots:      versions{older: {Key: "k", Op: 0}, newer: {Key: "k", Op: 1, Over: []vclock.Dot{older}}},
			Evictions: []Eviction{{"k", newer, time.Second}},
			History: []*Op{
				{ID: 0, Key: "k", Command: "set", Value: "old"}, {ID: 1, Key: "k", Command: "set", Value: "new"},
				{ID: 2, Key: "k", Command: "get", At: time.Minute, Outcome: Acknowledged, Reply: Reply{Nil: true}},
			},
		}
		if c.change(r); (r.CheckEvictions() != nil) != c.fails {
			t.Errorf("%s: %v", name, r.CheckEvictions())
		}
	}
}
