package sim

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	calls "kvstore/cluster/rpc/call"
	"kvstore/cluster/rpc/wire"
	"kvstore/server/command"
	"kvstore/storage"
	"kvstore/tests/costs"
	"kvstore/tests/lab"
	"kvstore/tests/need"
)

var updateCosts = flag.Bool("update", false, "TestCosts rewrites "+costsFile)

const (
	costsFile = "../costs/costs.txt"
	// oneLeader names the rows with the partition and the strictness of the profile redis. The client's node does not lead.
	oneLeader = "redis"
	// The profile with a fourth node, and with values that no memory has.
	fourNodes, onDisk = "redis, four nodes", "redis, on disk"
	// costsRoundTrip is so short that the timers of nodes rarely fire between the commands of a round.
	costsRoundTrip = 20 * time.Microsecond
	// costsPause follows each reply, so that the operation ends at all nodes. costsRest follows each round, for what
	// nodes do later. It is no multiple of their timers, so that these do not fire in every round.
	costsPause, costsRest = 3 * costsRoundTrip, 1237 * time.Millisecond
	// An operation first runs for warmRounds, which give it its keys, leaders and buffers. Its cost is the least of
	// countedRounds, because a timer, a split page or a preempted goroutine only adds to it.
	warmRounds, countedRounds = 2, 5
)

