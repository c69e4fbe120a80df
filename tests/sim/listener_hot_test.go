package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/tests/need"
)

// crowd is clients of all machines that take turns with some lines, one line at a time. A line has commands with
// newlines between them. OTHER stands for a key with another soft primary than q, NEAR for one with the same, and
// JOB for the number of the turn.
type crowd struct {
	s               *scene
	lines           []string
	other, near     string
	begun, answered int
	ends            bool
}

const crowdRoundTrip = 20 * time.Millisecond

// inCrowdScene runs a test in both modes, on three machines that are crowdRoundTrip apart.
func inCrowdScene(t *testing.T, name string, test func(t *testing.T, c *crowd)) {
	for _, mode := range []op.Mode{op.Sloppy, op.Strict} {
		t.Run(fmt.Sprint(name, ", ", mode), func(t *testing.T) {
			configure := func(c *Config) { c.Mode, c.Pipeliners, c.Loops, c.Unrecorded, c.Events = mode, 1, 2, true, "KA" }
			runScene(t, configure, func(s *scene) {
				s.awaitSettled()
				c := &crowd{s: s, other: "other", near: "near"}
				for s.preferenceList(c.other)[0] == s.preferenceList("q")[0] {
					c.other += "+"
				}
				for s.preferenceList(c.near)[0] != s.preferenceList("q")[0] {
					c.near += "+"
				}
				for _, m := range s.machines {
					s.net.Slow(m.index, crowdRoundTrip/4)
				}
				s.runFor(31 * time.Second) // so long do nodes remember that they were near
				test(t, c)
			})
		})
	}
}

// prepare returns a client that has sent some commands.
func (c *crowd) prepare(machine int, commands string, pushed func(redcon.RESP)) *listener {
	l := c.s.listen(machine % len(c.s.machines))
	l.pushed = pushed
	for command := range strings.SplitSeq(strings.ReplaceAll(commands, "OTHER", c.other), "\n") {
		l.do(command)
	}
	return l
}

func (c *crowd) start(clients int, lines ...string) {
	c.lines = lines
	for i := range clients {
		c.work(c.s.listen(i % len(c.s.machines)))
	}
}

func (c *crowd) work(l *listener) {
	c.send(l, c.lines[c.begun%len(c.lines)], func(redcon.RESP) {
		if c.answered++; !c.ends {
			c.work(l)
		}
	})
	c.begun++
}

// send sends a line. then takes its last reply, which must be no error.
func (c *crowd) send(l *listener, line string, then func(redcon.RESP)) {
	commands := strings.Split(strings.NewReplacer("OTHER", c.other, "NEAR", c.near, "JOB", fmt.Sprint(c.begun)).Replace(line), "\n")
	for _, command := range commands[:len(commands)-1] {
		l.send(command, nil)
	}
	l.send(commands[len(commands)-1], func(r redcon.RESP) {
		if r.Type == redcon.Error {
			c.s.t.Errorf("%s: %s", commands, r.Raw)
		}
		then(r)
	})
}

func (c *crowd) stop() {
	c.ends = true
	c.s.await(time.Minute, "the last replies", func() bool { return c.answered == c.begun })
}

const (
	enqueueScript = `eval "redis.call('incr', KEYS[1]) return redis.call('lpush', KEYS[2], ARGV[1])" 2 q OTHER JOB`
	tracks        = "hello 3\nclient tracking on\nget unrelated"
	subscribes    = "psubscribe __keyspace@0__:*"
)

// serves checks how many commands 50 clients complete in a round trip, on average over some of them.
func (c *crowd) serves(t *testing.T, least, roundTrips int, lines ...string) {
	c.start(50, lines...)
	c.s.runFor(25 * crowdRoundTrip)
	before := c.answered
	c.s.runFor(time.Duration(roundTrips) * crowdRoundTrip)
	got := float64(c.answered-before) / float64(roundTrips)
	if t.Logf("%.1f commands in a round trip", got); got < float64(least) {
		t.Errorf("want at least %d", least)
	}
	c.stop()
}

// The nodes take turns at the list. The order of goroutines decides whether a turn serves all clients of its node, or
// only the first that is back. So the average needs about a hundred turns.
func TestBlockingPopsShareTheirTurns(t *testing.T) {
	need.Long(t)
	inCrowdScene(t, "a blocking pop", func(t *testing.T, c *crowd) {
		c.prepare(0, "rpush q"+strings.Repeat(" x", 4000), func(redcon.RESP) {})
		c.serves(t, 5, 300, "brpop q 5")
	})
}

