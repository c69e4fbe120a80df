package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"kvstore/cluster/op"
	"kvstore/storage"
)

// profile is one kind of run.
type profile struct {
	name   string
	change func(c *Config, r *rand.Rand)
}

var (
	majority    = []op.Level{op.Quorum, op.Quorum, op.Two, op.All}
	allReplicas = []op.Level{op.All}
	oneReplica  = []op.Level{op.One}
	register3   = []string{"set", "set", "get", "get", "get", "del"}
)

// faultKeys returns the keys of runs with faults.
func faultKeys() []KeySpec {
	return append([]KeySpec{
		{Name: "q1", Commands: register3, R: majority, W: majority, Check: Linear},
		{Name: "q2", Commands: []string{"set", "get"}, R: majority, W: majority, Check: Linear},
		{Name: "q3", Commands: []string{"set", "set", "set", "get"}, R: majority, W: majority, Check: Linear},
		{Name: "all", Commands: []string{"set", "get", "get"}, R: oneReplica, W: allReplicas, Check: Fresh},
		{Name: "weak", Commands: []string{"set", "set", "get"}, R: oneReplica, W: oneReplica},
		{Name: "n1", Commands: []string{"incr", "incr", "get"}, R: majority, W: majority, Check: Counted},
		{Name: "n2", Commands: []string{"incr"}, R: majority, W: oneReplica, Check: Counted},
		{Name: "v1", Commands: []string{"vget", "vget", "vset", "vset", "vdel"}, R: majority, W: majority},
		{Name: "x1", Commands: []string{"setpx", "get", "setpx", "get", "del"}, R: majority, W: majority},
		{Name: "r1", Commands: []string{"set", "get", "del", "setnx", "setnx", "getset"}, R: majority, W: majority, Check: Atomic},
		{Name: "r2", Commands: []string{"incr", "incr", "get"}, R: majority, W: majority, Check: Atomic},
	}, sloppyKeys()...)
}

// sloppyKeys returns keys whose clients allow fallbacks.
func sloppyKeys() []KeySpec {
	return append([]KeySpec{
		{Name: "s1", Commands: register3, R: majority, W: majority, Mode: Sloppily},
		{Name: "s2", Commands: []string{"incr", "incr", "get"}, R: majority, W: majority, Check: Counted, Mode: Sloppily},
		{Name: "s3", Commands: []string{"vget", "vget", "vset", "vset", "vdel"}, R: majority, W: majority, Mode: Sloppily},
		{Name: "s4", Commands: []string{"setpx", "get", "set", "del"}, R: majority, W: majority, Mode: Mixed},
	}, elements("e", 8, Mixed)...)
}

// elements returns the elements of a set: keys that clients add and remove.
func elements(name string, n int, mode Modes) (keys []KeySpec) {
	for i := range n {
		keys = append(keys, KeySpec{Name: fmt.Sprintf("%s%d", name, i), Commands: []string{"set", "del", "get"}, R: majority, W: majority, Mode: mode})
	}
	return keys
}

// atomicKeys returns the keys of runs in which every operation is atomic.
func atomicKeys() []KeySpec {
	return []KeySpec{
		{Name: "r1", Commands: []string{"set", "get", "del", "setnx", "getset", "append"}, R: majority, W: majority, Check: Atomic},
		{Name: "r2", Commands: []string{"incr", "incr", "get"}, R: majority, W: majority, Check: Atomic},
		{Name: "r3", Commands: []string{"setnx", "del", "get"}, R: majority, W: majority, Check: Atomic},
		{Name: "r4", Commands: []string{"append", "append", "get"}, R: majority, W: majority, Check: Atomic},
		{Name: "q1", Commands: register3, R: majority, W: majority, Check: Linear},
	}
}

// tolerateLostWrites adapts the keys to runs in which a machine silently loses writes. A quorum may
// then miss an acknowledged write until a repair, so reads are not checked for freshness. Writes
// that two machines acknowledged must survive.
func tolerateLostWrites(c *Config) {
	requireMajority(c)
	for i := range c.Keys {
		if k := &c.Keys[i]; k.Check == Linear || k.Check == Fresh || k.Check == FreshNearby {
			k.Check = Kept
		}
	}
}

