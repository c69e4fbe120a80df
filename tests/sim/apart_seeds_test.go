package sim

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"kvstore/cluster/op"
	"kvstore/tests/need"
)

var (
	centreSeeds = flag.Uint64("centres", 1, "how many seeds TestCentres runs")
	centreCount = flag.Int("dcs", 0, "2 or 3 data centres in all seeds of TestCentres and TestFollowers; 0 draws the number")
)

// TestCentres runs seeds in which two or three data centres have their own primaries.
func TestCentres(t *testing.T) {
	need.Release(t)
	limitGC(t)
	for i := range *centreSeeds {
		c := centresFromSeed(*fromSeed + i**stride)
		t.Run(fmt.Sprintf("%d %s", c.Seed, c.Profile), func(t *testing.T) {
			repeatWith(t, fmt.Sprintf("-seed=%d", c.Seed))
			report(t, simulate(t, c))
		})
	}
}

func centresFromSeed(seed uint64) Config {
	all := centreProfiles()
	if *centreCount == 3 {
		all = slices.DeleteFunc(all, func(p profile) bool { return p.config(seed).OneSide })
	}
	c := all[seed%uint64(len(all))].config(seed)
	r := rand.New(rand.NewPCG(seed, 12))
	c.LocalPrimaries, c.GatherFor = true, time.Duration(r.IntN(3))*2*time.Millisecond
	if c.OnlyLinesFail || c.OneSide {
		return c
	}
	if r.IntN(4) > 0 {
		useDefaultProtocol(&c)
	}
	if r.IntN(2) == 0 {
		c.LocalPrimaries = r.IntN(2) == 0
		for range 1 + r.IntN(5) {
			c.Switches = append(c.Switches, c.Plan.Rounds[r.IntN(len(c.Plan.Rounds))]+time.Duration(r.IntN(500))*time.Millisecond)
		}
	}
	c.mayPrefer()
	c.mayDouble(false)
	return c
}

// spread distributes the machines over two or three data centres, with clients in all of them.
func spread(c *Config, r *rand.Rand) {
	shapes := slices.DeleteFunc([][2]int{{2, 2}, {2, 3}, {2, 3}, {3, 1}, {3, 2}}, func(s [2]int) bool { return s[0] != cmp.Or(*centreCount, s[0]) })
	shape := shapes[r.IntN(len(shapes))]
	c.Centres, c.PerCentre, c.Skew = shape[0], shape[1], 0
	c.N, c.Keys, c.Ops = c.Centres*c.PerCentre, slices.Concat(centreKeys(), contendedKeys()), c.Ops/2
	c.Machines, c.Distance = c.N+r.IntN(2), time.Duration(r.IntN(3)*r.IntN(60))*time.Millisecond
}

// contendedKeys returns keys that the clients of all data centres write at local levels.
func contendedKeys() []KeySpec {
	local := func(name string, check Check, commands ...string) KeySpec {
		return KeySpec{Name: name, Commands: commands, R: localQuorum, W: localQuorum, Check: check, Mode: Sloppily}
	}
	return []KeySpec{
		local("a1", Kept, "set", "set", "get", "del"), local("a2", Counted, "incr", "incr", "get"),
		local("a3", Kept, "setnx", "getset", "del", "get"), local("a4", Kept, "append", "get", "set"),
		local("t1", Kept, "hset", "hset", "expire", "expire", "hdel", "del"), local("t2", Kept, "sadd", "sadd", "expire", "expire", "srem", "del"),
		local("t3", Kept, "rpush", "expire", "lpop"),
	}
}

// oneSide keeps the pipeliners of a profile in the first data centre, which has to behave as a cluster of its own.
func oneSide(c *Config, r *rand.Rand) {
	c.Centres, c.PerCentre, c.Mode = 2, 3, op.Sloppy
	c.N, c.Machines, c.Ops = 6, 6+r.IntN(2), c.Ops/2
	c.OneSide, c.LocalDefaults, c.Distance = true, true, time.Duration(20+r.IntN(130))*time.Millisecond
	c.Faults = append(c.Faults, IsolateCentre)
}

func centreProfiles() []profile {
	return []profile{
		{"faults", func(c *Config, r *rand.Rand) {
			spread(c, r)
			c.Faults = []Fault{IsolateCentre, IsolateCentre, KillCentre, Kill, Kill, Restart, Cut, OneWay, Isolate, Between, Pause}
		}},
		{"members", func(c *Config, r *rand.Rand) {
			changeMembers(c, r)
			spread(c, r)
			c.PerCentre, c.AwaitCommit = 2, true
			c.N = c.Centres * c.PerCentre
			c.Machines, c.Members = c.N+3, c.N+r.IntN(2)
			requireMajority(c)
			c.Faults = slices.Concat(membershipFaults, slices.Repeat([]Fault{CommitJoins}, 5), []Fault{IsolateCentre, IsolateCentre, KillCentre, Kill, Cut, Isolate})
		}},
		{"lines", func(c *Config, r *rand.Rand) {
			spread(c, r)
			c.Keys, c.Faults = contendedKeys(), []Fault{IsolateCentre}
			c.OnlyLinesFail, c.Distance = true, time.Duration(100+r.IntN(100))*time.Millisecond
			c.Clients, c.ThinkTime, c.Ops = 12, time.Duration(1+r.IntN(30))*time.Millisecond, 4*c.Ops
		}},
		{"one side", func(c *Config, r *rand.Rand) {
			pipelined(c, r)
			switch c.Present = true; r.IntN(3) {
			case 0:
				contended(c)
			case 1:
				c.Transacting, c.Shared = true, nil
			}
			oneSide(c, r)
		}},
		{"one side and restarts", func(c *Config, r *rand.Rand) {
			pipelined(c, r)
			c.Single, c.Faults = true, []Fault{Restart, Restart, Pause, Kill, Kill}
			c.FaultEvery, c.FaultFor = time.Second, time.Duration(100+r.IntN(3000))*time.Millisecond
			c.ThinkTime, c.OnChange = time.Duration(20+r.IntN(200))*time.Millisecond, 50
			oneSide(c, r)
		}},
	}
}
