package sim

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/tests/need"
)

var failoverSeeds = flag.Uint64("failovers", 1, "how many seeds TestFailover runs")

// TestFailover kills or pauses a soft primary while the clients of other nodes write to its keys: before it has
// got their commands, after its log, and after any of its messages to each node. The invariants are
//
//	served  no client gets an error
//	once    each write has one effect and its true reply, and keeps its place in its pipeline
//	stays   the node's return undoes no later write, and shows no conflict
func TestFailover(t *testing.T) {
	need.MoreSeeds(t)
	limitGC(t)
	for i := range *failoverSeeds {
		seed := *fromSeed + i**stride
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			repeatWith(t, fmt.Sprint("-failovers=1 -seed=", seed))
			isRedis, _ := drawRedis(seed, *redis)
			playFailoverOf(t, seed, isRedis, 0, (*failover).random).report(t)
		})
	}
}

// In the first two seeds a script waits for a paused node, to which the node of its client has sent nothing. In the
// third a read of a long list finds no leader yet. In the last two, a write of the default mode overtakes another.
func TestRareFailovers(t *testing.T) {
	need.Long(t)
	for _, seed := range []uint64{112, 1124, 3929, 10001016, 10002507} {
		playFailover(t, seed, 0, (*failover).random).report(t)
	}
}

// A write whose soft primary hangs is completed within a second, however long the nodes have been idle.
func TestPauseDelaysWritesForUnderASecond(t *testing.T) {
	need.Long(t)
	for seed := range uint64(6) {
		playFailover(t, seed, 0, func(s *failover) {
			at := s.anyOther()
			s.run(at, "set Kkey old")
			s.runFor(time.Duration(seed) * 1100 * time.Millisecond)
			s.net.Pause(s.a)
			began := time.Now()
			if reply := s.run(at, "set Kkey new"); reply != "OK" || time.Since(began) >= time.Second {
				s.fail("served", "seed %d: %s after %v", seed, reply, time.Since(began))
			}
			s.comeBack()
		}).report(t)
	}
}

// failover is a scene in which the machine a fails. Two of three seeds are strict, and one of four has five machines.
type failover struct {
	journalScene
	draw   *rand.Rand
	others []int
	sent   [][]*Command // the pipelines
}

func playFailover(t *testing.T, seed uint64, without term.Rule, schedule func(*failover)) *failover {
	return playFailoverOf(t, seed, false, without, schedule)
}

// playFailoverOf is playFailover that may use the profile redis. Five machines have then grown from three.
func playFailoverOf(t *testing.T, seed uint64, isRedis bool, without term.Rule, schedule func(*failover)) *failover {
	return playFailoverWith(t, seed, schedule, func(c *Config) {
		if c.Without = without; isRedis {
			c.Redis, c.StrictOnly, c.Members, c.Mode = true, true, 3, op.Strict
		}
	})
}

// playFailoverWith is playFailover with any change of the configuration.
func playFailoverWith(t *testing.T, seed uint64, schedule func(*failover), change func(*Config)) *failover {
	c := sceneConfig(seed)
	c.Machines, c.Partitions, c.Timeout, c.Unrecorded, c.HintBytes = 3, 8, time.Second, true, 0
	s := &failover{draw: rand.New(rand.NewPCG(seed, 0))}
	if c.Period, c.Loops = 2*time.Second, 1+3*s.draw.IntN(2); seed%3 == 0 {
		c.Mode = op.Sloppy
	}
	if c.GatherFor = time.Duration(s.draw.IntN(2)) * time.Millisecond; seed%4 == 0 {
		c.Machines, c.Members = 5, 5
	}
	change(&c)
	inBubble(t, c, func(_ *testing.T, c Config) {
		s.strictRun = &strictRun{World: newWorld(c)}
		defer s.close()
		if !s.form() || !s.grow() {
			return
		}
		s.prepare()
		s.net.EndAtGaps()
		for m := range s.machines {
			if m != s.a {
				s.others = append(s.others, m)
			}
		}
		schedule(s)
	})
	return s
}

// grow lets the machines join that are out, and waits until their partitions have moved. Transactions go on.
func (s *failover) grow() bool {
	if s.anyOut() == nil {
		return true
	}
	add := func(want int) {
		if reply := s.run(want%3, "ADD first first second"); reply != strconv.Itoa(want) {
			s.fail("served", "transaction %d with %d partitions: %s", want, s.newest.Q, reply)
		}
	}
	add(1)
	for s.anyOut() != nil {
		s.anyOut().join()
	}
	for n, end := 2, time.Now().Add(time.Minute); s.unfinished() != "" && !s.failed() && time.Now().Before(end); n++ {
		add(n)
		s.runFor(20 * time.Millisecond)
	}
	return s.awaitQuiet() && s.awaitWhole("to grow")
}

