package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"kvstore/cluster/op"
)

// lastReplicas kills all replicas of some keys but one in each data centre, and makes the last ones late.
// Fallbacks know nothing of the keys, and must not decide a reply.
func lastReplicas(c *Config, r *rand.Rand) {
	withScenario(c, r, unchangedKeys{})
	shape := []struct{ machines, n, centres int }{{5, 3, 0}, {5, 3, 0}, {5, 3, 0}, {4, 2, 0}, {7, 4, 0}, {8, 4, 2}}[r.IntN(6)]
	c.Machines, c.N, c.Centres, c.PerCentre = shape.machines, shape.n, shape.centres, shape.n/2
	c.Mode, c.Roam, c.Single, c.Partitions = op.Sloppy, true, true, 4
	c.Once, c.FaultBetween = slices.Repeat([]Fault{LastReplica}, 4), [2]time.Duration{time.Second, 4 * time.Second}
	c.Ops, c.OnChange, c.ThinkTime = 100, 700, 100*time.Millisecond
}

// unchangedKeys is a scenario in which no command changes a key. So each has one right reply: the one
// that it got before the faults.
type unchangedKeys struct{}

// unchangedSlot is the hash tag of all keys.
const unchangedSlot = "{u}"

// questions returns commands that read the keys, or depend on their values. A semicolon separates the
// commands of a transaction.
func (unchangedKeys) questions() []string {
	return []string{
		"get {u}s", "exists {u}s", "type {u}h", "strlen {u}s", "expiretime {u}s", "mget {u}s {u}n", "exists {u}s {u}h {u}l",
		"hlen {u}h", "hget {u}h a", "hlen {u}large", "hget {u}large a", "llen {u}l", "lrange {u}l 0 -1", "zscore {u}z a", "sinter {u}set {u}set",
		"setnx {u}s other", "set {u}n 0 nx get", "hsetnx {u}h a other", "hsetnx {u}large a other", "sadd {u}set a", "renamenx {u}s {u}n",
		"multi;get {u}s;hlen {u}h;exec", "keys {u}s", "dbsize",
	}
}

func (s unchangedKeys) begin(w *World) bool {
	c := w.pipeliners[0]
	written := c.do(commandsOf("quorum set w all;set {u}s x;set {u}n 5;hset {u}h a 1 b 2;rpush {u}l a b;zadd {u}z 1 a;sadd {u}set a b;" +
		"hset {u}large a 1 b " + strings.Repeat(".", 1100) + ";quorum reset"))
	return written && c.do(commandsOf(strings.Join(s.questions(), ";")))
}

func (s unchangedKeys) draw(c *pipeliner) [][]string {
	levels := []string{"quorum", "quorum", "one", "all"}
	if c.w.c.Centres > 0 {
		levels = []string{"quorum", "local_quorum", "local_one", "each_quorum"}
	}
	all := s.questions()
	return commandsOf(fmt.Sprintf("quorum set r %s w %s;%s", levels[c.rand.IntN(4)], levels[c.rand.IntN(2)], all[c.rand.IntN(len(all))]))
}

func (unchangedKeys) check(r *Result) (string, error) {
	first := make(map[string]*Command)
	for _, c := range r.Commands {
		question := strings.Join(c.Words, " ")
		switch right := first[question]; {
		case c.Outcome != Acknowledged, c.Reply == "+QUEUED\r\n":
		case right == nil:
			first[question] = c
		case c.Reply != right.Reply:
			return "missing", fmt.Errorf("keys that no command has changed gave two replies:\n%s", listCommands([]*Command{right, c}))
		}
	}
	return "missing", nil
}

// commandsOf splits text at semicolons into commands, and those into words.
func commandsOf(text string) (pipeline [][]string) {
	for command := range strings.SplitSeq(text, ";") {
		pipeline = append(pipeline, strings.Fields(command))
	}
	return pipeline
}

// leaveLastReplicas starts the fault LastReplica.
func (w *World) leaveLastReplicas(s Strike) {
	r, end := rand.New(rand.NewPCG(s.Draw, 1)), time.Now().Add(s.Length)
	replicas := slices.Clone(w.replicasOf(unchangedSlot))
	r.Shuffle(len(replicas), func(i, j int) { replicas[i], replicas[j] = replicas[j], replicas[i] })
	spared := make(map[string]bool)
	for _, i := range replicas {
		if m := w.machines[i]; spared[m.centre()] {
			m.kill()
			w.loop.after(s.Length, m.start)
		} else {
			spared[m.centre()] = true
			w.stutter(m, r, end)
		}
	}
	w.sendMore()
}

// stutter pauses a machine again and again until end, never for so long that it counts as down.
func (w *World) stutter(m *machine, r *rand.Rand, end time.Time) {
	w.loop.after(time.Duration(r.Int64N(int64(300*time.Millisecond))), func() {
		if w.ending || time.Now().After(end) {
			return
		}
		length := []time.Duration{30, 30, 120, 400, 900}[r.IntN(5)] * time.Millisecond
		w.note("fault: %s is paused, for %v", m.name(), length)
		w.net.Pause(m.index)
		w.loop.after(length, func() {
			w.net.Resume(m.index)
			w.stutter(m, r, end)
		})
	})
}
