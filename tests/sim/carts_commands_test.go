package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/server/command"
	"kvstore/tests/need"
)

// writeExamples has a story for each type, and in them each command that writes keys. K and L are new keys.
var writeExamples = []string{
	`vclock set K "" a; vclock set K "" b keepttl; vclock del K ""; set K 1; set K 2 xx get; setnx K 1; setex K 99 1; psetex K 99000 1; getset K 1;
	incr K; decr K; incrby K 2; decrby K 2; increx K; incrbyfloat K 0.5; append K 1; setrange K 1 x; getex K ex 99; persist K; expire K 99;
	pexpire K 99000; expireat K 4000000000; pexpireat K 4000000000000; copy K L; rename L K; renamenx K L; move L 1; mset K 1 L 2; getdel K;
	del L; msetnx K 1 L 2; msetex 2 K 1 L 2 ex 99; delex K ifeq 1; delifeq L 2; unlink K L; setbit K 9 1; bitfield K incrby u8 0 1; bitop not L K;
	restore L 0 "\x00\xc0\n\t\x00\xbem\x06\x89Z(\x00\n" replace; eval "return redis.call('incr', KEYS[1])" 1 L; multi; incr L; del K; exec`,
	`pfadd K a; pfmerge L K`,
	`hset K a 1; hmset K b 1 c 1; hsetnx K d 1; hincrby K a 1; hincrbyfloat K a 0.5; hexpire K 99 fields 1 a; hpexpire K 99000 fields 1 a;
	hexpireat K 4000000000 fields 1 a; hpexpireat K 4000000000000 fields 1 a; hpersist K fields 1 a; hsetex K ex 99 fields 1 a 1;
	hgetex K persist fields 1 a; hgetdel K fields 1 b; hdel K c`,
	`sadd K a b c d; srem K a; smove K L b; spop K; sunionstore L K; sinterstore L K; sdiffstore L K`,
	`rpush K 1 2 3 4 5 6 7 8 9 10 11 12 13 14; lpush K 0; lpushx K 0; rpushx K 0; linsert K before 1 0; lset K 0 1; lrem K 1 0; ltrim K 1 -1; lpop K; rpop K;
	lmpop 1 K left; blpop K 1; brpop K 1; blmpop 1 1 K left; lmove K L left left; blmove K L left left 1; rpoplpush K L; brpoplpush K L 1;
	lmovem K L left left; blmovem K L left left 1; sort K store L`,
	`zadd K 1 a 2 b 3 c 4 d 5 e 6 f 7 g 8 h 9 i; zincrby K 1 a; zrem K a; zpopmin K; zpopmax K; bzpopmin K 1; bzpopmax K 1; zmpop 1 K min; bzmpop 1 1 K min;
	zrangestore L K 0 -1; zunionstore L 1 K; zinterstore L 1 K; zdiffstore L 1 K; zremrangebyrank K 0 0; zremrangebyscore K 0 9; zremrangebylex K - +`,
	`geoadd K 1 1 a; geosearchstore L K frommember a byradius 1 km; georadius K 1 1 1 km store L; georadiusbymember K a 1 km store L`,
	`xadd K 1 f v; xadd K 2 f v; xadd K 3 f v; xgroup create K g 0; xgroup createconsumer K g c; xreadgroup group g c streams K >; xclaim K g d 0 1;
	xautoclaim K g d 0 0; xnack K g fail ids 1 1; xack K g 1; xackdel K g ids 1 2; xdelex K ids 1 1; xdel K 3; xtrim K maxlen 0; xsetid K 9;
	xgroup setid K g 0; xgroup delconsumer K g c; xgroup destroy K g`,
	`json.set K $ [1,true,[1]]; json.numincrby K $[0] 1; json.nummultby K $[0] 2; json.numpowby K $[0] 2;
	json.toggle K $[1]; json.arrappend K $ '"s"'; json.strappend K $[3] '"t"';
	json.arrinsert K $ 0 1; json.arrpop K; json.arrtrim K $ 0 2; json.merge K $[0] 5; json.mset K $[0] 1; json.del K $[0]; json.forget K $[0]; json.clear K`,
	`bf.reserve K 0.01 100; bf.add K a; bf.madd K b c; bf.insert L items a; bf.loadchunk K 2 x`,
}

