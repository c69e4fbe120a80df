package moving

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// managed are the flags of a Redis that lacks what managed services forbid.
var managed = []string{"--rename-command", "PSYNC", "", "--rename-command", "SYNC", "", "--rename-command", "CONFIG", ""}

// newStreams excuses the commands of writeStreams that only Redis 8 has.
const newStreams = "--ignore=xackdel,xdelex"

// consumeSilently changes each of some streams in one way of which Redis sends no notice. It calls before in between.
func consumeSilently(c conn, before func()) {
	changes := []string{
		"XREADGROUP GROUP g a COUNT 1 STREAMS @ >", "XACK @ g 1", "XCLAIM @ g b 0 1", "XAUTOCLAIM @ g b 0 0", "XCLAIM @ g a 0 3 FORCE", "XSETID @ 9",
		"XGROUP CREATE @ h 0", "XGROUP DESTROY @ g", "XGROUP SETID @ g 0", "XGROUP DELCONSUMER @ g a", "XGROUP CREATECONSUMER @ g b", "XCLAIM @ g a 0 1 RETRYCOUNT 7",
	}
	for _, name := range changes {
		grow(c, "XADD", name, 3, 1)
		c.do("XGROUP", "CREATE", name, "g", 0)
		c.do("XREADGROUP", "GROUP", "g", "a", "COUNT", 2, "STREAMS", name, ">")
	}
	before()
	for _, change := range changes {
		var args []any
		for word := range strings.FieldsSeq(change) {
			args = append(args, strings.ReplaceAll(word, "@", change))
		}
		c.do(args...)
	}
}

// expectConsumed checks the changes of consumeSilently that expectEqual does not see.
func expectConsumed(c conn) {
	consumers := len(c.do("XINFO", "CONSUMERS", "XGROUP CREATECONSUMER @ g b", "g").Items)
	if deliveries := c.do("XPENDING", "XCLAIM @ g a 0 1 RETRYCOUNT 7", "g", "-", "+", 1).Item(0).Item(3).Int; consumers != 2 || deliveries != 7 {
		c.t.Errorf("%d consumers and %d deliveries, want 2 and 7", consumers, deliveries)
	}
}

func TestMoveWithoutPSYNC(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	play(t, scenes{"changes without notices": func(s *scene) {
		fill(s.source.conn)
		writeStreams(s.source.conn)
		s.target.do("SET", "stale", 1)
		s.target.do("COPY", "stale", "stale", "DB", 9)
		if s.source.has("function") {
			s.source.do("FUNCTION", "LOAD", library)
		}
		if s.source.has("hpexpireat") {
			addExpiringFields(s.source.conn)
		}
		consumeSilently(s.source.conn, func() { s.follow("--replace", newStreams) })
		s.source.do("ACL", "SETUSER", "app", "on", ">secret", "+ping")
		s.finish().expect(s, 0, "holds all writes", "safe to switch")
		expectEqual(s, s.target, s.source.conn)
		expectConsumed(s.target)
		expectLibrary(s.T, s.target, s.source)
		dial(s, "redis://app:secret@"+s.node.Client)
		s.source.do("CLIENT", "UNPAUSE")
		s.source.do("XREADGROUP", "GROUP", "g", "a", "STREAMS", "events", ">")
		s.move.expect(s, 1, "after the cut-over, which kvstore lacks: \"events\"\n")
	}, "SWAPDB": func(s *scene) {
		fill(s.source.conn)
		s.follow()
		s.source.do("SWAPDB", 0, 3)
		s.finish().expect(s, 0, fmt.Sprint("compared ", filled, " keys"))
		expectEqual(s, s.target, s.source.conn)
		s.source.Kill()
		s.move.expect(s, 0, "the move is complete")
	}, "a key that is always about to expire": func(s *scene) {
		s.follow()
		s.await("the lock", func() bool {
			s.source.do("SET", "lock", 1, "PX", 450)
			return s.target.do("EXISTS", "lock").Int == 1
		})
	}, "the source returns empty": func(s *scene) {
		s.source.do("MSET", "a", 1, "b", 2, "c", 3)
		s.follow()
		s.restartSource()
		s.source.do("SET", "a", "new")
		s.move.expect(s, 1, "keeps its copy")
		s.start("--replace").expect(s, 1, "lacks 2 of 3", "keeps its copy")
		s.expectInt(3, "DBSIZE")
	}, "the source returns with an old snapshot": func(s *scene) {
		s.source.do("SET", "a", 1)
		s.source.do("SAVE")
		s.source.do("SET", "a", 2)
		s.follow()
		s.restartSource()
		s.move.expect(s, 1, "only its last snapshot", "keeps its copy")
		s.expectInt(3, "INCR", "a")
	}}, scenes{"no right to pause": func(s *scene) {
		from := relay(s.T, s.source.address, map[string]string{"CLIENT PAUSE": "CLIENT FORBIDDEN"})
		stop := work(s.T, s.source.address, "a")
		s.follow("--from", from)
		s.finish().expect(s, 1, "stop its writers and use --pause 0")
		s.finish("--pause", "0").expect(s, 1, "still change", "compared")
		stop()
		keepSessions(s.source.conn, "a")
		s.source.do("SET", "brief", 1, "PX", 5000)
		s.finish("--pause", "0").expect(s, 0)
		s.await("the expiry, which is no late write", func() bool { return s.source.do("EXISTS", "brief").Int == 0 })
		expectEqual(s, s.target, s.source.conn)
		signal(s.T, s.move, syscall.SIGINT)
		s.move.expect(s, 0, "to finish safely", "has seen no write")
	}, "refused and large keys": func(s *scene) {
		s.source.do("SET", strings.Repeat("k", 70_000), 1)
		grow(s.source.conn, "RPUSH", "large", 70, 1<<20)
		s.follow()
		s.finish().expect(s, 1, "longer than 64 KiB", "--skip")
		s.source.do("RPUSH", "large", "the source is not paused")
		s.move.Kill()
		s.follow("--skip")
		s.finish().expect(s, 0, "left out")
		s.expectInt(71, "LLEN", "large")
		s.move.Kill()
		s.start().expect(s, 1, "is finished")
	}, "all sides fail": allSidesFail, "Redis Cluster": fromManagedCluster}, managed...)
}