// No command holds a hot key for a round trip. The clock is simulated, so the counts depend on no machine. Without
// groups a transaction on two soft primaries serves less than one.
func TestHotKeysServeManyCommandsInARoundTrip(t *testing.T) {
	need.Release(t)
	full := "rpush q" + strings.Repeat(" x", 4000)
	for _, row := range []struct {
		name, before string
		lines        []string
		least        int
	}{
		{"a contended lock", "ping", []string{"set q v nx", "set q v nx", "set q v nx", "del q"}, 20},
		{"a list that is often empty", "ping", []string{"lpush q x", "rpop q", "rpop q"}, 20},
		{"a script", "ping", []string{`eval "return redis.call('incr', KEYS[1])" 1 q`}, 20},
		{"a transaction on a large list", full, []string{"multi\nrpush q x\nllen q\nexec"}, 20},
		{"a move within a slot", full, []string{"lmove q {q}2 right left"}, 10},
		{"a transaction in one slot", full, []string{"multi\nrpush q x\nincr {q}n\nexec"}, 10},
		{"a move to another primary", full, []string{"lmove q OTHER right left"}, 7},
		{"a blocking move", full, []string{"blmove q OTHER right left 5"}, 2},
		{"a transaction in two slots of one primary", "ping", []string{"multi\nsadd q default\nlpush NEAR JOB\nexec"}, 10},
		{"a transaction on two primaries", "ping", []string{"multi\nsadd q default\nlpush OTHER JOB\nexec"}, 6},
		{"a watched key before a shared counter", "ping", []string{"watch kJOB\nmulti\nset kJOB x\nincr q\nexec"}, 3},
		{"a transaction with redos", "ping", []string{"multi\nzadd q 1 JOB\nhset OTHER JOB x\nexec"}, 5},
		{"a script on two primaries", "ping", []string{enqueueScript}, 6},
		{"that script beside a cache", tracks, []string{enqueueScript}, 5},
		{"that script beside a subscriber", subscribes, []string{enqueueScript}, 2},
	} {
		inCrowdScene(t, row.name, func(t *testing.T, c *crowd) {
			c.prepare(0, row.before, func(redcon.RESP) {})
			c.serves(t, row.least, 50, row.lines...)
		})
	}
}

// Each script writes two keys of its own, and q between them. Half of the scripts begin at the other node.
func TestScriptsOfAGroupKeepTheOrderOfTheirEvents(t *testing.T) {
	const script = `eval "redis.call('set', ARGV[1], 1) redis.call('incr', KEYS[1]) redis.call('set', ARGV[2], 1)" 1 q `
	inCrowdScene(t, "events", func(t *testing.T, c *crowd) {
		var events []string
		c.prepare(0, subscribes, func(r redcon.RESP) {
			if _, name, isOwn := strings.Cut(joined(r), "}"); isOwn {
				events = append(events, strings.TrimSuffix(name, "set"))
			}
		})
		c.s.runFor(time.Second)
		c.start(12, script+"{q}firstJOB {OTHER}lastJOB", script+"{OTHER}firstJOB {q}lastJOB")
		c.s.runFor(50 * crowdRoundTrip)
		c.stop()
		c.s.runFor(time.Second)
		for job := range c.begun {
			first, last := slices.Index(events, fmt.Sprint("first", job)), slices.Index(events, fmt.Sprint("last", job))
			if first < 0 || last < first {
				t.Errorf("script %d has the events %d and %d", job, first, last)
			}
		}
	})
}

// Each cache follows one key at the other node, and writes it in runs that it shares with a crowd.
func TestCachesKnowTheirOwnWritesInAGroup(t *testing.T) {
	inCrowdScene(t, "caches", func(t *testing.T, c *crowd) {
		var caches []*listener
		var told [3]int
		for i := range told {
			follow := fmt.Sprintf("hello 3\nclient tracking on bcast noloop prefix {OTHER}%d", i)
			caches = append(caches, c.prepare(i, follow, func(redcon.RESP) { told[i]++ }))
		}
		c.s.runFor(time.Second)
		c.start(12, enqueueScript)
		write := func(by, key int) {
			caches[by].do(fmt.Sprintf(`eval "redis.call('incr', KEYS[2])" 2 q {%s}%d`, c.other, key))
			c.s.runFor(5 * crowdRoundTrip)
		}
		for i := range caches {
			if write(i, i); told[i] != 0 {
				t.Errorf("cache %d has heard of its own write", i)
			}
			if write((i+1)%len(caches), i); told[i] == 0 {
				t.Errorf("cache %d has not heard of another client's write", i)
			}
		}
		c.stop()
	})
}

// The calls of EXEC share their runs at q, and all watch one key at another node.
func TestWatchLetsOneOfAGroupWin(t *testing.T) {
	inCrowdScene(t, "increments", func(t *testing.T, c *crowd) {
		const attempts = 4
		won, lost := 0, 0
		var attempt func(l *listener, left int)
		attempt = func(l *listener, left int) {
			c.send(l, "watch OTHER\nget OTHER", func(value redcon.RESP) {
				c.send(l, fmt.Sprint("multi\nincr q\nset OTHER ", value.Int()+1, "\nexec"), func(r redcon.RESP) {
					if r.Count == 2 {
						won++
					} else {
						lost++
					}
					if left > 1 {
						attempt(l, left-1)
					}
				})
			})
		}
		const clients = 12
		for i := range clients {
			attempt(c.s.listen(i%len(c.s.machines)), attempts)
		}
		c.s.await(time.Minute, "all attempts", func() bool { return won+lost == clients*attempts })
		if got, want := joined(c.s.listen(0).do("mget q "+c.other)), fmt.Sprintf("%d%[1]d", won); got != want || lost == 0 {
			t.Errorf("the keys are %s after %d increments and %d conflicts", got, won, lost)
		}
	})
}
