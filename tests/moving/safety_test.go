package moving

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvstore/resp/client"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

// scene is a source, a node, and a move between them.
type scene struct {
	*testing.T
	program, dir string
	source       *redis
	node         *process.Node
	target       conn
	move         *child
	env          []string // further variables of the move
}

type scenes map[string]func(*scene)

// play runs the quick scenes with each server, and with -large the long ones too. flags are for the source.
func play(t *testing.T, quick, long scenes, flags ...string) {
	for _, some := range []scenes{quick, long}[:sized(1, 2)] {
		for name, fn := range some {
			t.Run(name, func(t *testing.T) {
				eachServer(t, func(t *testing.T, program string) {
					node := process.Single(t)
					fn(&scene{T: t, program: program, dir: t.TempDir(), source: startRedis(t, program, "", flags...), node: node, target: dial(t, node.Client)})
				})
			})
		}
	}
}

// start starts a move. A flag in more replaces the usual one.
func (s *scene) start(more ...string) *child {
	return s.run(append([]string{"move", "--from", s.source.address, "--to", s.node.Client}, more...))
}

func (s *scene) follow(more ...string) {
	s.move = s.start(more...)
	s.move.await(s, "following", 1)
}

func (s *scene) finish(more ...string) *child {
	return s.run(append([]string{"move", "finish"}, more...))
}

func (s *scene) run(args []string) *child {
	return start(s, s.dir, slices.Concat([]string{"env"}, s.env, []string{process.Binary()}, args)...)
}

func (s *scene) await(what string, holds func() bool) {
	s.Helper()
	process.Await(s, holds, func() string { return "waited in vain for " + what })
}

func (s *scene) awaitKey(c conn, name string) {
	s.Helper()
	s.await("the key "+name, func() bool { return c.do("EXISTS", name).Int == 1 })
}

func (s *scene) expectInt(want int64, args ...any) {
	s.Helper()
	if got := s.target.do(args...).Int; got != want {
		s.Errorf("%v is %d, want %d", args, got, want)
	}
}

func (s *scene) restartSource() {
	r := s.source
	r.Kill()
	r.child = start(s, r.dir, r.child.Command...)
	r.conn = dial(s, r.address)
}

func TestFullSource(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	fillUp := func(s *scene) {
		fill(s.source.conn)
		s.source.do("CONFIG", "SET", "maxmemory", 1)
	}
	play(t, scenes{"follow": func(s *scene) {
		fillUp(s)
		s.follow()
		s.source.do("PEXPIREAT", string(s.source.do("RANDOMKEY").Text), far) // for the pause to compare
		s.finish().expect(s, 0, "safe to switch")
		expectEqual(s, s.target, s.source.conn)
	}}, scenes{"scan": func(s *scene) {
		fillUp(s)
		s.start("--scan").expect(s, 0, "safe to switch")
		expectEqual(s, s.target, s.source.conn)
	}, "counters change during their comparison": func(s *scene) {
		const count = `for i = 1, 2000, ARGV[1] do redis.call("incr", string.rep("k", 300) .. i) end` // a pipeline takes many reads
		s.source.do("EVAL", count, 0, 1)
		for s.move = s.start(); !strings.Contains(s.move.output(), "following") && !s.move.hasEnded(); time.Sleep(time.Millisecond) {
			s.source.do("EVAL", count, 0, 100)
		}
		s.finish().expect(s, 0)
		expectEqual(s, s.target, s.source.conn)
	}})
}

