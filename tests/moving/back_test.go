package moving

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// export starts the way back, from the node to the source. A flag in more replaces the usual one.
func (s *scene) export(more ...string) *child {
	return s.run(append([]string{"export", "--from", s.node.Client, "--to", s.source.address}, more...))
}

func (s *scene) followBack(more ...string) {
	s.move = s.export(append(more, "--follow")...)
	s.move.await(s, "following", 1)
}

func (s *scene) awaitText(c conn, name, want string) {
	s.Helper()
	s.await(name+" to be "+want, func() bool { return string(c.do("GET", name).Text) == want })
}

func TestExportToAServer(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	play(t, scenes{"all types, once": func(s *scene) {
		fill(s.target)
		writeStreams(s.target)
		if s.source.has("hpexpireat") {
			addExpiringFields(s.target)
		}
		if s.source.has("function") {
			s.target.do("FUNCTION", "LOAD", library)
			s.source.do("FUNCTION", "LOAD", strings.NewReplacer("greetings", "stale", "hello", "old").Replace(library))
		}
		s.target.do("ACL", "SETUSER", "app", "on", ">secret")
		s.source.do("SET", "stale", 1)
		s.export().expect(s, 1, "has 1 key", "--replace")
		s.run([]string{"export", "dump.rdb", "--follow"}).expect(s, 2, "--follow needs --to")
		s.export("--to", s.node.Client).expect(s, 1, "cannot move to itself")
		s.export("--replace", "--ignore", "xackdel,xdelex").expect(s, 1, `the user "app"`, "--accept 'user:app")
		s.export("--replace", "--ignore", "xackdel,xdelex", "--accept=user:app").expect(s, 0, `the user "app"`, "safe to switch")
		expectEqual(s, s.source.conn, s.target)
		if expectLibrary(s.T, s.source.conn, s.source); s.source.has("function") && len(s.source.do("FUNCTION", "LIST").Items) != 1 {
			s.Error("Redis keeps a library that kvstore lacks")
		}
	}}, scenes{"large keys": func(s *scene) {
		s.target.do("QUORUM", "SET", "TIMEOUT", 20_000)
		for _, command := range []string{"SADD", "HSET", "RPUSH", "ZADD", "XADD"} {
			for i := range 70 { // too large for DUMP
				element := fmt.Sprint(i, strings.Repeat("x", 1<<20))
				s.target.do(map[string][]any{"HSET": {command, command, i, element}, "ZADD": {command, command, i, element},
					"XADD": {command, command, "*", "f", element}, "SADD": {command, command, element}, "RPUSH": {command, command, element}}[command]...)
			}
		}
		s.followBack()
		writer := dial(s, s.node.Client)
		go func() { // until the end of the test closes its connection
			for i, err := 0, error(nil); err == nil; i++ {
				_, err = writer.Do("SADD", "SADD", fmt.Sprint(i))
				time.Sleep(10 * time.Millisecond)
			}
		}()
		s.finish("--pause", "1h").expect(s, 0, `These large keys keep changing, and take longer if they must be copied again: "SADD"`, "safe to switch")
		expectEqual(s, s.source.conn, s.target)
	}, "Redis Cluster": func(s *scene) {
		masters := startRedisCluster(s.T, s.program, 2)
		for i := range 200 {
			s.target.do("SET", i, "v")
		}
		s.target.do("MOVE", 7, 3)
		s.followBack("--to", masters[0].address, "--skip")
		s.target.do("DEL", 8, 9, 10)
		s.finish().expect(s, 0, `a database that Redis lacks (1): "7" in database 3`, "safe to switch")
		s.target.do("CLIENT", "UNPAUSE")
		s.target.do("SELECT", 3)
		s.target.do("DEL", 7)
		expectEqual(s, s.target, masters[0].conn, masters[1].conn)
	}, "Redis fails over under Sentinel": func(s *scene) {
		replica, sentinel := s.addReplica(), s.addSentinel()
		s.env = []string{"KVSTORE_TO_SENTINEL_PASSWORD=own"}
		s.followBack("--to", sentinel.address, "--replace")
		s.source.Kill()
		s.target.do("SET", "meanwhile", 1)
		s.awaitPromotion(sentinel, replica)
		s.finish().expect(s, 0, "safe to switch")
		expectEqual(s, replica.conn, s.target)
	}})
}

func TestWayBackKeepsRedisEqual(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	play(t, scenes{"changes on both sides": func(s *scene) {
		s.target.do("SET", "k", "right")
		s.followBack("--ignore", "set,swapdb") // otherwise they end it
		s.export("--follow").expect(s, 1, "another move")
		s.source.do("SET", "k", "wrong")
		s.awaitText(s.source.conn, "k", "right")
		s.restartSource()
		s.awaitText(s.source.conn, "k", "right")

		s.target.do("FLUSHDB") // only a reset tells of it
		s.await("the flush", func() bool { return s.source.do("DBSIZE").Int == 0 })
		s.target.do("SELECT", 5)
		s.target.do("SET", "k", "in a new database")
		s.source.do("SELECT", 5)
		s.awaitText(s.source.conn, "k", "in a new database")
		s.source.do("SWAPDB", 0, 5) // without a notice

		s.finish("--pause", "10m").expect(s, 0, "point the application at Redis", "safe to switch")
		expectEqual(s, s.source.conn, s.target)
		s.target.do("CLIENT", "UNPAUSE")
		s.target.do("EVAL", "redis.call('incr', 'late')", 0)
		s.move.expect(s, 1, "after the cut-over", "INCR", `"late"`)
		s.export("--follow", "--replace").expect(s, 1, "is finished")
	}}, nil)
}