// requireMajority adapts the keys to runs in which a machine loses data and detects it. Writes that
// only one machine acknowledged may be lost, so all writes need a majority.
func requireMajority(c *Config) {
	for i := range c.Keys {
		if k := &c.Keys[i]; slices.Equal(k.W, oneReplica) {
			k.W = majority
		}
	}
}

// addBitRot adds damaged tables to every other run.
func addBitRot(c *Config, r *rand.Rand) {
	if r.IntN(2) == 0 {
		c.Once = []Fault{Rot, Rot, Rot, Rot}
		requireMajority(c)
	}
}

// useFiveMachines places the replicas on some of five machines.
func useFiveMachines(c *Config, r *rand.Rand) {
	c.Machines, c.MaxDown, c.Racks = 5, 2, []int{0, 3}[r.IntN(2)]
}

// membershipFaults lists changes of the ring, and faults that strike the nodes involved in one.
var membershipFaults = []Fault{Join, Join, Join, Decommission, Decommission, TakeOver, ChangeWeight, Abort, PauseTransfers, ConcurrentPlans, KillPlanner, KillDuringTransfer, KillDuringTransfer}

// distribute distributes the replicas over data centres.
func distribute(c *Config, r *rand.Rand) {
	shape := [][2]int{{2, 2}, {2, 2}, {2, 3}, {3, 1}, {3, 1}}[r.IntN(5)]
	c.Centres, c.PerCentre = shape[0], shape[1]
	c.N, c.Keys = c.Centres*c.PerCentre, centreKeys()
	c.Machines, c.Ops = c.N+r.IntN(2), c.Ops/2 // each operation costs more than on three machines
	c.Skew = 0                                 // with skew, a newer write in one data centre could have an older timestamp than one in another
}

// changeMembers makes members join and leave.
func changeMembers(c *Config, r *rand.Rand) {
	c.Machines, c.Members, c.MaxDown = 6+r.IntN(2), 3+r.IntN(2), 1
	c.Once = []Fault{Remove, Remove, Remove, Remove, Join, Join, Join}
	c.FaultEvery *= 2
	requireMajority(c)
}