func TestSourceRestarts(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	play(t, scenes{"empty": func(s *scene) {
		s.source.do("MSET", "a", 1, "b", 2)
		s.source.do("ACL", "SETUSER", "app", "on", ">secret")
		s.follow("--replace")
		_ = os.Remove(filepath.Join(s.source.dir, "dump.rdb")) // only Redis 6 leaves one
		s.restartSource()
		s.move.expect(s, 1, "is empty now", "keeps its copy", "--replace")
		s.start("--replace").expect(s, 1, "keeps its copy") // as a supervisor would
		s.expectInt(2, "DBSIZE")
		s.expectInt(1, "ACL", "DELUSER", "app")
		s.follow("--replace", "--dir", "new")
		s.expectInt(0, "DBSIZE")
	}}, scenes{"from an old file, with writes that only the spool has": func(s *scene) {
		s.source.do("SET", "saved", 1)
		s.follow()
		s.source.save()
		s.node.Kill()
		s.source.do("SET", "failed", 1)
		s.move.await(s, "1 suspect key", 1)
		s.source.do("SET", "later", 1)
		s.source.do("WAIT", 1, 0)
		s.restartSource()
		s.source.awaitInfo("stats", "sync_full", "1")
		s.node.Start()
		s.move.expect(s, 1, "has keys now", "keeps its copy", `1 key: "failed"`)
		s.awaitKey(dial(s, s.node.Client), "later")
	}, "after the cut-over": func(s *scene) {
		s.follow()
		s.finish().expect(s, 0)
		signal(s.T, s.move, syscall.SIGSTOP)
		s.restartSource()
		signal(s.T, s.move, syscall.SIGCONT)
		s.move.expect(s, 1, "writes that the move cannot see")
	}})
}

func TestWritesAfterTheCutOver(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	lost := func(stops bool, command ...any) func(*scene) {
		return func(s *scene) {
			s.source.do("HSET", "session", "a", 1, "b", 2)
			s.source.do("PEXPIREAT", "session", far)
			s.follow()
			s.finish("--pause", "0").expect(s, 0)
			if s.source.do(command...); stops {
				s.source.do("PING") // so the stream has left
				s.source.Kill()
			}
			s.move.expect(s, 1, "1 write after the cut-over", `"session"`)
		}
	}
	play(t, scenes{"DEL": lost(false, "DEL", "session")}, scenes{
		"HDEL":               lost(false, "HDEL", "session", "a"),
		"EXPIRE":             lost(false, "EXPIRE", "session", -1),
		"UNLINK and the end": lost(true, "UNLINK", "session"),
		"HSET and the end":   lost(true, "HSET", "session", "c", 3),
		"expiry is no write": func(s *scene) {
			s.follow()
			s.source.do("SET", "extended", 1, "EX", 3)
			s.source.do("SET", "idle", 1, "EX", 6)
			s.finish("--pause", "0").expect(s, 0)
			s.target.do("SET", "extended", 1, "EX", 1000)
			s.source.do("BLPOP", "jobs", 0.01)
			s.source.awaitInfo("stats", "expired_keys", "2")
			s.source.Kill()
			s.move.expect(s, 0, "the move is complete")
		},
		"an interrupted watch is not complete": func(s *scene) {
			s.follow()
			s.finish().expect(s, 0)
			signal(s.T, s.move, syscall.SIGINT)
			s.move.expect(s, 0, "watches no longer")
		},
	})
}

func TestCallsThatKvstoreLacks(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	play(t, scenes{"a command after the start": func(s *scene) {
		s.follow()
		s.source.do("SCRIPT", "DEBUG", "NO")
		if s.source.has("function") { // Redis 6 does not count subcommands
			s.finish().expect(s, 1, "SCRIPT|DEBUG", "--ignore")
		}
		s.finish("--ignore", "script").expect(s, 0)
	}}, scenes{"a refused write": func(s *scene) {
		s.follow()
		s.target.do("SET", "jobs", "in the way")
		s.source.do("RPUSH", "jobs", 1)
		s.finish().expect(s, 0, "RPUSH: WRONGTYPE", `"jobs"`)
		expectEqual(s, s.target, s.source.conn)
	}, "an option of a write": func(s *scene) {
		s.follow()
		s.source.do("XADD", "jobs", "MAXLEN", "~", 9, "*", "a", "b")
		if !s.source.has("xackdel") {
			s.finish().expect(s, 0)
			return
		}
		s.source.do("XADD", "jobs", "ACKED", "MAXLEN", 9, "*", "a", "b")
		s.source.do("XTRIM", "jobs", "MAXLEN", 1, "KEEPREF")
		s.source.do("XADD", "jobs", "IDMP", "producer", "1", "*", "a", "b")
		s.finish().expect(s, 1, "IDMP", "--ignore 'xadd'")
		s.move.Kill()
		s.follow()
		s.move.await(s, "IDMPAUTO", 1) // which it may use too
		s.finish("--ignore=xtrim").expect(s, 1, "IDMP")
		s.finish("--ignore=xadd,xtrim").expect(s, 1, "idempotent producers", "--accept 'values'")
		s.finish("--ignore=xadd,xtrim", "--accept=values").expect(s, 0)
		expectEqual(s, s.target, s.source.conn)
	}, "an option of a read": func(s *scene) {
		for option, code := range map[string]int{"WITHSCORES": 0, "NEWER": 1} {
			check := s.start("--check")
			for ; !check.hasEnded(); time.Sleep(10 * time.Millisecond) {
				_, _ = s.source.Do("ZRANGE", "a \"\xff", "0", "1", option) // MONITOR shows a call that fails too
			}
			check.expect(s, code, []string{"has the commands", "ZRANGE … NEWER"}[code])
		}
	}})
}

