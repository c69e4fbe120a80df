package moving

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/rand/v2"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"kvstore/resp/client"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

// consume adds an entry to a trimmed stream, and has its group read one. Most entries are acknowledged.
const consume = `redis.pcall("xgroup", "create", KEYS[1], "g", 0, "mkstream")
	redis.call("xadd", KEYS[1], "maxlen", "~", 5, "*", "f", "v")
	local id = redis.call("xreadgroup", "group", "g", "c", "count", 1, "streams", KEYS[1], ">")[1][2][1][1]
	if ARGV[1] % 9 > 0 then redis.call("xack", KEYS[1], "g", id) end`

// work runs counters, queues, streams, scripts and sliding sessions until the result is called. Keys have the
// tag, and each session lives for a second after its last use.
func work(t *testing.T, address, tag string) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	c, err := client.Dial(ctx, client.Address{Host: address})
	if err != nil {
		t.Fatal(err)
	}
	var worker sync.WaitGroup
	worker.Go(func() {
		defer c.Close()
		for i := 0; ctx.Err() == nil; i++ {
			key := func(name string) string { return fmt.Sprint("{", tag, "}", name, rand.IntN(8)) }
			session, jobs, log := key("session"), key("jobs"), key("log")
			for _, command := range [][]string{
				{"INCR", key("count")}, {"RPUSH", jobs, fmt.Sprint(i), "x"}, {"LMOVE", jobs, key("running"), "LEFT", "RIGHT"}, {"LPOP", key("running")},
				{"EVAL", "redis.call('zincrby', KEYS[1], 0.1, ARGV[1]) redis.call('sadd', KEYS[2], ARGV[1]) redis.call('spop', KEYS[2], ARGV[1] % 2)", "2", key("board"), key("seen"), fmt.Sprint(i % 50)},
				{"HINCRBY", session, fmt.Sprint(i % 97), "1"}, {"PEXPIRE", session, "1000"},
				{"EVAL", consume, "1", log, fmt.Sprint(i)},
			} {
				if _, err := c.Do(command...); err != nil {
					return
				}
			}
			time.Sleep(2 * time.Millisecond)
		}
	})
	stop = func() {
		cancel()
		worker.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// keepSessions makes the sessions last, so that both sides can be compared at leisure.
func keepSessions(c conn, tag string) {
	for i := range 8 {
		c.do("PEXPIREAT", fmt.Sprint("{", tag, "}session", i), far)
	}
}

func TestMoveWarnsOfLibrariesThatItDeletes(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	eachServer(t, func(t *testing.T, program string) {
		source, node := startRedis(t, program, ""), process.Single(t)
		dial(t, node.Client).do("FUNCTION", "LOAD", library)
		kvstore(t, t.TempDir(), "move", "--scan", "--from", source.address, "--to", node.Client).expect(t, 0, `only kvstore has the library "greetings"`)
	})
}

func TestMoveWithFailures(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	eachServer(t, func(t *testing.T, program string) {
		source, nodes, dir := startRedis(t, program, ""), process.Cluster(t, 3), t.TempDir()
		fill(source.conn)
		source.do("ACL", "SETUSER", "app", "on", ">secret", "~app:*", "+@read", "+ping")
		stop := work(t, source.address, "a")
		args := []string{"move", "--from", source.address, "--to", nodes[0].Client}
		move := kvstore(t, dir, args...)
		move.await(t, "following", 1)
		kvstore(t, dir, args...).expect(t, 1, "another move")
		write(source)

		move.Kill()
		move = kvstore(t, dir, args...)
		move.await(t, "following", 1)
		source.do("CLIENT", "KILL", "TYPE", "replica")
		nodes[0].Kill()
		time.Sleep(time.Second)
		nodes[0].Start()
		signal(t, move, syscall.SIGSTOP)
		time.Sleep(1500 * time.Millisecond) // longer than a session lives
		signal(t, move, syscall.SIGCONT)

		finish := kvstore(t, dir, "move", "finish")
		stop()
		keepSessions(source.conn, "a")
		finish.expect(t, 0, "safe to switch")
		target := dial(t, nodes[2].Client)
		target.do("QUORUM", "SET", "R", "all", "TIMEOUT", 20_000)
		expectEqual(t, target, source.conn)
		expectLibrary(t, target, source)
		dial(t, "redis://app:secret@"+nodes[1].Client).do("GET", "app:1")
		if stats := source.do("INFO", "stats").Fields(); stats["sync_full"] != "1" {
			t.Errorf("%s snapshots, want one", stats["sync_full"])
		}
		source.Kill()
		move.expect(t, 0, "the move is complete")
	})
}

func signal(t *testing.T, c *child, s syscall.Signal) {
	if err := c.Signal(s); err != nil {
		t.Fatal(err)
	}
}

// TestCutOverUnderLoad finishes while the application writes, after a second snapshot.
func TestCutOverUnderLoad(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	eachServer(t, func(t *testing.T, program string) {
		source, node, dir := startRedis(t, program, "", "--repl-diskless-sync", "no", "--repl-backlog-size", "16384"), process.Single(t), t.TempDir()
		target := dial(t, node.Client)
		source.do("SET", "early", 1)
		grow(source.conn, "SADD", "large", sized(1, 70), 1<<20) // too large for DUMP with -large
		target.do("SET", "stale", 1)
		args := []string{"move", "--from", source.address, "--to", node.Client, "--json"}
		kvstore(t, dir, args...).expect(t, 1, "--replace")
		move := kvstore(t, dir, append(args, "--replace")...)
		move.await(t, `"phase":"following"`, 1)
		move.Kill()
		source.do("DEL", "early")
		for range 4 {
			source.do("SET", "overflow", strings.Repeat("x", 100_000))
		}
		work(t, source.address, "a")
		move = kvstore(t, dir, args...)
		move.await(t, `"phase":"following"`, 1)
		source.awaitInfo("stats", "sync_full", "2")
		source.do("SUNIONSTORE", "large", "large", "{a}seen0")
		kvstore(t, dir, "move", "finish").expect(t, 0, "safe to switch")
		time.Sleep(1100 * time.Millisecond) // until the sessions have expired on both sides
		expectEqual(t, target, source.conn)
		source.do("CLIENT", "UNPAUSE")
		move.expect(t, 1, "after the cut-over", `"{a}`)
		kvstore(t, dir, args...).expect(t, 1, "is finished")
	})
}

// certificate writes a certificate for 127.0.0.1 that is its own authority.
func certificate(t *testing.T) (cert, key string) {
	s := httptest.NewTLSServer(nil)
	s.Close()
	der, err := x509.MarshalPKCS8PrivateKey(s.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	return writeFile(t, filepath.Join(dir, "cert"), string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}))),
		writeFile(t, filepath.Join(dir, "key"), string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})))
}