// profiles returns all profiles. The seed selects one by its index.
func profiles() []profile {
	return append([]profile{
		{"calm", func(c *Config, r *rand.Rand) {
			c.Keys = atomicKeys()
			c.MessageFaults = MessageFaults{Duplicate: 0.02, Reorder: 0.1}
			c.Machines = 1 + r.IntN(5)
		}},
		{"partitions", func(c *Config, _ *rand.Rand) {
			c.Faults = []Fault{Split, Split, OneWay, Isolate, Between, Cut, Pause}
		}},
		{"kills", func(c *Config, _ *rand.Rand) {
			c.Faults = []Fault{Kill, Kill, KillMidTurn, KillMidWrite, Restart}
		}},
		{"power, fsync always", func(c *Config, _ *rand.Rand) {
			c.Storage.Fsync = storage.SyncAlways
			c.Faults = []Fault{Power, Power, PowerMidWrite, PowerMidWrite, KillMidWrite}
			c.MaxDown = 3
		}},
		{"power, one at a time", loseWrites},
		{"unreliable network", func(c *Config, _ *rand.Rand) {
			c.MessageFaults = MessageFaults{Drop: 0.03, Duplicate: 0.05, Reorder: 0.1, Late: 0.03}
			c.Faults = []Fault{Slow, Cut}
		}},
		{"everything, five machines", func(c *Config, r *rand.Rand) {
			useFiveMachines(c, r)
			c.MessageFaults = MessageFaults{Drop: 0.01, Duplicate: 0.02, Reorder: 0.05, Late: 0.01}
			c.Faults = []Fault{Split, OneWay, Isolate, Between, Cut, Slow, Pause, Kill, KillMidTurn, KillMidWrite, Restart, Full, Ahead, Behind}
			if r.IntN(2) == 0 {
				c.Storage.Fsync = storage.SyncAlways
				c.Faults = append(c.Faults, Power, PowerMidWrite)
			}
			addBitRot(c, r)
		}},
		{"storm", storm},
		{"everything", func(c *Config, r *rand.Rand) {
			c.MessageFaults = MessageFaults{Drop: 0.005, Late: 0.01}
			c.Faults = []Fault{Split, OneWay, Isolate, Between, Cut, Slow, Pause, Kill, KillMidTurn, KillMidWrite, Restart, Full}
			addBitRot(c, r)
		}},
		{"long absences, five machines", func(c *Config, r *rand.Rand) {
			useFiveMachines(c, r)
			c.Faults = []Fault{Isolate, Kill, Pause, Split}
			c.FaultEvery, c.FaultFor = 10*time.Second, 2*time.Minute
		}},
		{"full disks", func(c *Config, r *rand.Rand) {
			c.Faults = []Fault{Full, Full, Kill, Restart, Cut}
			c.FaultFor *= 2
			addBitRot(c, r)
		}},
		{"wrong clocks", func(c *Config, r *rand.Rand) {
			if r.IntN(2) == 0 {
				useFiveMachines(c, r)
			}
			c.Faults = []Fault{Ahead, Behind, Kill, Restart, Isolate}
			c.FaultFor *= 4
		}},
		{"old disks", func(c *Config, r *rand.Rand) {
			if r.IntN(3) > 0 {
				useFiveMachines(c, r)
				c.Keys = append(c.Keys, elements("g", 16, Mixed)...) // some are deleted and their tombstones collected between two rounds
				c.Period, c.Delay = 20*time.Second+time.Duration(r.IntN(25))*time.Second, time.Duration(5+r.IntN(10))*time.Second
			}
			c.Faults = []Fault{Cut, Kill, Between}
			c.Once = []Fault{RestoreImage, RestoreImage, RestoreImage, RestoreImage}
			tolerateLostWrites(c)
		}},
		{"rot", func(c *Config, r *rand.Rand) {
			if r.IntN(2) == 0 {
				useFiveMachines(c, r)
			}
			c.Faults = []Fault{Cut, Kill, Restart, Isolate}
			c.Once = []Fault{Rot, Rot, Rot, Rot, Rot, Rot}
			requireMajority(c)
		}},
		{"emptied disks", func(c *Config, r *rand.Rand) {
			if r.IntN(2) == 0 {
				useFiveMachines(c, r)
			}
			c.Faults = []Fault{Cut, Kill, Isolate}
			c.Once = []Fault{DeleteData, DeleteData, DeleteData, DeleteData}
			requireMajority(c)
		}},
		{"replaced disks", func(c *Config, r *rand.Rand) {
			if r.IntN(2) == 0 {
				useFiveMachines(c, r)
			}
			c.Faults = []Fault{Cut, Kill, Isolate}
			c.Once = []Fault{ReplaceDisk, ReplaceDisk, ReplaceDisk, ReturnDisk, ReturnDisk, ReturnDisk}
			tolerateLostWrites(c)
		}},
		{"rotten logs", func(c *Config, r *rand.Rand) {
			if r.IntN(2) == 0 {
				useFiveMachines(c, r)
			}
			c.Faults = []Fault{Cut, Kill, Restart, Isolate}
			c.Once = []Fault{RotLog, RotLog, RotLog, RotManifest, RotManifest, Rot}
			tolerateLostWrites(c)
		}},
		{"members", func(c *Config, r *rand.Rand) {
			changeMembers(c, r)
			c.Faults = slices.Concat(c.Faults, membershipFaults, membershipFaults)
			c.Faults = append(c.Faults, Isolate, Kill, Cut)
		}},
		{"members and everything", func(c *Config, r *rand.Rand) {
			changeMembers(c, r)
			c.MessageFaults = MessageFaults{Drop: 0.005, Duplicate: 0.01, Late: 0.01}
			c.Faults = slices.Concat(c.Faults, membershipFaults, []Fault{Split, OneWay, Isolate, Between, Cut, Slow, Pause, Kill, KillMidTurn, KillMidWrite, Restart, Full, Ahead, Behind})
			if r.IntN(2) == 0 {
				c.Storage.Fsync = storage.SyncAlways
				c.Faults = append(c.Faults, Power, PowerMidWrite)
			}
		}},
		{"members and lost disks", func(c *Config, r *rand.Rand) {
			changeMembers(c, r)
			c.Faults = slices.Concat(c.Faults, membershipFaults, []Fault{Cut, Kill, Isolate})
			c.Once = append(c.Once, RestoreImage, DeleteData, DeleteData, ReplaceDisk, ReplaceDisk, ReturnDisk, Rot, RotLog, RotManifest)
			tolerateLostWrites(c)
		}},
		{"data centres", func(c *Config, r *rand.Rand) {
			distribute(c, r)
			c.Faults = []Fault{IsolateCentre, IsolateCentre, KillCentre, KillCentre, Kill, Cut, OneWay, Isolate, Between, Pause}
		}},
		{"members of data centres", func(c *Config, r *rand.Rand) {
			changeMembers(c, r)
			c.Keys, c.Centres, c.PerCentre, c.N, c.AwaitCommit = centreKeys(), 2, 2, 4, true
			c.Machines, c.Members, c.Skew = 7, 4+r.IntN(2), 0
			requireMajority(c)
			c.Ops /= 2
			c.Faults = slices.Concat(c.Faults, membershipFaults, []Fault{CommitJoins, CommitJoins, CommitJoins, CommitJoins, CommitJoins, IsolateCentre, IsolateCentre, KillCentre, Kill, Cut, Isolate})
		}},
		{"lost majority", func(c *Config, r *rand.Rand) {
			changeMembers(c, r)
			c.Members = 4 + r.IntN(2)
			c.Faults = []Fault{Join, ChangeWeight, CommitJoins, Kill, Restart, Slow}
			c.Once = []Fault{LoseMajority, LoseMajority, LoseMajority, Join, Join}
			c.AwaitCommit = r.IntN(2) == 0
		}},
		{"ruins", ruined},
	}, pipelines()...)
}

