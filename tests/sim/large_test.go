package sim

import (
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/config"
	"kvstore/server/command"
	"kvstore/storage"
	"kvstore/tests/lab"
	"kvstore/tests/need"
)

const (
	// largeLen elements are too many for an event loop. With slowYield, each node works on them for seconds.
	largeLen  = 3000
	slowYield = 90 * time.Millisecond
	// mostWait is how long a client of another key may wait.
	mostWait = 50 * time.Millisecond
)

// largeCase is a command whose work grows with a collection. A is a key with largeLen elements, B one that does not
// exist, and DUMP the dump of A.
type largeCase struct {
	kind, command string
	reply         string // "" for any that is no error
	a, b          int    // the lengths afterwards
}

var largeCases = []largeCase{
	{"zset", "RENAME A B", "OK", 0, largeLen},
	{"wide", "RENAME A B", "OK", 0, largeLen},
	{"hash", "RENAMENX A B", "1", 0, largeLen},
	{"stream", "RENAME A B", "OK", 0, largeLen},
	{"list", "COPY A B", "1", largeLen, largeLen},
	{"set", "MOVE A 1", "1", 0, 0},
	{"zset", "RESTORE B 0 DUMP", "OK", largeLen, largeLen},
	{"list", "LTRIM A -10 -1", "OK", 10, 0},
	{"list", "LTRIM A 0 99", "OK", 100, 0},
	{"equal", "LREM A 0 same", "3000", 0, 0},
	{"wide list", "LREM A 0 absent", "0", largeLen, 0},
	{"wide list", "LINSERT A BEFORE absent new", "-1", largeLen, 0},
	{"wide list", "LPOS A absent", "", largeLen, 0},
	{"list", "RPOP A 2990", "", 10, 0},
	{"set", "SPOP A 2990", "", 10, 0},
	{"zset", "ZPOPMAX A 2990", "", 10, 0},
	{"stream", "XTRIM A MAXLEN 10", "2990", 10, 0},
	{"stream", "XADD A MINID 2992 3001 f v", "3001-0", 10, 0},
	{"zset", "ZREMRANGEBYRANK A 10 -1", "2990", 10, 0},
	{"zset", "ZREMRANGEBYSCORE A 1 2990", "2990", 10, 0},
	{"zset", "ZREMRANGEBYLEX A - +", "3000", 0, 0},
	{"zset", "ZRANGESTORE B A 1 -1", "2999", largeLen, largeLen - 1},
	{"zset", "ZUNIONSTORE B 1 A", "3000", largeLen, largeLen},
	{"zset", "ZINTERSTORE B 2 A A", "3000", largeLen, largeLen},
	{"zset", "ZDIFFSTORE B 2 A B", "3000", largeLen, largeLen},
	{"zset", "GEOSEARCHSTORE B A FROMLONLAT -180 -85 BYRADIUS 1000 km", "3000", largeLen, largeLen},
	{"set", "SUNIONSTORE B A", "3000", largeLen, largeLen},
	{"set", "SINTERSTORE B A A", "3000", largeLen, largeLen},
	{"set", "SDIFFSTORE B A B", "3000", largeLen, largeLen},
	{"list", "SORT A ALPHA STORE B", "3000", largeLen, largeLen},
	{"wide list", "SORT A ALPHA LIMIT 0 1", "", largeLen, 0},
}

// largeKinds has the command that fills a collection, and the arguments for one element.
var largeKinds = map[string]func(i string) []string{
	"zset":      func(i string) []string { return []string{"ZADD", i, "member" + i} },
	"wide":      func(i string) []string { return []string{"SADD", i + strings.Repeat("w", 1500)} }, // more than a journal takes
	"set":       func(i string) []string { return []string{"SADD", "member" + i} },
	"hash":      func(i string) []string { return []string{"HSET", "field" + i, i} },
	"list":      func(i string) []string { return []string{"RPUSH", "item" + i} },
	"wide list": func(i string) []string { return []string{"RPUSH", i + strings.Repeat("w", 600)} },
	"equal":     func(string) []string { return []string{"RPUSH", "same"} },
	"stream":    func(i string) []string { return []string{"XADD", i, "f", "v"} },
}