func TestWayBackNamesWhatRedisLacks(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	node := process.Single(t)
	s := &scene{T: t, dir: t.TempDir(), source: startRedis(t, "redis-server", "", "--databases", "4"), node: node, target: dial(t, node.Client)}
	s.target.do("SET", "document", "a string at first")
	s.target.do("XADD", "events", 1, "f", "v")
	s.target.do("XGROUP", "CREATE", "events", "g", 0)
	s.target.do("XREADGROUP", "GROUP", "g", "c", "STREAMS", "events", ">")
	s.target.do("XNACK", "events", "g", "FAIL", "IDS", 1, 1)
	s.followBack()
	s.target.do("DEL", "document")
	s.target.do("JSON.SET", "document", "$", "{}")
	s.move.await(t, `warning: Redis cannot take "document"`, 1)
	s.target.do("SELECT", 9)
	s.target.do("SET", "high", 1)
	ignore := "--ignore=json.set,xnack"
	s.finish().expect(t, 1, "not safe to switch: Redis lacks commands", "JSON.SET: 1 call", "--ignore 'json.set,xnack'")
	s.finish(ignore).expect(t, 1, "not safe to switch", "--skip", "type json", `"high" in database 9`)

	s.move.Kill()
	s.followBack("--skip")
	stop := work(t, node.Client, "a")
	s.awaitKey(s.source.conn, "{a}count0")
	s.finish(ignore, "--accept=values", "--pause", "0").expect(t, 1, "still change", `"{a}`)
	stop()
	s.finish(ignore).expect(t, 1, "--accept 'values'")
	s.finish(ignore, "--accept=values").expect(t, 0, "left out:", `"document"`, "Redis cannot keep these values exactly", `"events"`, "safe to switch")
	if s.source.do("EXISTS", "document", "high").Int != 0 {
		t.Error("Redis has a key that was left out")
	}
	node.Kill()
	s.move.expect(t, 0, "the export is complete")
}

// TestThereAndBack moves a busy application to kvstore and back. With -large it has more keys and more kills.
func TestThereAndBack(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	eachServer(t, func(t *testing.T, program string) {
		redis, nodes, dir := startRedis(t, program, ""), process.Cluster(t, 3), t.TempDir()
		fill(redis.conn)
		redis.do("EVAL", "for i = 1, ARGV[1] do redis.call('set', 'item' .. i, i) end", 0, sized(100, 10_000))
		app := newApplication(t, redis.has("hpexpire"))
		app.connect(redis.address)

		// travel runs a tool through kills, and finishes under load. The first kill is that of the tool's node.
		travel := func(kills int, args ...string) *child {
			tool := kvstore(t, dir, args...)
			tool.await(t, "following", 1)
			for i := range kills {
				app.during(nodes[i%3].Kill)
				app.during(func() { nodes[i%3].Start() })
				if process.AwaitAll(t, nodes); i%2 == 0 {
					app.during(tool.Kill)
					tool = kvstore(t, dir, args[:len(args)-1]...) // without --replace
					tool.await(t, "following", 1)
				}
			}
			app.rush()
			finish := kvstore(t, dir, "move", "finish", "--pause", "1h")
			finish.expect(t, 0, "safe to switch")
			app.disconnect()
			cluster := dial(t, nodes[2].Client)
			cluster.do("QUORUM", "SET", "R", "all", "TIMEOUT", 20_000)
			app.awaitExpiry(cluster, redis.conn)
			expectEqual(t, cluster, redis.conn)
			t.Logf("%s: %d keys are equal after %d kills of nodes, %d of the tool, and %d commands of the application; finish has printed:\n%s",
				args[0], len(content(0, redis.conn)), kills, (kills+1)/2, app.commands.Load(), finish.output())
			return tool
		}

		travel(sized(0, 3), "move", "--from", redis.address, "--to", nodes[0].Client, "--replace").Kill()
		app.connect(nodes[0].Client, nodes[1].Client, nodes[2].Client)
		redis.do("CLIENT", "UNPAUSE")
		if err := os.RemoveAll(filepath.Join(dir, "kvstore-move")); err != nil {
			t.Fatal(err)
		}
		export := travel(sized(1, 3), "export", "--from", nodes[0].Client, "--to", redis.address, "--follow", "--replace")
		app.connect(redis.address)
		app.rush()
		app.disconnect()
		app.expectReceipts(redis.conn)
		for _, n := range nodes {
			n.Kill()
		}
		export.expect(t, 0, "the export is complete")
	})
}
