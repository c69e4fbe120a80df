package compat

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// These are the commands with which tools and the tests of libraries look at a server.
func TestCommandsOfOperators(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 3, "server.appear=cluster", "server.scope=node") // for CLUSTER, and for what each node counts
	c := process.Dial(t, nodes[0].Client)
	contains := func(got, want string) {
		t.Helper()
		if !strings.Contains(got, want) {
			t.Errorf("%.200q lacks %q", got, want)
		}
	}
	c.Expect("BGSAVE SCHEDULE", "Background saving started")
	c.Expect("BGREWRITEAOF", "Background append only file rewriting started")
	c.Expect("MEMORY PURGE", "OK")
	c.Expect("CLUSTER REPLICAS "+c.Do("CLUSTER", "MYID"), "[]")
	c.Expect("CLUSTER REPLICAS nobody", "-ERR Unknown node nobody")
	contains(c.Do("INFO", "memory"), "used_memory_peak_perc:")
	for i := range 12 { // keys of all nodes
		c.Expect("MULTI", "OK")
		c.Expect(fmt.Sprintf("APPEND m%d a", i), "QUEUED")
		c.Expect(fmt.Sprintf("LLEN m%d", i), "QUEUED")
		c.Do("EXEC")
	}
	contains(c.Do("INFO", "commandstats"), "cmdstat_append:calls=12,")
	contains(c.Do("INFO", "errorstats"), "errorstat_WRONGTYPE:count=12")
	if got := process.Dial(t, nodes[1].Client).Do("INFO", "commandstats"); strings.Contains(got, "append") {
		t.Errorf("another node counts the commands too: %s", got)
	}
	contains(c.Do("LOLWUT"), "Redis ver. ")
	contains(c.Do("CONFIG", "GET", "hash-max-listpack-entries"), "128")
	contains(c.Do("SET", strings.Repeat("k", 70000), "v"), "key of 70000 bytes: too large; the limit is 65536")
	c.Expect("CONFIG SET slowlog-log-slower-than 0", "OK")
	c.Do("BLPOP", "nothing", "0.01")
	contains(c.Do("SLOWLOG", "GET", "1"), "BLPOP")

	other := process.Dial(t, nodes[0].Client)
	c.Expect("CLIENT PAUSE 600000 WRITE", "OK")
	other.Send("PFCOUNT k")
	process.Await(t, func() bool { return strings.Contains(c.Do("INFO", "clients"), "blocked_clients:1") }, func() string { return "PFCOUNT does not wait" })
	c.Expect("CLIENT UNPAUSE", "OK")
	other.Next()

	other.Send("MONITOR", "MONITOR")
	other.ExpectNext("OK")
	for i := range 12 { // keys of all nodes
		c.Do("EVAL", "redis.call('select', 2) return redis.call('incr', KEYS[1])", "1", fmt.Sprint(i))
		for _, want := range []string{`"EVAL"`, `[0 lua] "select" "2"`, fmt.Sprintf(`[2 lua] "incr" "%d"`, i)} {
			contains(other.Next(), want)
		}
	}
	t.Run("migrate", func(t *testing.T) { testMigrate(t, process.Dial(t, nodes[0].Client)) })
	contains(other.Next(), `"AUTH" "(redacted)"`)
}

func testMigrate(t *testing.T, c *process.Conn) {
	address := process.Single(t).Client
	target := process.Dial(t, address)
	target.Expect("ACL SETUSER mover on >secret ~* +@all", "OK")
	target.Expect("SELECT 3", "OK")
	migrate := func(to, rest, want string) {
		t.Helper()
		host, port, _ := net.SplitHostPort(to)
		if got := c.Do(append([]string{"MIGRATE", host, port}, strings.Split(rest, " ")...)...); !strings.Contains(got, want) {
			t.Errorf("MIGRATE %s: %s, want %s", rest, got, want)
		}
	}
	migrate(address, "a 3 60000 AUTH secret", "NOKEY")
	c.Do("SET", "a", "1", "EX", "5000")
	c.Do("RPUSH", "b", "x")
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	migrate(silent.Addr().String(), "a 3 50", "IOERR")
	migrate(address, "a 3 60000 AUTH2 mover wrong", "WRONGPASS")
	migrate(address, "a 99 60000", "out of range")
	migrate(address, "a 3 60000 COPY AUTH2 mover secret", "OK")
	migrate(address, " 3 60000 KEYS a none b", "BUSYKEY")
	c.Expect("EXISTS a b", "1")
	migrate(address, "a 3 60000 REPLACE", "OK")
	c.Expect("EXISTS a b", "0")
	target.Expect("LPOP b", "x")
	target.Expect("PERSIST a", "1")
	c.Expect("ACL SETUSER limited on nopass ~a +@all", "OK")
	c.Expect("AUTH limited x", "OK")
	migrate(address, " 3 60000 KEYS a", "NOKEY")
	migrate(address, " 3 60000 KEYS a b", "NOPERM")
	migrate(address, "b 3 60000 AUTH keys", "NOPERM")
	c.Expect("ACL SETUSER limited -@dangerous", "OK")
	migrate(address, "a 3 60000", "NOPERM")
}

func TestScriptsOfValkey(t *testing.T) {
	need.Long(t)
	t.Parallel()
	c := process.Dial(t, process.Single(t).Client)
	for want, call := range map[string][]string{
		"OK":  {"EVAL", "assert(server == redis) return server.call('SET', KEYS[1], 1)", "1", "k"},
		"one": {"FUNCTION", "LOAD", "#!lua name=one\nserver.register_function('f', function() return server.call('ECHO', 'called') end)"},
	} {
		if got := c.Do(call...); got != want {
			t.Errorf("%q: %s", call, got)
		}
	}
	c.Expect("FCALL f 0", "called")
}