var largeRounds = flag.Int("large", 1, "how often TestSizeAloneFailsNothing runs each command in each mode; 12 has all arrangements")

// TestSizeAloneFailsNothing runs each command on processors so slow that its work outlasts several timeouts. In each
// round, one of the two modes has it in MULTI.
func TestSizeAloneFailsNothing(t *testing.T) {
	need.Release(t)
	inLargeScenes(t, func(s *largeScene) {
		for round := range *largeRounds {
			for i, c := range largeCases {
				n := i + round + int(s.c.Mode)
				s.run(c, arrangement{inMulti: n%2 == 0, isApart: n%4 < 2, client: n % 3, atPrimary: slowYield, atOthers: slowYield, usesKeys: true})
			}
		}
	})
}

// Two arrangements that the default round lacks: reads that wait for a long entry of the journal, and slower replicas.
func TestLongCommits(t *testing.T) {
	need.Long(t)
	inLargeScenes(t, func(s *largeScene) {
		store := largeCase{"zset", "ZRANGESTORE B A 1 -1", "2999", largeLen, largeLen - 1}
		s.run(store, arrangement{inMulti: true, isApart: true, client: 2, atPrimary: slowYield, atOthers: slowYield, usesKeys: true})
		removal := largeCase{"zset", "ZREMRANGEBYRANK A 100 -1", "2900", 100, 0}
		s.run(removal, arrangement{inMulti: true, atPrimary: 3 * slowYield, atOthers: 5 * slowYield})
	})
}

// A node that has stood still gives up its leads. That must not keep it from ending a move.
func TestLongMoveOutlastsTheLeadOfItsSource(t *testing.T) {
	need.Long(t)
	onRegisters(t, longMoveOutlastsTheLeadOfItsSource)
}

func longMoveOutlastsTheLeadOfItsSource(t *testing.T) {
	inLargeScenes(t, func(s *largeScene) {
		for client := range 2 {
			s.run(largeCase{"wide", "RENAME A B", "OK", 0, largeLen}, arrangement{client: client, atOthers: slowYield, pauseAt: time.Second})
		}
	})
}

// A copy begins again if a client changes its source. It then keeps that client waiting.
func TestLongCopyBesideAWriter(t *testing.T) {
	inLargeScenes(t, func(s *largeScene) {
		c := largeCase{"list", "COPY A B", "1", largeLen, largeLen}
		s.run(c, arrangement{isApart: true, client: 1, atPrimary: slowYield, atOthers: slowYield, usesKeys: true, changesKey: true})
	})
}

// The limit of a request is below a minute, so only the signs of the node that works keep such a request alive.
func TestLongWorkOutlastsTheLimitOfRequests(t *testing.T) {
	need.Release(t)
	const slower = 450 * time.Millisecond
	inLargeScenes(t, func(s *largeScene) {
		s.length = 7000
		trim := largeCase{"list", "LTRIM A 0 99", "OK", 100, 0}
		s.run(trim, arrangement{client: 1, atPrimary: slower})
		s.run(trim, arrangement{client: 1, atOthers: slower})
		s.run(largeCase{"list", "RENAME A B", "OK", 0, s.length}, arrangement{client: 1, atOthers: slower})
		s.length = largeLen // the branch of B waits for more than a minute
		s.run(largeCase{"wide list", "SORT A BY nosort GET absent STORE B", "3000", s.length, s.length}, arrangement{isApart: true, atPrimary: 2 * time.Second})
	})
}

// arrangement says how a case runs.
type arrangement struct {
	inMulti             bool
	isApart             bool          // B has another soft primary than A; otherwise they have one slot
	client              int           // its machine, counted from the soft primary of A
	atPrimary, atOthers time.Duration // the time between two yields at that machine, and at the others
	pauseAt             time.Duration // when the soft primary of A stands still for a moment, or 0; there are no other clients then
	usesKeys            bool          // other clients use A and B too
	changesKey          bool          // and give A a deadline
}