// sendAt sends a pipeline, whose commands a semicolon separates. K stands for a key of a, Y for one of b, and ADD for
// a script that increments all keys but its first.
func (s *failover) sendAt(m int, text string) []*Command {
	var pipeline [][]string
	for command := range strings.SplitSeq(strings.NewReplacer("K", "{x}", "Y", "{"+s.y+"}").Replace(text), ";") {
		words := strings.Fields(command)
		if words[0] == "ADD" {
			script := "local n for i = 2, #KEYS do n = redis.call('incr', KEYS[i]) end return n"
			words = slices.Concat([]string{"eval", script, strconv.Itoa(len(words) - 1)}, words[1:])
		}
		pipeline = append(pipeline, words)
	}
	s.pipelineAt(m, pipeline...)
	s.sent = append(s.sent, s.commands[len(s.commands)-len(pipeline):])
	return s.sent[len(s.sent)-1]
}

// run returns the last reply to a pipeline.
func (s *failover) run(m int, text string) string {
	sent := s.sendAt(m, text)
	s.finish(sent[len(sent)-1])
	return textOf(sent[len(sent)-1])
}

func textOf(c *Command) string {
	_, text := resultOf(c)
	return text
}

func (s *failover) anyOther() int { return s.others[s.draw.IntN(len(s.others))] }

// isFromA reports whether a has sent the message that hold asks about.
func (s *failover) isFromA() bool { return s.sender == s.machines[s.a].nodeID }

// failDuring lets a fail while some pipelines are under way, and waits for their replies. Each connection from and
// to a carries a number of messages first. Those behind arrive only if it wakes up.
func (s *failover) failDuring(send func()) {
	type connection struct {
		from ring.NodeID
		to   int
	}
	left, most := make(map[connection]int), 1<<s.draw.IntN(7)
	s.hold(func(to int, _ *wire.Message) bool {
		c := connection{s.sender, to}
		if _, known := left[c]; !known {
			if left[c] = s.draw.IntN(most); to == s.a && s.draw.IntN(3) > 0 {
				left[c] = 1 << 20
			}
		}
		left[c]--
		return left[c] < 0 && (to == s.a || s.isFromA())
	})
	send()
	s.runFor(time.Duration(s.draw.Int64N(int64(noticed))))
	if s.draw.IntN(2) == 0 {
		s.note("fault: n%d is killed", s.a)
		s.kill(s.a)
		s.holds, s.held = nil, nil
	} else {
		s.note("fault: n%d stands still", s.a)
		s.net.Pause(s.a)
	}
	for _, pipeline := range s.sent {
		s.finish(pipeline[len(pipeline)-1])
		for _, c := range pipeline {
			if c.Outcome != Acknowledged {
				s.fail("served", "%v", c)
			}
		}
	}
}

// comeBack lets a return with all that it has stored, and with all that it was about to send and to read.
func (s *failover) comeBack() {
	s.net.Resume(s.a)
	s.deliver()
	s.heal()
}

func (s *failover) random() {
	if s.World.c.Mode == op.Strict {
		s.countOnce()
	} else {
		s.assignOnce()
	}
}

// counting has commands whose replies count from 1, each with a command that returns how often they have run.
var counting = [][2]string{
	{"incr Kn", "get Kn"},
	{"rpush Kq item", "llen Kq"},
	{"rpush Kpages " + strings.Repeat("x", 700), "llen Kpages"},
	{"ADD Kown Kown", "get Kown"},
	{"ADD Kabsent Kbeside", "get Kbeside"},
	{"ADD Kpages Kone Ktwo", "get Kone"},
	{"ADD Khere Khere Ythere", "get Khere"},
	{"ADD Kn Yonly", "get Yonly"},
	{"ADD Yfirst Kbranch", "get Kbranch"},
	{"multi; set Kflag 1; incr Yexec; exec", "get Yexec"},
	{"blpop Kjobs 5", "eval return(100-redis.call('llen','Kjobs')) 0"},
}

// countOnce is the schedule of strict mode.
func (s *failover) countOnce() {
	jobs := "rpush Kjobs"
	for i := range 100 {
		jobs += fmt.Sprint(" ", i+1)
	}
	s.run(s.b, jobs)
	pipelines, kinds := make([][][]*Command, len(counting)), s.draw.Perm(len(counting))[:1+s.draw.IntN(4)]
	send := func() {
		for range 1 + s.draw.IntN(8) {
			kind := kinds[s.draw.IntN(len(kinds))]
			text := strings.Repeat(";"+counting[kind][0], 1+s.draw.IntN(4))[1:]
			pipelines[kind] = append(pipelines[kind], s.sendAt(s.anyOther(), text))
		}
	}
	if s.draw.IntN(4) > 0 {
		send()
		s.runFor(time.Second)
	}
	s.failDuring(send)
	s.comeBack()
	for _, kind := range kinds {
		if len(pipelines[kind]) > 0 && !s.failed() {
			s.checkCounts(pipelines[kind], counting[kind][1])
		}
	}
}