func TestAccessFollowsTheSource(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	logsIn := func(s *scene, user string) bool {
		c, err := client.Dial(s.Context(), client.Address{Host: s.node.Client, User: user, Password: "secret"})
		c.Close()
		return err == nil
	}
	play(t, scenes{"deleted and open users": func(s *scene) {
		s.source.do("ACL", "SETUSER", "former", "on", ">secret", "+@all")
		s.source.do("ACL", "SETUSER", "app", "on", ">secret", "+@all")
		s.target.do("ACL", "SETUSER", "ops", "on", ">secret", "+@all")
		s.source.do("CONFIG", "SET", "requirepass", "word")
		s.follow("--from", "redis://:word@"+s.source.address)
		dial(s, "redis://:word@"+s.source.address).do("ACL", "DELUSER", "former")
		s.finish().expect(s, 1, `"default" needs a password at the source`, "--accept 'user:default'")
		s.finish("--accept=user:default").expect(s, 0, `"default" needs a password at the source`, `"ops" can log in to the target`)
		if logsIn(s, "former") || !logsIn(s, "app") || !logsIn(s, "ops") {
			s.Error("kvstore has the wrong users")
		}
	}}, scenes{"deleted while the move is down, and after the cut-over": func(s *scene) {
		s.source.do("ACL", "SETUSER", "former", "on", ">secret")
		s.source.do("ACL", "SETUSER", "late", "on", ">secret")
		s.follow()
		s.move.Kill()
		s.source.do("ACL", "DELUSER", "former")
		s.follow()
		s.await("the deletion", func() bool { return !logsIn(s, "former") })
		if s.finish().expect(s, 0); strings.Contains(s.move.output(), "warning") {
			s.Error("there is nothing to warn of")
		}
		s.source.do("ACL", "DELUSER", "late")
		s.move.await(s, "users of the source have changed", 1)
	}, "commands that are turned off": func(s *scene) {
		s.source = startRedis(s, s.program, "", "--rename-command", "FLUSHALL", "", "--rename-command", "SPOP", "", "--rename-command", "CONFIG", "")
		s.source.do("ACL", "SETUSER", "default", "-keys")
		s.start("--check").expect(s, 1, "CONFIG, FLUSHALL, SPOP\n", "-keys", "--accept 'user:default,disabled-commands'")
	}, "a user that kvstore refuses": func(s *scene) {
		s.source.do("ACL", "SETUSER", "wide", "on", ">secret", "~"+strings.Repeat("k", 70_000))
		s.start("--check").expect(s, 1, `"wide" cannot be copied`, "--accept 'user:wide'")
		s.follow()
		s.finish().expect(s, 1, `"wide" is not copied`, "--accept 'user:wide'")
	}})
}

func TestLargeKeysAndThePause(t *testing.T) {
	need.Redis(t)
	// Not parallel: it has short timeouts.
	begin := func(s *scene) {
		grow(s.source.conn, "HSET", "large", 9000, 8<<10)
		s.follow()
		s.source.do("PEXPIREAT", "large", far)
	}
	play(t, scenes{"small keys are compared before it": func(s *scene) {
		s.follow()
		s.source.do("SET", "small", 1)
		s.source.do("PEXPIREAT", "small", far)
		s.finishWithoutReading("small")
	}}, scenes{"a quiet key is repaired before it": func(s *scene) {
		begin(s)
		s.target.do("HSET", "large", 7, "wrong")
		s.finishWithoutReading("large")
	}, "a busy key is announced": func(s *scene) {
		begin(s)
		finish := s.finish()
		for ; !strings.Contains(finish.output(), "will hold") && !finish.hasEnded(); time.Sleep(5 * time.Millisecond) {
			s.source.do("HINCRBY", "large", "n", 1)
		}
		finish.expect(s, 0, "will hold the writes of the source for about", `"large"`, "safe to switch")
		expectEqual(s, s.target, s.source.conn)
	}})
}