// largeScene is a cluster without faults. Each run has other keys.
type largeScene struct {
	*scene
	length  int
	runs    int
	clients []*listener // by machine
}

func inLargeScenes(t *testing.T, act func(*largeScene)) {
	for _, mode := range []op.Mode{op.Sloppy, op.Strict} {
		t.Run(mode.String(), func(t *testing.T) { inLargeScene(t, mode, 3, act) })
	}
}

func inLargeScene(t *testing.T, mode op.Mode, machines int, act func(*largeScene)) {
	c := sceneConfig(1)
	c.Machines, c.Members, c.Partitions, c.Timeout, c.HintBytes, c.Storage = machines, 0, 8, 0, 0, storage.Options{MemtableSize: 8 << 20, CacheSize: 8 << 20}
	c.Period, c.Delay, c.Mode = 24*time.Hour, time.Second, mode // a horizon can pass the beginning of a run
	inBubble(t, c, func(t *testing.T, c Config) {
		s := &largeScene{scene: &scene{newWorld(c), t}, length: largeLen}
		defer s.close()
		s.table = command.NewTable() // its operations report to no checker
		for _, o := range s.table.Ops() {
			s.served[o.Name] = o
		}
		s.net.attempts.unused = true
		s.net.Steady(100 * time.Microsecond)
		if !s.awaitFormed() {
			t.Fatal("no cluster has formed")
		}
		s.awaitSettled()
		for m := range s.machines {
			s.machines[m].process.frontend.env.Config = config.NewLive(config.Default())
			s.clients = append(s.clients, s.listen(m))
		}
		if act(s); s.failed() {
			t.Error(s.failures)
		}
	})
}

// post sends commands in one packet. then takes the reply to the last one.
func (l *listener) post(then func(redcon.RESP), commands ...[]string) {
	var packet []byte
	for _, c := range commands {
		packet, l.waiting = lab.AppendCommand(packet, c...), append(l.waiting, nil)
	}
	l.waiting[len(l.waiting)-1] = then
	l.later(func() { l.socket.receive(packet) })
}

// call is post that waits for the reply.
func (l *listener) call(commands ...[]string) (reply redcon.RESP) {
	l.post(func(r redcon.RESP) { reply = r }, commands...)
	l.s.await(10*time.Minute, commands[0][0], func() bool { return len(l.waiting) == 0 })
	return reply
}

func inMulti(commands ...[]string) [][]string {
	return slices.Concat([][]string{{"MULTI"}}, commands, [][]string{{"EXEC"}})
}

func (s *largeScene) run(c largeCase, how arrangement) {
	s.runs++
	tag := fmt.Sprintf("{%d}", s.runs)
	a, b := tag+"a", tag+"b"
	primary := s.preferenceList(a)[0]
	for how.isApart && s.preferenceList(b)[0] == primary {
		b = "{x" + b[1:]
	}
	client, mark := s.clients[(primary+how.client)%len(s.clients)], b+"mark"
	s.fill(client, c.kind, a)
	args := strings.Fields(c.command)
	for i, word := range args {
		if word == "DUMP" {
			args[i] = client.call([]string{word, a}).String()
		} else if word == "A" || word == "B" {
			args[i] = map[string]string{"A": a, "B": b}[word]
		}
	}
	commands := [][]string{args}
	if how.inMulti {
		commands = inMulti([]string{"EXISTS", a}, []string{"SET", mark, "set"}, args)
	}
	name := fmt.Sprintf("%s of a %s %+v", c.command, c.kind, how)
	for i, m := range s.machines {
		m.slowWork.Store(int64(map[bool]time.Duration{true: how.atPrimary, false: how.atOthers}[i == primary]))
	}
	stop, began, recovered := func() {}, time.Now(), s.sum(recoveries)
	if how.pauseAt == 0 {
		stop = s.useOtherKeys(name, tag, a, b, how)
	} else {
		s.loop.after(how.pauseAt, func() { s.net.Pause(primary) })
		s.loop.after(how.pauseAt+450*time.Millisecond, func() { s.net.Resume(primary) })
	}
	reply := client.call(commands...)
	took := time.Since(began)
	for _, m := range s.machines {
		m.slowWork.Store(0)
	}
	if stop(); how.inMulti && reply.Type == redcon.Array {
		reply = lastOf(reply)
	}
	if reply.Type == redcon.Error || c.reply != "" && reply.String() != c.reply || took < time.Second {
		s.t.Errorf("%s replies %.80q after %v, want %q after more than a timeout", name, reply.Raw, took, c.reply)
	}
	s.runFor(how.atPrimary + how.atOthers)
	for m, l := range s.clients {
		if gotA, gotB := l.length(a), l.length(b); gotA != c.a || gotB != c.b || how.inMulti != (l.do("GET "+mark).String() == "set") {
			s.t.Errorf("%s leaves %d and %d elements at machine %d, want %d and %d, and the other write of MULTI", name, gotA, gotB, m, c.a, c.b)
		}
	}
	if n := s.sum(recoveries) - recovered; n > 0 && how.pauseAt == 0 {
		s.t.Errorf("%s starts %d recoveries without a fault", name, n)
	}
	client.do("DEL " + a + " " + b)
}