// tellStory returns the commands of a story with names for its keys.
func tellStory(story, k, l string) (commands []string) {
	for c := range strings.SplitSeq(story, ";") {
		words := strings.Fields(c)
		for i, w := range words {
			if name, isKey := map[string]string{"K": k, "L": l}[w]; isKey {
				words[i] = name
			}
		}
		commands = append(commands, strings.Join(words, " "))
	}
	return commands
}

func TestEachWriteHasAnExample(t *testing.T) {
	// These write no single keys of this cluster, or serve only moves.
	others := strings.Fields("flushall flushdb swapdb migrate restore-asking ximport function")
	examples := tellStory(strings.Join(writeExamples, ";"), "k", "l")
	for _, top := range command.NewTable().All() {
		for _, c := range append([]*command.Command{top}, top.Sub...) {
			prefix := top.Name + " "
			if c != top {
				prefix += c.Name + " "
			}
			hasExample := slices.ContainsFunc(examples, func(e string) bool { return strings.HasPrefix(e, prefix) })
			if c.Flags&command.Write != 0 && !hasExample && !slices.Contains(others, top.Name) {
				t.Errorf("%shas no example", prefix)
			}
		}
	}
}

// In sloppy mode a write needs no more nodes than its level names, whatever R is. So a write that succeeds at one level
// succeeds at each lower one. Only blocking pops also read at R.
func TestLowerLevelsTakeEveryWrite(t *testing.T) {
	need.Long(t)
	table := command.NewTable()
	levels := map[string]int{
		"r one w one": 1, "r local_one w local_one": 1, "r two w two": 2, "r quorum w quorum": 2, "r local_quorum w local_quorum": 2,
		"r each_quorum w each_quorum": 2, "r quorum w one": 2, "r all w one": 2, "r all w quorum": 2, "r all w all": 3,
	}
	for _, machines := range []int{3, 5} {
		runScene(t, func(c *Config) { withListeners(c); c.Machines = machines }, func(s *scene) {
			order, stories := s.preferenceList("{k}"), 0
			for dead := range 3 {
				client := s.listen(order[2])
				for _, level := range slices.Sorted(maps.Keys(levels)) {
					client.do("quorum set " + level)
					for _, story := range writeExamples {
						stories++
						commands := tellStory(story, fmt.Sprint("{k}", stories), fmt.Sprint("{l}", stories))
						if machines-dead < levels[level] {
							client.expectReply(commands[0], "-NOQUORUM")
							continue
						}
						for _, c := range commands {
							readsAll := strings.HasPrefix(level, "r all") && table.Lookup([]byte(strings.Fields(c)[0])).Flags&command.Blocking != 0
							if r := client.do(c); r.Type == redcon.Error && !readsAll {
								t.Errorf("%d of %d dead, %s: %s: %s", dead, machines, level, c, r.Data)
								break
							}
						}
					}
				}
				if dead < 2 {
					s.machines[order[dead]].kill()
					s.runFor(4 * time.Second)
				}
			}
		})
	}
}

// A replica that hangs still counts as up. A quorum does without it, and so must a lower level.
func TestLevelOneDoesWithoutASilentReplica(t *testing.T) {
	runScene(t, withListeners, func(s *scene) {
		order := s.preferenceList("k")
		client := s.listen(order[0])
		client.do("quorum set r one w one")
		client.do("set k 1")
		s.net.Pause(order[2])
		client.expectReply("setnx k 2", ":0")
		client.expectReply("incr k", ":2")
		s.net.Resume(order[2])
	})
}

func withListeners(c *Config) {
	c.Machines, c.Mode, c.Timeout, c.Earlier, c.Preferred = 3, op.Sloppy, 0, nil, nil
	c.Pipeliners, c.Loops, c.Unrecorded, c.Keys[0].Name = 1, 2, true, "other"
}

func (l *listener) expectReply(command, prefix string) {
	l.s.t.Helper()
	if r := l.do(command); !strings.HasPrefix(string(r.Raw), prefix) {
		l.s.t.Errorf("%s: %q, want %q", command, r.Raw, prefix)
	}
}