func TestCosts(t *testing.T) {
	need.Long(t)
	limitGC(t) // collections empty the pools
	var measured costs.Table
	add := func(s *costsScene, mode string, down bool, operations []costs.Operation) {
		for _, o := range operations {
			name := o.NameIn(mode, down)
			measured = append(measured, costs.Row{Name: name, Cost: s.measure(name, o)})
		}
	}
	for _, mode := range append(costs.Modes(), oneLeader) {
		inCostsScene(t, mode, func(s *costsScene) {
			add(s, mode, false, costs.Operations())
			s.machines[costs.Nodes-1].kill()
			s.runFor(30 * time.Second)
			add(s, mode, true, costs.Operations())
		})
	}
	for _, mode := range []string{"sloppy", oneLeader, fourNodes} {
		inCostsScene(t, mode, func(s *costsScene) { add(s, mode, false, costs.Pipelines()) })
	}
	inCostsScene(t, onDisk, func(s *costsScene) {
		s.storeOnDisk(costs.Cold())
		add(s, onDisk, false, costs.Cold())
	})
	if *updateCosts && !t.Failed() {
		if err := os.WriteFile(costsFile, []byte(measured.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(costsFile)
	if err != nil {
		t.Fatal(err)
	}
	pinned, err := costs.Parse(string(text))
	if err != nil {
		t.Fatal(err)
	}
	for _, difference := range costs.Differences(pinned, measured) {
		t.Error(difference)
	}
	if t.Failed() {
		t.Log("-v shows where the operations allocate; tests/costs/costs.txt says how to accept a change")
	}
}

// costsScene is a cluster without faults, jitter and checkers, and its one client.
type costsScene struct {
	*scene
	tags    costs.Tags
	client  *socket
	turn    int
	runs    atomic.Int64
	replies []byte
	replied time.Time
	heap    *heapProfile
}

func inCostsScene(t *testing.T, mode string, act func(*costsScene)) {
	c := sceneConfig(1)
	c.Machines, c.Members, c.Partitions, c.Timeout, c.HintBytes, c.Storage = costs.Nodes, 0, 64, 0, 0, storage.Options{}
	c.Period, c.Delay, c.GossipStretch, c.Mode = 24*time.Hour, 0, 20, op.Sloppy
	c.TrustsPreviews = true
	if mode != "sloppy" {
		c.Mode = op.Strict
	}
	if strings.HasPrefix(mode, oneLeader) {
		c.Partitions, c.StrictOnly, c.Ordered, c.Preferred = 1, true, true, []int{1}
	}
	switch mode {
	case fourNodes:
		c.Machines, c.Partitions = 4, 4
	case onDisk:
		c.Storage.MemtableSize = 8 << 20
	}
	inBubble(t, c, func(t *testing.T, c Config) {
		s := &costsScene{scene: &scene{newWorld(c), t}, heap: newHeapProfile(t), replies: make([]byte, 0, 1024)}
		defer s.close()
		s.table = command.NewTable() // its operations report to no checker
		for _, o := range s.table.Ops() {
			s.served[o.Name] = o
		}
		s.net.attempts.unused = true
		s.net.Steady(costsRoundTrip / 2)
		if !s.awaitFormed() {
			t.Fatal("no cluster has formed")
		}
		s.awaitSettled()
		s.runFor(time.Until(s.began.Add(40 * time.Second))) // the same timestamps need the same bytes
		s.connect()
		for m := range s.machines { // which answer comes first may decide whether another message is needed
			s.net.Slow(m, time.Duration(m)*time.Nanosecond)
		}
		act(s)
		if s.failed() {
			t.Error(s.failures)
		}
	})
}

// connect opens the client's connection, finds its keys, and begins to count the runs of programs.
func (s *costsScene) connect() {
	var err error
	r, f := s.machines[0].up().Ring(), s.machines[0].process.frontend
	s.tags, err = costs.FindTags(func(key string) (int, []int) {
		return int(r.PartitionOf(ring.TokenOf(0, []byte(key)))), s.preferenceList(key)
	})
	if r.Q == 1 || len(s.machines) > costs.Nodes {
		s.tags, err = costs.AnyTags(), nil
	}
	if err != nil {
		s.t.Fatal(err)
	}
	s.client = f.loops.all[0].open(f.events, func(b []byte) { s.replies, s.replied = append(s.replies, b...), time.Now() }, func() {})
	for _, m := range s.machines {
		m.up().Requests.SetPrograms(countedPrograms{&command.Programs{Env: m.process.frontend.env}, &s.runs})
	}
}

// storeOnDisk gives the keys of the next operations their values, and writes others until those are in tables.
func (s *costsScene) storeOnDisk(operations []costs.Operation) {
	const turns = (warmRounds + countedRounds) * costs.Round
	for turn := range turns * len(operations) {
		for _, args := range operations[turn/turns].Commands(s.tags, s.turn+turn) {
			s.send(lab.AppendCommand(nil, "set", args[1], costs.ColdValue()))
		}
	}
	hasNoTable := func(m *machine) bool { return m.up().Storage.Metrics().Flushes == 0 }
	for i := 0; slices.ContainsFunc(s.machines, hasNoTable); i++ {
		s.send(lab.AppendCommand(nil, "set", fmt.Sprint("filler", i), strings.Repeat("f", 100<<10)))
		s.runFor(costsRest / 10)
	}
}

type countedPrograms struct {
	op.Programs
	runs *atomic.Int64
}

func (p countedPrograms) Run(tx op.Tx, levels op.Levels, args [][]byte, out []byte) []byte {
	p.runs.Add(1)
	return p.Programs.Run(tx, levels, args, out)
}

func (s *costsScene) measure(name string, o costs.Operation) (least costs.Cost) {
	for _, args := range o.Preparation(s.tags) {
		s.send(lab.AppendCommand(nil, args...))
	}
	for range warmRounds {
		s.round(o, func(work func()) { work() })
	}
	var allocated [countedRounds]allocations
	for i := range countedRounds {
		sum := s.round(o, func(work func()) { allocated[i] = s.heap.count(work) })
		for column, cost := range sum {
			if mean := cost / costs.Round; i == 0 || mean < least[column] {
				least[column] = mean
			}
		}
	}
	fewest := fewestRegular(allocated[:])
	least[costs.Allocations] = float64(fewest.total()) / costs.Round
	if testing.Verbose() {
		s.t.Logf("%s allocates in %d turns: %v", name, costs.Round, fewest)
	}
	return least
}

// round runs an operation once for each tag, and returns the sum of the costs. watch runs the part with the commands.
func (s *costsScene) round(o costs.Operation, watch func(work func())) (sum costs.Cost) {
	var packets [costs.Round][]byte
	for i := range packets {
		for _, args := range o.Commands(s.tags, s.turn) {
			packets[i] = lab.AppendCommand(packets[i], args...)
		}
		s.turn++
	}
	s.net.traffic.take()
	before, began, waited := s.totals(), time.Now(), time.Duration(0)
	watch(func() {
		for _, packet := range packets {
			waited += s.send(packet)
		}
	})
	s.runFor(time.Until(began.Add(costsRest)))
	sum = s.totals()
	for column := range sum {
		sum[column] -= before[column]
	}
	for what, count := range s.net.traffic.take() {
		if !isUpkeep(what) {
			sum[costs.Messages] += float64(count)
		}
	}
	sum[costs.RoundTrips] = float64(waited) / float64(costsRoundTrip)
	return sum
}

// send sends commands, and returns how long their replies have taken.
func (s *costsScene) send(packet []byte) time.Duration {
	sent, commands := time.Now(), countValues(packet)
	s.replies = s.replies[:0]
	s.client.receive(packet)
	for countValues(s.replies) < commands && time.Since(sent) < time.Minute {
		s.runFor(costsRoundTrip)
	}
	if s.runFor(costsPause); countValues(s.replies) != commands || bytes.ContainsRune(s.replies, '-') { // an error or a null
		s.t.Fatalf("%d commands have the replies %q", commands, s.replies)
	}
	return s.replied.Sub(sent)
}

func countValues(b []byte) (n int) {
	for ; len(b) > 0; n++ {
		size, _ := redcon.ReadNextRESP(b)
		b = b[size:]
	}
	return n
}

// totals returns the costs that the nodes count since their start.
func (s *costsScene) totals() (c costs.Cost) {
	for _, m := range s.machines {
		if node := m.up(); node != nil {
			stored := node.Storage.Metrics()
			c[costs.Records] += float64(stored.Visible)
			c[costs.LogBytes] += float64(stored.LogBytes)
		}
	}
	c[costs.Runs] = float64(s.runs.Load())
	return c
}

// isUpkeep reports whether nodes send such messages by the clock, however many commands they serve.
func isUpkeep(what sending) bool {
	switch what.kind {
	case 0, wire.Ping, wire.Pong:
		return true
	case wire.Control, wire.ControlReply:
		return what.method == calls.AntiEntropy || what.method == calls.Trace || what.method == calls.Owed
	}
	return false
}
