package sim

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/tests/need"
)

// orderRun is a strict run with ordered pipelines. Each client writes rising numbers to keys of its own, and reads
// the keys of all.
//
// The invariant "order" says that one order of all acknowledged requests agrees with the order of each client,
// with real time, and with the numbers that were read. A write with an unknown outcome may take effect at any time.
// With Config.Shards, a client has an order in each slot.
type orderRun struct {
	*strictRun
	requests []*access
	digits   int // of a written number, at least
}

// access is a command, a transaction or a script.
type access struct {
	last   int      // its last command in World.commands; also the number that it writes
	writes []string // keys
	reads  []string // keys, in the order of the words of its reply
	lines  []orderLine
	before []*access
}

// orderLine names the requests that keep their order: those of a client, or those of a client in one slot.
type orderLine struct {
	client int
	slot   ring.Slot
}

func (o *orderRun) linesOf(a *access) (lines []orderLine) {
	for _, key := range slices.Concat(a.reads, a.writes) {
		line := orderLine{client: o.commands[a.last].Client}
		if o.c.Shards {
			line.slot = ring.SlotOf([]byte(key))
		}
		if !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	return lines
}

const (
	orderClients = 4
	// orderScript writes a number, and says so.
	orderScript = `redis.call('set', KEYS[1], ARGV[1]) redis.call('publish', 'written', KEYS[1]) return 1`
)

// orderConfig is strictConfig with more partitions. Every third run has five machines.
func orderConfig(seed uint64) Config { return orderConfigOn(seed, []int{0, 0, 5}[seed/9%3]) }

// orderConfigOn is orderConfig with at least so many machines.
func orderConfigOn(seed uint64, machines int) Config {
	c := strictConfigOn(seed, machines)
	c.Partitions, c.Pipeliners, c.Longest, c.Unrecorded, c.Ordered = []int{1, 1, 4, 16}[seed%4], orderClients, 8, true, true
	c.Delay = max(c.Delay, time.Second) // the least that operators can set
	c.mayPrefer()
	return c
}

func runOrder(t *testing.T, c Config, draw func(*orderRun, *pipeliner) [][]string) (o *orderRun) {
	inBubble(t, c, func(_ *testing.T, c Config) {
		o = new(orderRun)
		c.draw = func(p *pipeliner) [][]string { return draw(o, p) }
		o.strictRun = &strictRun{World: newWorld(c)}
		defer o.close()
		if !o.form() {
			return
		}
		for at := time.Duration(0); at < c.Plan.Length; at += 50 * time.Millisecond {
			o.allow(at, 10*orderClients)
		}
		if o.runPlan() && o.endFaults() {
			o.verify()
		}
	})
	return o
}

func orderKey(r *rand.Rand, client int) string { return fmt.Sprintf("order%d.%d", client, r.IntN(2)) }

// drawTags returns the hash tags of a request's first and second key. Most requests of cluster clients have one slot.
func (o *orderRun) drawTags(r *rand.Rand) (first, second string) {
	if !o.c.Shards {
		return "", ""
	}
	tags := []string{"{a}", "{a}", "{a}", "{b}", "{c}"}
	if first = tags[r.IntN(len(tags))]; r.IntN(4) == 0 {
		return first, tags[r.IntN(len(tags))]
	}
	return first, first
}

// drawReadsOrWrite creates one write for two of the clients, and a pipeline of reads for the others.
func (o *orderRun) drawReadsOrWrite(c *pipeliner) (commands [][]string) {
	if at, key := len(o.commands), orderKey(c.rand, c.id); c.id < 2 {
		o.requests = append(o.requests, &access{last: at, writes: []string{key}})
		return [][]string{{"set", key, strconv.Itoa(at)}}
	}
	for range 4 {
		key := orderKey(c.rand, c.rand.IntN(2))
		o.requests = append(o.requests, &access{last: len(o.commands) + len(commands), reads: []string{key}})
		commands = append(commands, []string{"get", key})
	}
	return commands
}

// draw creates a pipeline. A third of them only read.
func (o *orderRun) draw(c *pipeliner) (commands [][]string) {
	if o.c.Mode != op.Strict {
		commands = [][]string{{"quorum", "set", "strict"}}
	}
	r, kinds := c.rand, []int{5, 12, 12}[c.rand.IntN(3)]
	for range 1 + r.IntN(o.c.Longest) {
		tag, otherTag := o.drawTags(r)
		own, some, other := tag+orderKey(r, c.id), tag+orderKey(r, r.IntN(orderClients)), otherTag+orderKey(r, r.IntN(orderClients))
		a := &access{last: len(o.commands) + len(commands)}
		number := func() string { return fmt.Sprintf("%0*d", o.digits, a.last) }
		switch r.IntN(kinds) {
		case 0, 1, 2, 3:
			a.reads, commands = []string{some}, append(commands, []string{"get", some})
		case 4:
			a.reads, commands = []string{some, other}, append(commands, []string{"mget", some, other})
		case 5:
			a.reads, commands = []string{some}, append(commands, []string{"eval_ro", "return redis.call('get', KEYS[1])", "1", some})
		case 6:
			a.last += 2
			a.writes, commands = []string{own}, append(commands, multi([]string{"set", own, number()})...)
		case 7:
			a.writes, commands = []string{own}, append(commands, []string{"eval", orderScript, "1", own, number()})
		case 8:
			a.writes = slices.Compact([]string{own, otherTag + orderKey(r, c.id)})
			commands = append(commands, []string{"mset", own, number(), a.writes[len(a.writes)-1], number()})
		default:
			a.writes, commands = []string{own}, append(commands, []string{"set", own, number()})
		}
		o.requests = append(o.requests, a)
	}
	return commands
}

func (o *orderRun) isAcknowledged(a *access) bool { return outcome(o.commands[a.last]) == Acknowledged }

// verify notes what has to come before each request, and looks for a cycle.
func (o *orderRun) verify() {
	previous, written := map[orderLine]*access{}, map[string][]*access{}
	for _, a := range o.requests {
		a.lines = o.linesOf(a)
		for _, line := range a.lines {
			if earlier := previous[line]; earlier != nil {
				a.before = append(a.before, earlier)
			}
			if o.isAcknowledged(a) {
				previous[line] = a
			}
		}
		for _, key := range a.writes {
			written[key] = append(written[key], a)
		}
	}
	for _, a := range o.requests {
		if o.noteRealTime(a); len(a.reads) == 0 || !o.isAcknowledged(a) {
			continue
		}
		words := replyWords(o.commands[a.last])
		for i, key := range a.reads {
			number, err := strconv.Atoi(words[i])
			if err != nil {
				number = noWrite
			}
			o.noteRead(a, number, written[key])
		}
	}
	if cycle := findCycle(o.requests); cycle != nil {
		var commands []*Command
		for _, a := range cycle {
			commands = append(commands, o.commands[a.last])
		}
		o.fail("order", "each of these has to come after the next one, and the last after the first:\n%s", listCommands(commands))
	}
}

// noteRealTime puts a request behind the last one of each line that was acknowledged when it was sent.
func (o *orderRun) noteRealTime(a *access) {
	var seen []orderLine
	for _, earlier := range slices.Backward(o.requests) {
		if o.commands[earlier.last].Return >= o.commands[a.last].Call || !o.isAcknowledged(earlier) {
			continue
		}
		for _, line := range earlier.lines {
			if !slices.Contains(seen, line) {
				seen, a.before = append(seen, line), append(a.before, earlier)
			}
		}
	}
}

// noWrite is the number of a missing key.
const noWrite = -1

// noteRead puts a read between the write of its number and the next acknowledged one.
func (o *orderRun) noteRead(read *access, number int, writes []*access) {
	at := slices.IndexFunc(writes, func(w *access) bool { return w.last == number })
	switch {
	case number == noWrite:
	case at < 0 || outcome(o.commands[number]) == Refused:
		o.fail("order", "no write explains %v", o.commands[read.last])
		return
	case o.isAcknowledged(writes[at]):
		read.before = append(read.before, writes[at])
	default:
		read.before = append(read.before, writes[at])
		return
	}
	if next := slices.IndexFunc(writes[at+1:], o.isAcknowledged); next >= 0 {
		writes[at+1+next].before = append(writes[at+1+next].before, read)
	}
}

// findCycle returns requests of which each has the next one before it, and the last one the first; nil if there are none.
func findCycle(all []*access) (cycle []*access) {
	var path []*access
	isSeen := map[*access]bool{}
	var visit func(a *access) bool
	visit = func(a *access) (found bool) {
		if isSeen[a] {
			if at := slices.Index(path, a); at >= 0 {
				cycle = path[at:]
			}
			return cycle != nil
		}
		isSeen[a], path = true, append(path, a)
		found = slices.ContainsFunc(a.before, visit)
		path = path[:len(path)-1]
		return found
	}
	if slices.ContainsFunc(all, visit) {
		return cycle
	}
	return nil
}

var orderSeeds = flag.Int("order", 2, "how many seeds TestOrder runs")

// TestOrder checks the order of pipelines under the faults of TestStrict. The first seed has kills.
func TestOrder(t *testing.T) {
	need.Long(t)
	need.MoreSeeds(t)
	limitGC(t)
	for i := range uint64(*orderSeeds) {
		c := orderConfig(*fromSeed + i**stride)
		c.mayDouble(*doubles)
		t.Run(fmt.Sprint(c.Seed, " ", c.Profile), func(t *testing.T) {
			repeatWith(t, fmt.Sprint("-order=1 -seed=", c.Seed))
			runOrder(t, c, (*orderRun).draw).report(t)
		})
	}
}

// Without faults the copies stay in sync, so most reads of a series run side by side. Single writes keep them so.
func TestOrderOfReadsBesideWrites(t *testing.T) {
	for _, partitions := range []int{1, 16} {
		c := orderConfig(*fromSeed)
		c.Machines, c.N, c.Mode, c.Partitions, c.Preferred, c.Loops = 3, 3, op.Strict, partitions, nil, 2
		c.Plan, c.MessageFaults, c.Skew, c.Busy = Plan{Length: time.Second}, MessageFaults{}, 0, time.Millisecond
		runOrder(t, c, (*orderRun).drawReadsOrWrite).report(t)
	}
}

// fiveWithKills is the first seed of orderConfig that has five machines and kills them.
const fiveWithKills = 19

func TestOrderNeedsItsSetting(t *testing.T) {
	need.Long(t)
	limitGC(t)
	c := orderConfig(fiveWithKills)
	runOrder(t, c, (*orderRun).draw).report(t)
	c.Ordered = false
	if bad := runOrder(t, c, (*orderRun).draw).failures; !slices.ContainsFunc(bad, func(v Violation) bool { return v.Invariant == "order" }) {
		t.Errorf("pipelines without an order have kept it: %v", bad)
	}
}