// expectValues checks the siblings of a key, and returns their context.
func (l *listener) expectValues(when, key string, want ...string) (context string) {
	l.s.t.Helper()
	r, got := l.do("vclock get "+key), []string(nil)
	r.ForEach(func(first redcon.RESP) bool { context = first.String(); return false })
	lastOf(r).ForEach(func(v redcon.RESP) bool { got = append(got, v.String()); return true })
	if !slices.Equal(got, want) {
		l.s.t.Errorf("after %s, %s has %q, want %q", when, key, got, want)
	}
	return context
}

// inBothModes runs a scene with a client in sloppy mode, and one in strict mode.
func inBothModes(t *testing.T, act func(*scene, *listener)) {
	for _, mode := range []string{"sloppy", "strict"} {
		t.Run(mode, func(t *testing.T) {
			runScene(t, withListeners, func(s *scene) {
				client := s.listen(0)
				client.expectReply("quorum set "+mode, "+OK")
				act(s, client)
			})
		})
	}
}

func (l *listener) writeSiblings(key string) {
	l.do("del " + key)
	l.do("vclock set " + key + ` "" apples ex 10`)
	l.do("vclock set " + key + ` "" pears ex 10`)
}

func TestOnlyWritesOfValuesChangeSiblings(t *testing.T) {
	stories := append([]string{
		"expire K 99", "pexpire K 5000 lt", "expireat K 4000000000 gt", "pexpireat K 4000000000000", "persist K", "getex K ex 99", "getex K persist", "getex K",
		"expire K 99; persist K; expire K 98", "setnx K x; set K x nx; msetnx K x L x; delex K ifeq x; incr K", "touch K; dump K; rename K K", "copy K L replace",
		"watch K; multi; get K; set L 1; exec", "multi; expire K 99; expire K 98; set L 1; exec", `eval "redis.call('expire', KEYS[1], 99)" 1 K`,
	}, writeExamples[1:]...) // of other types
	inBothModes(t, func(_ *scene, client *listener) {
		for _, story := range stories {
			for _, values := range [][]string{{"pears", "apples"}, {"plain"}} {
				if client.writeSiblings("k"); len(values) == 1 {
					client.do("set k plain ex 10")
				}
				context := client.expectValues("the writes", "k", values...)
				for _, c := range tellStory(story, "k", "l") {
					client.do(c)
				}
				client.expectValues(story, "k", values...)
				client.do("vclock set k " + context + " merged")
				client.expectValues(story+" and a merge", "k", "merged")
			}
		}
	})
}

func TestSiblingsShareTheFateOfTheirKey(t *testing.T) {
	inBothModes(t, func(s *scene, client *listener) {
		client.writeSiblings("k")
		client.do("expire k 20")
		s.runFor(15 * time.Second)
		client.expectValues("a renewal", "k", "pears", "apples")
		client.do("expire k 1")
		for _, c := range tellStory("set K 0; incr K; expire K 1", "counter", "") {
			client.do(c)
		}
		s.runFor(3 * time.Second)
		client.expectValues("a shorter TTL", "k")
		client.expectValues("its TTL", "counter")

		for _, story := range []string{"rename K L", "renamenx K L", "copy K L", "rename K L; move L 1; select 1", "rename K L; swapdb 0 1; select 0"} {
			client.do("del l")
			client.writeSiblings("k")
			for _, c := range tellStory(story, "k", "l") {
				client.do(c)
			}
			client.expectValues(story, "l", "pears", "apples")
			client.expectReply("ttl l", ":10")
		}

		client.writeSiblings("hidden")
		client.do(`vclock del hidden ""`)
		client.expectReply("getex hidden", "$-1")
		client.expectValues("a concurrent deletion", "hidden", "pears", "apples")
		client.expectReply("del hidden", ":0")
		client.expectValues("DEL", "hidden")
	})
}

func TestReadsOfSiblingsAreCounted(t *testing.T) {
	runScene(t, withListeners, func(s *scene) {
		client := s.listen(0)
		client.writeSiblings("k")
		for _, c := range tellStory("set L 1; incr L; get L; get K; vclock get K; set K merged; get K", "k", "l") {
			client.do(c)
		}
		if n := s.machines[0].up().Coordination.Metrics.SiblingReads.Load(); n != 2 {
			t.Errorf("%d reads have met siblings, want 2", n)
		}
	})
}