func TestMoveChecksAndScans(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	cert, key := certificate(t)
	secure, port := freeAddress(t)
	source := startRedis(t, "redis-server", "", "--tls-port", port, "--tls-cert-file", cert, "--tls-key-file", key, "--tls-auth-clients", "no", "--databases", "20")
	node, dir := process.Single(t, "server.requirepass=ours"), t.TempDir()
	fill(source.conn)
	want := addRefused(source)
	source.do("ACL", "SETUSER", "mover", "on", ">p@ss", "~*", "&*", "+@all", "-psync")
	move := func(more ...string) *child {
		return kvstore(t, dir, append([]string{"move", "--from", "rediss://mover:p%40ss@" + secure, "--from-ca", cert, "--to", "redis://:ours@" + node.Client}, more...)...)
	}
	source.do("SCRIPT", "DEBUG", "NO")
	ignore := "--ignore=script"
	kvstore(t, dir, "move", "finish").expect(t, 1, "no move runs")
	kvstore(t, dir, "move", "--from", source.address, "--to", node.Client).expect(t, 1, "NOAUTH", "password")
	move("--check").expect(t, 1, "SCRIPT|DEBUG: 1 call", "--ignore")
	move().expect(t, 1, "SCRIPT|DEBUG")
	move("--check", ignore).expect(t, 1, "refuses PSYNC", "by CLIENT TRACKING", "databases above 15", "--skip")
	source.do("ACL", "SETUSER", "mover", "+psync")
	move("--check", ignore, "--skip").expect(t, 1, "--accept 'tls'")
	move("--check", ignore, "--skip", "--accept=tls").expect(t, 0, "as a replica")
	move(ignore).expect(t, 1, want...)

	target := dial(t, "redis://:ours@"+node.Client)
	if n := target.do("DBSIZE").Int; n != 0 {
		t.Fatalf("%d keys were written", n)
	}
	removeRefused(source)
	running := move(ignore, "--accept=tls")
	running.await(t, "following", 1)
	source.do("SELECT", 17)
	source.do("SET", "late", 1)
	kvstore(t, dir, "move", "finish").expect(t, 1, "not safe to switch", `databases above 15 (1): "late"`)
	source.do("DEL", "late") // so the pause has ended
	source.do("SELECT", 0)
	running.Kill()

	source.do("ACL", "SETUSER", "mover", "-psync")
	source.do("SET", "new", 1)
	target.do("SET", "stale", 1)
	move(ignore, "--scan", "--replace", "--accept=tls").expect(t, 0, "safe to switch")
	expectEqual(t, target, source.conn)
}

