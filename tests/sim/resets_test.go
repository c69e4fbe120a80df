package sim

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/rpc/wire"
	"kvstore/tests/need"
)

var resetSeeds = flag.Int("resets", 1, "the number of seeds of TestResets")

// resets has commands on the key K. One of late is stored only at a node that then fails. One of reset follows, and
// the reply to read must be the same before and after that node has returned.
var resets = []struct{ before, late, reset, read string }{
	{"incrby K 1000000", "incr K|expire K 9000", "set K 0|del K|getset K 0|del K;incr K|set K a;set K 1|rename K K2|multi;del K;incr K;exec", "get K"},
	{"incrby K 1000000", "incr K|incrbyfloat K 0.5", "pexpire K 0;incr K|sadd K2 a;sunionstore K K2;del K", "get K"},
	{"set K 1000000", "append K 1|expire K 9000", "del K|del K;incr K", "get K"},
	{"hincrby K f 1000000", "hincrby K f 1|hexpire K 9000 fields 1 f", "hset K f 0|hdel K f|del K|del K;hincrby K f 1|hdel K f;set K a;del K", "hgetall K"},
	{"hset K f 1000000 g LONG", "hincrbyfloat K f 0.5|hexpire K 9000 fields 1 f", "hdel K f|del K|hdel K f;hincrby K f 1", "hget K f"},
	{"zincrby K 1000000 m", "zincrby K 1 m|zincrby K 0.5 m", "zadd K 0 m|zrem K m|zpopmin K|del K|zadd K2 1 n;zunionstore K 1 K2", "zscore K m"},
	{"pfadd K a b c d", "pfadd K e|expire K 9000", "del K|del K;pfadd K z|pfadd K2 z;copy K2 K replace", "pfcount K"},
	{"setbit K 1 1;setbit K 900000 1", "setbit K 2 1", "setbit K 1 0|del K|del K;setbit K 900000 1|setrange K 0 0;setbit K 9 1", "getbit K 1"},
	{"setbit K 1 1", "setbit K 900000 1", "del K|del K;setbit K 800000 1|set K 0;setbit K 800000 1", "getbit K 1"},
	{"setrange K 20000 old;append K er", "append K !", "del K|del K;append K new", "strlen K"},
	{"STREAM", "xclaim K g other 0 1-0", "xack K g 1-0|xgroup delconsumer K g c", "xpending K g - + 9"},
	{"STREAM", "xreadgroup group g c noack streams K >", "xgroup destroy K g|xgroup setid K g 0|del K;xadd K 5 f v", "xinfo groups K"},
	{`json.set K $ [1,"LONG"]`, "json.numincrby K [0] 1|expire K 9000", "del K|json.del K|json.set K $ 0|json.del K [0]|del K;json.set K $ 0", "json.get K"},
	{"sadd K a b LONG", "sadd K c|expire K 9000", "srem K a|del K", "sismember K a"},
	{"rpush K a b LONG", "rpush K c|lset K 1 c", "lpop K|del K", "lpos K a"},
}

// resetCase is one combination of a row of resets, with a key of its own.
type resetCase struct{ key, before, late, reset, read, want string }

func resetCases() (all []*resetCase) {
	for _, r := range resets {
		for late := range strings.SplitSeq(r.late, "|") {
			for reset := range strings.SplitSeq(r.reset, "|") {
				all = append(all, &resetCase{key: fmt.Sprintf("{%d}", len(all)), before: r.before, late: late, reset: reset, read: r.read})
			}
		}
	}
	return all
}

// sendFor sends commands on the key of a case in one pipeline, and returns the last.
func (s *journalScene) sendFor(m int, c *resetCase, text string) *Command {
	text = strings.Replace(text, "STREAM", "xadd K 1 f v;xadd K 2 f v;xgroup create K g 0;xreadgroup group g c count 1 streams K >", 1)
	var commands [][]string
	for command := range strings.SplitSeq(strings.NewReplacer("K", c.key, "LONG", strings.Repeat("x", int(s.World.c.Seed/2%2)*9000+1)).Replace(text), ";") {
		commands = append(commands, strings.Fields(command))
	}
	return s.pipelineAt(m, commands...)
}

// doFor is sendFor, and returns the last reply, which must be no error.
func (s *journalScene) doFor(m int, c *resetCase, text string) string {
	last := s.sendFor(m, c, text)
	if s.finish(last); last.Outcome != Acknowledged || strings.HasPrefix(last.Reply, "-") {
		s.fail("available", "%v", last)
	}
	return last.Reply
}

// TestResets kills, pauses or cuts off a soft primary that has stored writes and not sent them.
func TestResets(t *testing.T) {
	need.Long(t)
	need.MoreSeeds(t)
	limitGC(t)
	for i := range uint64(*resetSeeds) {
		c := sceneConfig(*fromSeed + i)
		c.Machines, c.Mode, c.Timeout, c.Unrecorded, c.HintBytes = 3+2*int(c.Seed%2), op.Sloppy, 2*time.Second, true, 0
		c.Members = c.Machines
		t.Run(fmt.Sprint(c.Seed), func(t *testing.T) {
			repeatWith(t, fmt.Sprint("-resets=1 -seed=", c.Seed))
			s := new(journalScene)
			inBubble(t, c, func(_ *testing.T, c Config) {
				s.strictRun = &strictRun{World: newWorld(c)}
				defer s.close()
				if s.form() {
					s.playResets(rand.New(rand.NewPCG(c.Seed, 0)))
				}
			})
			s.report(t)
		})
	}
}

func (s *journalScene) playResets(r *rand.Rand) {
	s.runFor(5 * time.Second)
	s.tapAll()
	cases, victim := resetCases(), s.replicas(0)[0]
	others := slices.DeleteFunc(r.Perm(len(s.machines)), func(m int) bool { return m == victim })
	other := func() int { return others[r.IntN(len(others))] }
	for _, c := range cases {
		s.doFor(other(), c, c.before)
	}
	s.runFor(time.Second)
	s.hold(func(_ int, m *wire.Message) bool { return m.Kind.Replicates() })
	var late []*Command
	for _, c := range cases {
		late = append(late, s.sendFor(other(), c, c.late))
	}
	s.runFor(noticed)
	switch s.World.c.Seed % 3 {
	case 0:
		s.kill(victim)
	case 1:
		s.net.Pause(victim)
	case 2:
		s.cut(victim, others...)
	}
	for _, command := range late {
		if s.finish(command); command.Outcome != Unknown {
			s.fail("reset", "the schedule proves nothing: %v", command)
		}
	}
	s.hold(nil)
	for _, c := range cases {
		s.doFor(other(), c, c.reset)
		c.want = s.doFor(other(), c, c.read)
	}
	s.join(victim, others...)
	s.heal()
	var wrong []string
	for _, c := range cases {
		if got := s.doFor(victim, c, "quorum call all - "+c.read); got != c.want {
			wrong = append(wrong, fmt.Sprintf("%s; late %s; %s: %s is %.80q, and was %.80q", c.before, c.late, c.reset, c.read, got, c.want))
		}
	}
	if len(wrong) > 0 {
		s.fail("reset", "%d of %d cases:\n%s", len(wrong), len(cases), strings.Join(wrong, "\n"))
	}
}