func (s *largeScene) fill(l *listener, kind, key string) {
	var commands [][]string
	for i := range s.length {
		args := largeKinds[kind](strconv.Itoa(i + 1))
		if kind == "stream" || i%1000 == 0 {
			commands = append(commands, []string{args[0], key})
		}
		commands[len(commands)-1] = append(commands[len(commands)-1], args[1:]...)
	}
	if reply := l.call(inMulti(commands...)...); reply.Type != redcon.Array {
		s.t.Fatalf("filling a %s: %.80q", kind, reply.Raw)
	}
}

// length returns the number of elements of a key of any type.
func (l *listener) length(key string) int {
	byType := map[string]string{"none": "EXISTS", "zset": "ZCARD", "set": "SCARD", "hash": "HLEN", "list": "LLEN", "stream": "XLEN"}
	return int(l.do(byType[l.do("TYPE "+key).String()] + " " + key).Int())
}

// useOtherKeys has clients on all machines use keys that share their slot, and so their locks, with the key a. Further
// ones use a and b, and may wait. It returns a function that stops them.
func (s *largeScene) useOtherKeys(name, tag, a, b string, how arrangement) (stop func()) {
	x, y := tag+"x", tag+"y"
	others := [][][]string{{{"SET", x, "1"}}, {{"GET", x}}, {{"MGET", x, y}}, inMulti([]string{"INCR", x}, []string{"INCR", y}), {{"LPUSH", tag + "z", "1"}}}
	same := [][][]string{{{"EXISTS", a}}, {{"PERSIST", a}}, {{"TYPE", b}}, inMulti([]string{"PERSIST", b})}
	if how.changesKey {
		same = [][][]string{{{"EXPIRE", a, "3600"}}}
	}
	isOver, open := false, 0
	var next func(l *listener, turn int, steps [][][]string, most time.Duration)
	next = func(l *listener, turn int, steps [][][]string, most time.Duration) {
		commands, sent := steps[turn%len(steps)], time.Now()
		open++
		l.post(func(r redcon.RESP) {
			if open--; r.Type == redcon.Error || time.Since(sent) > most {
				s.t.Errorf("beside %s, %q replies %.80q after %v", name, commands, r.Raw, time.Since(sent))
			}
			s.loop.after(300*time.Millisecond, func() {
				if !isOver {
					next(l, turn+1, steps, most)
				}
			})
		}, commands...)
	}
	for m := range s.machines {
		s.loop.after(time.Duration(m+1)*70*time.Millisecond, func() {
			if next(s.listen(m), s.runs+2*m, others, mostWait); how.usesKeys {
				next(s.listen(m), s.runs+m, same, time.Hour)
			}
		})
	}
	return func() {
		isOver = true
		s.await(time.Minute, "the other clients", func() bool { return open == 0 })
	}
}