// startRedisCluster starts masters with equal shares of the slots.
func startRedisCluster(t *testing.T, program string, n int, flags ...string) (masters []*redis) {
	for i := range n {
		r := joinRedisCluster(t, program, masters, flags...)
		args := []any{"CLUSTER", "ADDSLOTS"}
		for slot := i * 16384 / n; slot < (i+1)*16384/n; slot++ {
			args = append(args, slot)
		}
		r.do(args...)
		masters = append(masters, r)
	}
	for _, r := range masters {
		r.awaitCluster()
	}
	return masters
}

func (r *redis) awaitCluster() {
	process.Await(r.t, func() bool { return r.do("CLUSTER", "INFO").Fields()["cluster_state"] == "ok" }, func() string { return "the cluster does not form" })
}

func joinRedisCluster(t *testing.T, program string, others []*redis, more ...string) *redis {
	flags := append([]string{"--cluster-enabled", "yes"}, more...)
	_, bus := freeAddress(t)
	if plain := startRedis(t, program, ""); len(plain.do("CONFIG", "GET", "cluster-port").Items) > 0 {
		flags = append(flags, "--cluster-port", bus)
	} else {
		bus = "" // Redis 6 adds 10000 to its port
	}
	r := startRedis(t, program, "", flags...)
	r.do("CLUSTER", "SET-CONFIG-EPOCH", len(others)+1)
	for _, other := range others {
		other.do(append([]any{"CLUSTER", "MEET", "127.0.0.1", r.port}, []any{bus}[:min(1, len(bus))]...)...)
	}
	return r
}

func TestMoveFromACluster(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	eachServer(t, func(t *testing.T, program string) {
		masters, node, dir := startRedisCluster(t, program, 2), process.Single(t), t.TempDir()
		replica := joinRedisCluster(t, program, masters)
		id := string(masters[1].do("CLUSTER", "MYID").Text)
		process.Await(t, func() bool { _, err := replica.Do("CLUSTER", "REPLICATE", id); return err == nil }, replica.output)
		replica.awaitInfo("replication", "master_link_status", "up")
		replica.awaitCluster()
		process.Await(t, func() bool { return len(masters[0].do("CLUSTER", "REPLICAS", id).Items) == 1 }, replica.output)
		for i := range 200 { // in many slots
			_, first := masters[0].Do("SET", fmt.Sprint(i), "v")
			_, second := masters[1].Do("SET", fmt.Sprint(i), "v")
			if first != nil && second != nil {
				t.Fatal(cmp.Or(first, second))
			}
		}
		stopFirst, stopSecond := work(t, masters[0].address, "b"), work(t, masters[1].address, "a") // slots 3300 and 15495
		args := []string{"move", "--from", masters[0].address, "--to", node.Client}
		move := kvstore(t, dir, args...)
		move.await(t, "following", 1)
		masters[0].do("FLUSHALL")
		stopSecond()
		masters[1].Kill()
		replica.do("CLUSTER", "FAILOVER", "TAKEOVER")
		replica.awaitInfo("replication", "role", "master")
		stopSecond = work(t, replica.address, "a")
		time.Sleep(300 * time.Millisecond)
		stopFirst()
		stopSecond()
		keepSessions(masters[0].conn, "b")
		keepSessions(replica.conn, "a")
		kvstore(t, dir, "move", "finish", "--pause", "0").expect(t, 0, "safe to switch")
		expectEqual(t, dial(t, node.Client), masters[0].conn, replica.conn)
		move.Kill()

		move = kvstore(t, t.TempDir(), append(args, "--replace")...)
		move.await(t, "following", 1)
		masters[0].do("CLUSTER", "SETSLOT", 0, "NODE", string(replica.do("CLUSTER", "MYID").Text))
		move.expect(t, 1, "slots of the source are moving")
	})
}