func TestSourceWithoutPSYNCFailsOver(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	play(t, nil, scenes{"the roles change": func(s *scene) {
		fill(s.source.conn)
		replica := s.addReplica()
		for _, r := range []*redis{s.source, replica} {
			r.do("ACL", "SETUSER", "mover", "on", ">p", "~*", "&*", "+@all", "-psync")
		}
		s.follow("--from", "redis://mover:p@"+s.source.address)
		s.source.do("FAILOVER", "TO", "127.0.0.1", replica.port)
		replica.awaitInfo("replication", "role", "master")
		replica.do("SET", "after", 1)
		s.finish().expect(s, 0, "the replicas and the source")
		expectEqual(s, s.target, replica.conn)
		replica.do("CLIENT", "KILL", "TYPE", "pubsub")
		s.move.expect(s, 1, "by CLIENT TRACKING", "failed over", "writes that the move cannot see")
	}})
}

var durable = slices.Concat(managed, []string{"--appendonly", "yes"})

func allSidesFail(s *scene) {
	nodes := process.Cluster(s, 3)
	s.node, s.target, s.source = nodes[0], dial(s, nodes[2].Client), startRedis(s, s.program, "", durable...)
	fill(s.source.conn)
	if _, err := s.source.All(sets(0, 2000)); err != nil { // so that a flush by the application does not look like a loss
		s.Fatal(err)
	}
	app := newApplication(s.T, s.source.has("hsetex"))
	app.connect(s.source.address)
	app.during(func() { s.follow() })
	app.during(s.move.Kill)
	s.follow()
	app.during(s.restartSource)
	s.move.await(s, "has restarted or failed over", 1)
	app.during(nodes[0].Kill)
	nodes[0].Start()
	app.rush()
	s.finish("--pause", "10m").expect(s, 0, "safe to switch")
	app.disconnect()
	app.awaitExpiry(s.source.conn, s.target)
	expectEqual(s, s.target, s.source.conn)
	app.expectReceipts(s.target)
}

func fromManagedCluster(s *scene) {
	masters := startRedisCluster(s.T, s.program, 2, durable...)
	s.source = masters[1]
	for i := range 200 {
		masters[0].do("SET", fmt.Sprint("{b}", i), i)
		masters[1].do("SET", fmt.Sprint("{a}", i), i)
	}
	s.target.do("SET", "stale", 1)
	s.target.do("COPY", "stale", "stale", "DB", 9)
	s.follow("--replace")
	s.move.Kill()
	masters[0].do("DEL", "{b}1")
	s.follow()
	s.restartSource()
	s.source.awaitCluster()
	work(s.T, masters[0].address, "b")
	work(s.T, masters[1].address, "a")
	s.finish("--pause", "10m").expect(s, 0, "safe to switch")
	time.Sleep(1100 * time.Millisecond) // until the sessions have expired on both sides
	expectEqual(s, s.target, masters[0].conn, masters[1].conn)
	masters[0].Kill()
	masters[1].Kill()
	s.move.expect(s, 0, "the move is complete")
}

func TestMoveFromKvstore(t *testing.T) {
	need.Long(t)
	t.Parallel()
	old, node := process.Single(t, process.Dynamo), process.Single(t)
	s, source := &scene{T: t, dir: t.TempDir(), source: &redis{address: old.Client}, node: node, target: dial(t, node.Client)}, dial(t, old.Client)
	fill(source)
	writeStreams(source)
	s.start("--to", old.Client, "--replace").expect(t, 1, "cannot move to itself")
	consumeSilently(source, func() { s.followBack("--from", old.Client, "--to", node.Client) })
	source.do("SWAPDB", 3, 15)
	s.finish().expect(t, 0, fmt.Sprint("compared ", filled+14, " keys"), "point the application at the new cluster")
	expectEqual(t, s.target, source)
	expectConsumed(s.target)
	source.do("CLIENT", "UNPAUSE")
	source.do("SET", "late", 1)
	s.move.expect(t, 1, "the old cluster has taken writes", `"late"`)
}

func TestOnlyChangedElementsOfLargeKeysAreWritten(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	play(t, scenes{"by tracking": func(s *scene) {
		from, last := s.source.conn, "21000x"
		for _, command := range []string{"HSET", "SADD", "ZADD"} {
			grow(from, command, command, 21_000, 1)
		}
		from.do("PEXPIREAT", "SADD", far)
		s.follow()
		s.target.do("CONFIG", "RESETSTAT")
		for _, change := range [][]any{
			{"HSET", "HSET", 1, "changed", "new", 1}, {"HDEL", "HSET", 2}, {"PEXPIREAT", "HSET", far},
			{"SADD", "SADD", "new"}, {"SREM", "SADD", last}, {"PERSIST", "SADD"},
			{"ZADD", "ZADD", 0.5, "1x", 7, "new"}, {"ZREM", "ZADD", last},
		} {
			from.do(change...)
		}
		s.finish().expect(s, 0, "safe to switch")
		expectEqual(s, s.target, from)
		if calls := s.target.do("INFO", "commandstats").Fields()["cmdstat_del"]; calls != "" {
			s.Errorf("keys were written whole: DEL has %s", calls)
		}
	}}, nil, managed...)
}
