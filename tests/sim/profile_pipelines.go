package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"kvstore/cluster/op"
)

// Pipelines is the part of a Config for clients that pipeline.
type Pipelines struct {
	Pipeliners int
	Loops      int           // event loops of each machine; 0: the events of the run handle messages one after another
	Mode       op.Mode       // default mode of the nodes; 0: op.Strict
	Longest    int           // maximum number of commands in a pipeline; 0: longestPipeline
	Writing    []string      // patterns of commands that write a client's own keys; nil: all
	Shared     []SharedKey   // keys that all pipeliners use
	Sharing    int           // percentage of commands on shared keys
	OnChange   int           // additional commands when the ring changes, or a machine stops or comes up
	Present    bool          // no machine fails: faults only change the ring, or restart a machine in order
	Single     bool          // a fault strikes only after all machines have recovered from the previous one
	Roam       bool          // pipeliners change to another machine after each pipeline
	Patient    bool          // pipeliners wait for replies until a pause ends
	Busy       time.Duration // mean extra delay of messages that are sent together, drawn for each batch
	RingSync   time.Duration // longest time that a disk takes to store a ring
	Stall      time.Duration // longest time that a single connection stands still
	Seesaw     bool          // the replication factor alternates between MinReplicas and one more

	Ordered     bool // the setting server.ordered_pipelines
	Transacting bool // pipeliners send transactions instead; see familySize

	Scenario scenario // if set, it replaces the commands and the checks of pipeliners
	// Unrecorded says that clients send commands such as RENAME, whose steps report no versions.
	Unrecorded bool
	// TrustsPreviews is the option of nodes with that name.
	TrustsPreviews bool
	Events         string // the setting notify-keyspace-events

	draw func(*pipeliner) [][]string // if set, it creates all pipelines
}

// pipelines returns the profiles with clients that pipeline.
func pipelines() []profile {
	return slices.Concat([]profile{
		{"pipelines", func(c *Config, r *rand.Rand) {
			pipelined(c, r)
			c.Present = true
		}},
		{"contention, several loops", func(c *Config, r *rand.Rand) {
			pipelined(c, r)
			contended(c)
			c.Present, c.Loops, c.Longest = true, 2+r.IntN(2), []int{1, 1, 4, 16}[r.IntN(4)]
		}},
		{"pipelines and restarts", func(c *Config, r *rand.Rand) {
			pipelined(c, r)
			c.Single, c.Faults = true, []Fault{Restart, Restart, Restart, Pause, Pause, Kill}
			c.FaultEvery, c.FaultFor = time.Second, time.Duration(100+r.IntN(3000))*time.Millisecond
			c.ThinkTime = time.Duration(20+r.IntN(200)) * time.Millisecond
			c.Ops, c.OnChange, c.Longest = 700, 100, []int{1, 4, 16}[r.IntN(3)]
			c.Roam = r.IntN(2) == 0
			c.Patient, c.Busy = r.IntN(2) == 0, time.Duration(r.IntN(3)*r.IntN(1500))*time.Microsecond
			if r.IntN(3) > 0 {
				c.Machines, c.Mode = 5+2*r.IntN(2), op.Sloppy
			}
		}},
		{"pipelines and planned changes", func(c *Config, r *rand.Rand) {
			pipelined(c, r)
			planned(c, r)
			c.Sharing = 0
			sometimesLate(c, r)
		}},
		{"contention and planned changes", func(c *Config, r *rand.Rand) {
			pipelined(c, r)
			planned(c, r)
			contended(c)
			c.Longest = 1
			sometimesLate(c, r)
		}},
		{"contention and late rings", func(c *Config, r *rand.Rand) {
			pipelined(c, r)
			planned(c, r)
			contended(c)
			c.Machines, c.Members, c.Partitions, c.MinReplicas, c.Mode = 3, 3, 8, 2, op.Sloppy
			c.Faults, c.Once, c.Seesaw = nil, []Fault{ChangeReplication, ChangeReplication}, true
			late(c)
			c.Pipeliners, c.Loops, c.Longest, c.ThinkTime, c.Ops, c.OnChange = 12, 1, 1, 3*time.Millisecond, 100, 100
			c.Shared = nil
			for _, name := range []string{"a", "b", "c", "d"} {
				c.Shared = append(c.Shared, SharedKey{Name: name, Patterns: []string{"incr K"}, Promise: UniqueNumbers})
			}
		}},
	}, transactionProfiles(), handoverProfiles(), scenarioProfiles())
}

// pipelined replaces all clients by pipeliners.
func pipelined(c *Config, r *rand.Rand) {
	c.Keys, c.Clients, c.Skew = nil, 0, 0
	c.Pipeliners, c.Loops, c.Ops = 3+r.IntN(4), 1+r.IntN(2), 1500
	c.Mode = []op.Mode{op.Strict, op.Sloppy}[r.IntN(2)]
	c.Machines = []int{3, 3, 5, 7}[r.IntN(4)]
	c.ThinkTime = time.Duration(1+r.IntN(50)) * time.Millisecond
	counted := []string{"incr K", "incr K", "getset K 0", "set K 0 get", "get K", "incrby K 5"}
	c.Sharing, c.Shared = 30, []SharedKey{
		{Name: "n", Patterns: []string{"incr K"}, Promise: UniqueNumbers},
		{Name: "w", Patterns: []string{"setnx K V", "setnx K V", "get K"}, Promise: OneWinner, Renewed: 20 * time.Millisecond},
		{Name: "o", Patterns: counted, Promise: Linearizable},
		{Name: "q", Patterns: counted, Promise: Linearizable},
		{Name: "t", Patterns: []string{"set K V", "get K", "append K V", "setnx K V", "set K V nx", "set K V xx", "exists K", "strlen K", "getset K V"}, Promise: NeverMissing},
	}
}

// contended makes clients use few keys, without a pause.
func contended(c *Config) {
	c.ThinkTime, c.Sharing, c.Shared = 100*time.Microsecond, 95, c.Shared[:4]
}

// planned makes operators change the ring while all nodes are up.
func planned(c *Config, r *rand.Rand) {
	c.Present, c.Machines, c.Members, c.Partitions = true, 6, 3+r.IntN(2), 1<<r.IntN(3)
	c.Faults, c.FaultEvery = []Fault{Join, Join, Decommission, ChangeWeight, ChangeWeight}, 2*time.Second
	c.Ops, c.OnChange = 500, 64
}

// late makes nodes adopt rings and receive objects late, but not so late that they count as down.
func late(c *Config) { c.RingSync, c.Stall = 150*time.Millisecond, 90*time.Millisecond }

// veryLate makes a node keep its old ring for longer than a write waits for a replica.
func veryLate(c *Config) { c.RingSync = 400 * time.Millisecond }

// sometimesLate applies late or veryLate to two thirds of the seeds.
func sometimesLate(c *Config, r *rand.Rand) {
	switch r.IntN(3) {
	case 0:
		late(c)
	case 1:
		veryLate(c)
	}
}