// checkCounts checks that the replies have each number once, rising within each pipeline.
func (s *failover) checkCounts(pipelines [][]*Command, total string) {
	var all []int
	for _, pipeline := range pipelines {
		from := len(all)
		for _, c := range pipeline {
			lines := strings.Fields(c.Reply)
			if n, err := strconv.Atoi(strings.TrimPrefix(lines[len(lines)-1], ":")); err == nil {
				all = append(all, n)
			}
		}
		if !slices.IsSorted(all[from:]) {
			s.fail("once", "the pipeline of %v has the replies %v", pipeline[0], all[from:])
		}
	}
	slices.Sort(all)
	count := s.run(s.a, total)
	if n := len(all); count != strconv.Itoa(n) || all[n-1] != n || len(slices.Compact(slices.Clone(all))) != n {
		s.fail("once", "%v has run %s times, with the replies %v", pipelines[0][0], count, all)
	}
}

// assignment is a write of the default mode, with what comes before it and after it. # stands for a number.
type assignment struct{ before, write, reply, read, shows, later, stays string }

var assignments = []assignment{
	{"del K#", "set K# first; set K# a", "OK", "get K#", "a", "set K# b", "b"},
	{"set K# 0", "setex K# 100 5", "OK", "get K#", "5", "incr K#", "6"},
	{"del K#", "set K# a", "OK", "exists K#", "1", "del K#", "0"},
	{"del K#", "mset K#too a K# a", "OK", "get K#", "a", "set K# b", "b"},
	{"del K#", "mset Y# a K# a", "OK", "get K#", "a", "set K# b", "b"},
	{"set K# a", "del K#", "1", "exists K#", "0", "set K# b", "1"},
	{"set K# a", "expireat K# 4000000000", "1", "expiretime K#", "4000000000", "persist K#", "-1"},
	{"hset K# g 1", "hset K# f a", "1", "hlen K#", "2", "hdel K# f", "1"},
	{"hset K# g " + strings.Repeat("x", 2000), "hset K# f a", "1", "hlen K#", "2", "del K#", "0"},
	{"sadd K# n", "sadd K# m", "1", "scard K#", "2", "srem K# m", "1"},
	{"del K#", "sadd K# m", "1", "scard K#", "1", "del K#", "0"},
	{"del K#", "sadd K# m", "1", "scard K#", "1", "spop K#", "0"},
	{"zadd K# 1 n", "zadd K# 2 m", "1", "zcard K#", "2", "zrem K# m", "1"},
}

// assignOnce is the schedule of the default mode. Beside the assignments, all machines write one hot key.
func (s *failover) assignOnce() {
	chosen := s.draw.Perm(len(assignments))[:1+s.draw.IntN(6)]
	of := func(i int, text string) string { return strings.ReplaceAll(text, "#", fmt.Sprint("a", i)) }
	for _, i := range chosen {
		s.run(s.b, of(i, assignments[i].before))
	}
	writes := make([]*Command, len(assignments))
	s.failDuring(func() {
		for _, i := range chosen {
			s.sendAt(s.anyOther(), "set Khot 1; set Khot 2")
			pipeline := s.sendAt(s.anyOther(), of(i, assignments[i].write))
			writes[i] = pipeline[len(pipeline)-1]
		}
	})
	if s.failed() {
		return
	}
	for _, i := range chosen {
		a := assignments[i]
		if shows := s.run(s.anyOther(), of(i, a.read)); textOf(writes[i]) != a.reply || shows != a.shows {
			s.fail("once", "%v, and then %s replies %s", writes[i], a.read, shows)
		}
		for isDone := false; !isDone && !s.failed(); { // it may go to a node that stands still, which never runs it
			isDone = !strings.HasPrefix(s.run(s.anyOther(), of(i, a.later)), "TIMEOUT")
		}
	}
	s.comeBack()
	for _, i := range chosen {
		a := assignments[i]
		if stays := s.run(s.a, of(i, "quorum set r all;"+a.read)); stays != a.stays {
			s.fail("stays", "%v, %s, and then %s replies %s", writes[i], a.later, a.read, stays)
			return
		}
		values := s.sendAt(s.a, of(i, "vclock get K#"))[0]
		if s.finish(values); a.stays == "b" && strings.Contains(values.Reply, "\r\na\r\n") {
			s.fail("stays", "%v is a sibling of a later write", writes[i])
		}
	}
	if hot := s.run(s.a, "get Khot"); hot != "2" && !s.failed() {
		s.fail("once", "the hot key has the first value of a pipeline: %s", hot)
	}
}