// ruined deletes many keys and collects their tombstones early, several times. Then it damages most
// copies.
func ruined(c *Config, r *rand.Rand) {
	c.Faults = []Fault{Cut, Kill, Restart, Isolate, Between}
	if r.IntN(2) == 0 {
		changeMembers(c, r)
		c.N, c.Members = 3+r.IntN(3), 5
		c.Faults = append(c.Faults, Join, Decommission, ChangeWeight, KillDuringTransfer)
	} else {
		c.N = 4 + r.IntN(2)
		c.Machines = c.N + r.IntN(2)
	}
	quorum := []op.Level{op.Quorum, op.Quorum, op.All} // two of five copies may both be damaged
	c.Keys = slices.Concat(elements("e", 20, Mixed), elements("f", 12, Strictly), []KeySpec{
		{Name: "n1", Commands: []string{"incr"}, Check: Counted},
		{Name: "v1", Commands: []string{"vget", "vget", "vset", "vset", "vdel"}},
		{Name: "x1", Commands: []string{"setpx", "get", "del"}},
	})
	for i := range c.Keys {
		c.Keys[i].R, c.Keys[i].W = quorum, quorum
	}
	c.Period, c.Delay = 20*time.Second+time.Duration(r.IntN(25))*time.Second, time.Duration(5+r.IntN(10))*time.Second
	// Many small tables separate a value from the tombstone that removed it.
	c.Storage.MemtableSize, c.Storage.L0Trigger = int64(4<<10+r.IntN(12<<10)), 2+r.IntN(8)
	c.FaultEvery *= 3
	c.Once = []Fault{Ruin, Ruin, Ruin}
	c.Partitions = 4 // few partitions: comparing, collecting and filling them is most of the work
}

