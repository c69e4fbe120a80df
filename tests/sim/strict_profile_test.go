package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"kvstore/cluster/op"
	"kvstore/storage"
	"kvstore/tests/linear"
)

var (
	networkFaults = []Fault{Split, OneWay, Isolate, Between, Cut, Cut, Cut, Cut, Cut, Cut, Cut, Slow, Slow, Slow, Pause}
	processFaults = []Fault{Kill, Kill, KillMidTurn, KillMidWrite, Restart}
	powerFaults   = []Fault{Power, Power, PowerMidWrite}
	ringFaults    = []Fault{Join, Decommission, Decommission, TakeOver, ChangeWeight, ChangeWeight, Remove, Abort, KillDuringTransfer}
)

// strictProfiles returns the kinds of runs of TestStrict. Each adds to networkFaults.
func strictProfiles() []profile {
	add := func(c *Config, faults ...[]Fault) { c.Faults = slices.Concat(c.Faults, slices.Concat(faults...)) }
	moves := func(c *Config, r *rand.Rand) {
		c.Machines, c.Members, c.N, c.MaxDown, c.Once = 4+r.IntN(2), 3+r.IntN(2), 3, 1, []Fault{Join, Decommission}
		add(c, ringFaults, ringFaults, processFaults)
		sometimesLate(c, r)
	}
	return []profile{
		{"partitions and pauses", func(*Config, *rand.Rand) {}},
		{"kills", func(c *Config, _ *rand.Rand) { add(c, processFaults, processFaults, []Fault{Full}) }},
		{"unreliable network", func(c *Config, r *rand.Rand) {
			c.MessageFaults = MessageFaults{Drop: 0.05 * r.Float64(), Duplicate: 0.05, Reorder: 0.2, Late: 0.05 * r.Float64()}
			add(c, processFaults)
		}},
		{"power", func(c *Config, r *rand.Rand) {
			if add(c, powerFaults, powerFaults, []Fault{Kill}); r.IntN(3) == 0 {
				c.Storage.Fsync, c.MaxDown = storage.SyncAlways, c.Machines
			}
		}},
		{"clocks", func(c *Config, _ *rand.Rand) { add(c, processFaults, slices.Repeat([]Fault{Ahead, Behind}, 4)) }},
		{"moves", moves},
		{"lost disks", func(c *Config, r *rand.Rand) {
			c.Once = []Fault{[]Fault{DeleteData, ReplaceDisk}[r.IntN(2)]}
			add(c, []Fault{Kill, DeleteData, ReplaceDisk, RestoreImage})
		}},
		{"collected tombstones", func(c *Config, _ *rand.Rand) {
			c.Period, c.Delay, c.FaultEvery = time.Second, 100*time.Millisecond, 500*time.Millisecond
			c.MessageFaults = MessageFaults{Duplicate: 0.05, Late: 0.05}
		}},
		{"everything", func(c *Config, r *rand.Rand) {
			moves(c, r)
			c.MessageFaults, c.MinReplicas = MessageFaults{Drop: 0.005, Duplicate: 0.02, Reorder: 0.05, Late: 0.01}, 3
			add(c, powerFaults, []Fault{Ahead, Behind, ChangeReplication, ChangeReplication})
		}},
	}
}

// strictConfig returns a run of a few seconds in which one fault follows the other. Few partitions
// hold all keys, so that most faults strike a leader.
func strictConfig(seed uint64) Config { return strictConfigOn(seed, 0) }

// strictConfigOn is strictConfig, which begins with at least so many machines.
func strictConfigOn(seed uint64, machines int) Config {
	all, r := strictProfiles(), rand.New(rand.NewPCG(seed, 0))
	p, size := all[seed%uint64(len(all))], [][2]int{{4, 3}, {5, 3}, {4, 4}, {5, 5}, {3, 3}}[min(r.IntN(16), 4)]
	size[0] = max(size[0], machines)
	c := Config{
		Seed: seed, Profile: p.name, Machines: size[0], N: size[1], Partitions: 1 + r.IntN(2), MaxDown: 1 + r.IntN(2),
		Faults: networkFaults, FaultEvery: 100 * time.Millisecond, Timeout: 250 * time.Millisecond << (r.IntN(4) / 3 * 2),
		FaultFor: 600 * time.Millisecond << r.IntN(3), Skew: time.Duration(r.IntN(3)) * 120 * time.Millisecond,
		ThinkTime: time.Millisecond, Period: 8 * time.Second, Delay: 4 * time.Second, GossipStretch: 20,
		Pipelines: Pipelines{
			Pipeliners: 20, Loops: 1 + r.IntN(2), Longest: []int{1, 1, 4}[r.IntN(3)], Patient: true, Roam: true, OnChange: 6,
			Mode: []op.Mode{op.Sloppy, op.Strict}[min(r.IntN(6), 1)], Busy: time.Duration(r.IntN(3)) * 300 * time.Microsecond,
		},
		Storage: storage.Options{
			MemtableSize: 16 << 10 << r.IntN(4), CacheSize: 64 << 10, TableSize: 8 << 10, LevelSize: 32 << 10, L0Trigger: 2,
			BlockSize: 512, CompactionWorkers: 1, Compression: "none",
		},
		Plan: Plan{Length: 3 * time.Second},
	}
	p.change(&c, r)
	if c.MessageFaults != (MessageFaults{}) {
		c.Longest = 1 // the order of a pipeline relies on that of a connection
	}
	drawEpisodes(&c, r)
	for i, f := range c.Once {
		c.Plan.add(&c, r, time.Duration(100+700*i+r.IntN(500))*time.Millisecond, 300*time.Millisecond).Fault = f
	}
	c.Plan.number()
	c.StrictOnly = *redis || rand.New(rand.NewPCG(seed, 30)).IntN(2) == 0 // so leaders are elected
	return c
}

// drawEpisodes draws one fault after another, with a pause in between: a cluster that serves nothing
// gives no wrong reply. Resets need only a moment. During some faults a second one strikes.
func drawEpisodes(c *Config, r *rand.Rand) {
	upTo := func(d time.Duration) time.Duration { return time.Duration(r.Int64N(int64(d))) }
	draw := func(at time.Duration) time.Duration {
		f := c.Plan.add(c, r, at, 20*time.Millisecond+upTo(150*time.Millisecond))
		if f.Fault != Cut && r.IntN(2) == 0 {
			f.Length += upTo(c.FaultFor)
		}
		return f.Length
	}
	for at := 100 * time.Millisecond; at < c.Plan.Length; at += upTo(2 * c.FaultEvery) {
		length := draw(at)
		if r.IntN(3) == 0 {
			draw(at + upTo(length))
		}
		at += length
	}
}

// strictWorkload draws the keys and the kinds of requests of a run.
func strictWorkload(r *rand.Rand) linear.Options {
	collections := []linear.Kind{linear.List, linear.List, linear.Hash, linear.Hash, linear.Set, linear.SortedSet}
	o := linear.Options{
		Keys: []linear.Kind{linear.Lock, linear.Counter, linear.Register, collections[r.IntN(len(collections))], linear.Lock},
		TTL:  100 * time.Millisecond << r.IntN(5), Large: r.IntN(2) == 0, Scripts: 15 * r.IntN(2), Transactions: 10 * r.IntN(2),
	}
	r.Shuffle(len(o.Keys), func(i, j int) { o.Keys[i], o.Keys[j] = o.Keys[j], o.Keys[i] })
	o.Keys = o.Keys[:1+r.IntN(3)] // with fewer keys, more commands meet
	return o
}