// finishWithoutReading expects that the move reads a key before the pause, and not during it.
func (s *scene) finishWithoutReading(name string) {
	s.source.do("CONFIG", "SET", "slowlog-max-len", 100_000)
	s.source.do("CONFIG", "SET", "slowlog-log-slower-than", 0)
	s.finish().expect(s, 0)
	var log string
	for _, entry := range s.source.do("SLOWLOG", "GET", 100_000).Items {
		log = string(entry.Item(3).Item(1).Text) + " " + log
	}
	if before, during, _ := strings.Cut(log, "PAUSE"); !strings.Contains(before, name) || strings.Contains(during, name) {
		s.Errorf("the first arguments at the source: %s", log)
	}
	expectEqual(s, s.target, s.source.conn)
}

func TestDeadlinesOfAReplay(t *testing.T) {
	need.Long(t)
	t.Parallel()
	node := process.Single(t)
	soon, later, distant := time.Now().Add(100*time.Second).UnixMilli(), time.Now().Add(time.Hour).UnixMilli(), int64(1<<50+1000)
	const distantField = 1<<45 + 1000
	begin := func(t *testing.T, tail string, flags ...string) (*scene, *child) {
		s, log := &scene{T: t, target: dial(t, node.Client)}, ""
		for line := range strings.SplitSeq(fmt.Sprintf("SET gone x PXAT 5; SET old x PXAT %d; RENAME old soon; SET later x PXAT %d; SET distant x PXAT %d;"+
			"HSETEX h PXAT %[1]d FIELDS 1 soon x; HSETEX h PXAT %[4]d FIELDS 1 distant x; SET begun x", soon, later, distant, distantField), ";") {
			log += process.Encode(strings.Fields(line)...)
		}
		s.target.do("FLUSHALL")
		return s, kvstore(t, "", append([]string{"import", writeFile(t, filepath.Join(t.TempDir(), "log"), log+tail), "--to", node.Client}, flags...)...)
	}
	expectExact := func(s *scene) {
		for name, want := range map[string]int64{"gone": -2, "soon": soon, "later": later, "distant": distant} {
			s.expectInt(want, "PEXPIRETIME", name)
		}
		process.Dial(s, node.Client).Expect("HPEXPIRETIME h FIELDS 2 soon distant", fmt.Sprint([]int64{soon, distantField}))
	}
	t.Run("unknown option", func(t *testing.T) {
		option := process.Encode(strings.Fields("XADD jobs IDMPAUTO p MAXLEN = 9 1-0 a b")...)
		s, load := begin(t, option)
		load.expect(t, 1, "IDMPAUTO", `"jobs"`, "--skip")
		s.expectInt(0, "DBSIZE")
		s, load = begin(t, option, "--skip")
		load.expect(t, 0)
		expectExact(s)
	})
	t.Run("refused writes", func(t *testing.T) {
		s, load := begin(t, process.Encode("INCR", "later")+process.Encode("SADD", "begun", "x"))
		load.expect(t, 1, "INCR: ERR", "SADD: WRONGTYPE", "--replace")
		expectExact(s)
	})
	// The script keeps the import busy until the test ends it.
	endless := strings.Repeat(process.Encode("EVAL", "for i = 1, 3000 do end", "0"), 100_000)
	t.Run("interrupted", func(t *testing.T) {
		s, load := begin(t, endless)
		s.awaitKey(s.target, "begun")
		signal(t, load, syscall.SIGINT)
		load.expect(t, 1, "incomplete")
		expectExact(s)
	})
	t.Run("killed", func(t *testing.T) {
		s, load := begin(t, endless)
		s.awaitKey(s.target, "begun")
		load.Kill()
		s.expectInt(later, "PEXPIRETIME", "later")
		if ttl := s.target.do("TTL", "gone").Int; ttl > 180 || ttl == -1 {
			t.Errorf("an expired key has the TTL %d", ttl)
		}
	})
}