// storm uses two keys under continuous faults.
func storm(c *Config, r *rand.Rand) {
	exact := []op.Level{op.Quorum}
	c.Keys = []KeySpec{
		{Name: "q1", Commands: []string{"set", "get", "get"}, R: exact, W: exact, Check: Linear},
		{Name: "q2", Commands: []string{"set", "set", "get", "del"}, R: exact, W: exact, Check: Linear},
	}
	c.ThinkTime = 20 * time.Millisecond
	c.FaultEvery = time.Duration(50+r.IntN(300)) * time.Millisecond
	c.FaultFor = time.Duration(50+r.IntN(600)) * time.Millisecond
	c.MessageFaults = MessageFaults{Drop: 0.03 * r.Float64(), Duplicate: 0.02, Reorder: 0.2, Late: 0.02}
	c.Faults = []Fault{Split, OneWay, OneWay, Isolate, Cut, Cut, Cut, Slow, Kill, KillMidTurn, KillMidWrite, Pause}
	c.Skew = 200 * time.Millisecond
	if r.IntN(2) == 0 {
		// A node that has missed a write sends several writes at once. They arrive out of order
		// beside the missed write, which may be newer.
		c.Keys = c.Keys[1:]
		c.BurstEvery, c.MessageFaults.Reorder, c.Skew = 2, 0.4, 240*time.Millisecond
		c.Faults = []Fault{Split, OneWay, Isolate, Cut, Kill, Kill, KillMidTurn, Pause}
	}
}

// FromSeed returns the configuration of a seed.
func FromSeed(seed uint64) Config {
	all := profiles()
	p := all[seed%uint64(len(all))]
	if isLarge(seed) {
		p = p.enlarged()
	}
	c := p.withFlushes(seed).config(seed)
	pauses := c.Scenario == (repeatingClients{})
	if pauses && seed/uint64(len(all))%4 == 3 {
		c = leavingProfile().config(seed)
	}
	if c.Members > 0 && c.Scenario == nil && seed/uint64(len(all))%3 == 2 {
		addReplicationChanges(&c, rand.New(rand.NewPCG(seed, 3)))
	}
	if rand.New(rand.NewPCG(seed, 6)).IntN(4) > 0 {
		useDefaultProtocol(&c)
	}
	if r := rand.New(rand.NewPCG(seed, 8)); r.IntN(4) == 0 {
		for range c.Machines {
			c.Earlier = append(c.Earlier, r.IntN(3))
		}
		c.Earlier[0] = max(c.Earlier[0], 1) // or it would found a cluster that refuses the earlier protocol
	}
	if rand.New(rand.NewPCG(seed, 13)).IntN(3) == 0 {
		c.LongestValue = 1500
	}
	c.varyDamage(rand.New(rand.NewPCG(seed, 21)))
	c.mayPrefer()
	return c
}

// withFlushes returns the profile with the disks of a seed.
func (p profile) withFlushes(seed uint64) profile {
	return profile{p.name, func(c *Config, r *rand.Rand) {
		p.change(c, r)
		c.mayFlushAlways(rand.New(rand.NewPCG(seed, 22)))
	}}
}

// config draws a configuration of the profile.
func (p profile) config(seed uint64) Config {
	r := rand.New(rand.NewPCG(seed, 0))
	c := Config{
		Seed: seed, Profile: p.name, Machines: 3, N: 3, Partitions: 16, Keys: faultKeys(),
		Clients: 3 + r.IntN(5), Ops: 400 + r.IntN(300), ThinkTime: time.Duration(20+r.IntN(150)) * time.Millisecond,
		FaultEvery: time.Duration(500+r.IntN(2500)) * time.Millisecond, FaultFor: time.Duration(200+r.IntN(3000)) * time.Millisecond,
		MaxDown: 1 + r.IntN(2), Skew: time.Duration(r.IntN(150)+1) * time.Millisecond,
		Period: time.Minute + time.Duration(r.IntN(120))*time.Second, Delay: 20*time.Second + time.Duration(r.IntN(100))*time.Second,
		Storage: storage.Options{
			// small, so that a few hundred writes cause flushes, compactions and cache misses
			MemtableSize: int64(8<<10 + r.IntN(64<<10)), CacheSize: int64(64<<10 + r.IntN(2)*192<<10), TableSize: 8 << 10,
			LevelSize: 32 << 10, L0Trigger: 2, BlockSize: 512, CompactionWorkers: 1, Compression: []string{"s2", "none"}[r.IntN(2)],
		},
	}
	p.change(&c, r)
	if c.short() {
		c.shorten()
	}
	c.Plan = drawPlan(&c, r)
	if r.IntN(8) > 0 {
		c.GossipStretch = 4 + r.IntN(20)
	}
	return c
}
