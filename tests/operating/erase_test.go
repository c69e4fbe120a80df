package operating

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// searchable are the settings of nodes whose files can be searched for values.
var searchable = []string{"storage.compression=none", "server.scope=cluster"}

var secretMark = regexp.MustCompile(`secret<[^<>]{1,60}>`)

// secretsIn returns the words secret<NAME> in the data directories of nodes, each with one of its files.
func secretsIn(nodes ...*process.Node) map[string]string {
	found := map[string]string{}
	for _, n := range nodes {
		_ = filepath.WalkDir(n.Data(), func(path string, _ fs.DirEntry, _ error) error {
			b, _ := os.ReadFile(path) // it may be a directory, or gone
			for _, mark := range secretMark.FindAll(bytes.TrimRight(b, "\x00"), -1) {
				found[string(mark)] = n.Name + strings.TrimPrefix(path, n.Data())
			}
			return nil
		})
	}
	return found
}

func expectNoSecrets(t *testing.T, nodes ...*process.Node) {
	t.Helper()
	if left := secretsIn(nodes...); len(left) > 0 {
		t.Errorf("files have dead values: %v", left)
	}
}

// awaitPersistence waits for a line of INFO persistence, and returns the section.
func awaitPersistence(t *testing.T, n *process.Node, line string) (info string) {
	t.Helper()
	c := process.Dial(t, n.Client)
	process.Await(t, func() bool {
		info = c.Do("INFO", "persistence")
		return strings.Contains(info, line+"\r\n")
	}, func() string { return "INFO lacks " + line + ":\n" + info })
	return info
}

func awaitErased(t *testing.T, n *process.Node) {
	t.Helper()
	if info := awaitPersistence(t, n, "aof_rewrite_in_progress:0"); !strings.Contains(info, "aof_last_bgrewrite_status:ok") {
		t.Fatalf("the erasure has failed:\n%s", info)
	}
}

func erase(t *testing.T, n *process.Node) {
	t.Helper()
	process.Dial(t, n.Client).ExpectPrefix("BGREWRITEAOF", "Background append only file rewriting s")
	awaitErased(t, n)
}

// A death is a way in which a value dies. In its commands, K stands for a key and S for the value. LONG pads a word to
// a long value, HUGE to one that needs chunks or an overflow record, and MANY stands for the pairs of a large collection.
type death struct{ write, kill, read, want string }

var deaths = map[string]death{
	"deleted":              {"SET K S", "DEL K", "EXISTS K", "0"},
	"overwritten":          {"SET K S", "SET K new", "GET K", "new"},
	"long":                 {"SET K SLONG", "DEL K", "EXISTS K", "0"},
	"long, overwritten":    {"SET K SLONG", "SET K LONG", "STRLEN K", "5000"},
	"chunks":               {"SET K HUGE; APPEND K S", "DEL K", "EXISTS K", "0"},
	"part of a chunk":      {"SET K HUGE; SETRANGE K 70000 S", "SETRANGE K 70000 LONG", "EXISTS K", "1"},
	"field":                {"HSET K f S g 1", "HDEL K f", "HGETALL K", "[g 1]"},
	"name of a field":      {"HSET K S 1 g 1", "HDEL K S", "HGETALL K", "[g 1]"},
	"field in a page":      {"HSET K MANY f S", "HSET K f new", "HGET K f", "new"},
	"pages":                {"HSET K MANY f S", "DEL K", "EXISTS K", "0"},
	"pages, overwritten":   {"HSET K MANY f S", "SET K new", "GET K", "new"},
	"member":               {"SADD K a; SADD K S", "SREM K S", "SMEMBERS K", "[a]"},
	"member in a page":     {"SADD K MANY; SADD K S", "SREM K S", "SISMEMBER K 7", "1"},
	"sorted member":        {"ZADD K MANY; ZADD K 5 S", "ZREM K S", "ZSCORE K 7", "7"},
	"item":                 {"RPUSH K a S b", "LREM K 0 S", "LRANGE K 0 -1", "[a b]"},
	"trimmed item":         {"RPUSH K S MANY", "LTRIM K -1 -1", "LLEN K", "1"},
	"entry":                {"XADD K 1-1 f 1; XADD K 2-1 f S", "XDEL K 2-1", "XLEN K", "1"},
	"trimmed entry":        {"XADD K 1-1 f S; XADD K 2-1 f 1", "XTRIM K MAXLEN 1", "XLEN K", "1"},
	"part of a document":   {`JSON.SET K $ {"a":"S","b":1}`, "JSON.DEL K $.a", "JSON.GET K", `{"b":1}`},
	"expired":              {"SET K S", "PEXPIRE K 50", "EXISTS K", "0"},
	"expired, long":        {"SET K SLONG", "PEXPIRE K 50", "EXISTS K", "0"},
	"expired pages":        {"HSET K MANY f S", "PEXPIRE K 50", "EXISTS K", "0"},
	"expired field":        {"HSET K f S g 1", "HPEXPIRE K 50 FIELDS 1 f", "HGETALL K", "[g 1]"},
	"expired name":         {"HSET K MANY S 1", "HPEXPIRE K 50 FIELDS 1 S", "HGET K 7", "7"},
	"expired last field":   {"HSET K f S", "HPEXPIRE K 50 FIELDS 1 f", "EXISTS K", "0"},
	"reply":                {"SET K S", "MULTI; GETDEL K; SET {K}2 1; EXEC", "EXISTS K", "0"},
	"entry of a journal":   {"MULTI; SET K S; SET K2 1; EXEC", "DEL K", "EXISTS K K2", "1"},
	"overflow record":      {"MULTI; SET K SHUGE; SET K2 HUGE; EXEC", "DEL K", "EXISTS K K2", "1"},
	"renamed, and deleted": {"SET K S; RENAME K K2", "DEL K2", "EXISTS K K2", "0"},
}

// send sends commands of a death, and returns the last reply.
func send(t *testing.T, c *process.Conn, name, commands string) (reply string) {
	t.Helper()
	var many strings.Builder
	for i := range 1000 {
		fmt.Fprint(&many, i, " ", i, " ")
	}
	word := strings.NewReplacer(" ", "-", ",", "").Replace(name)
	words := strings.NewReplacer("K", word, "S", "secret<"+word+">", "LONG", strings.Repeat("x", 5000), "HUGE", strings.Repeat("x", 3<<20))
	for command := range strings.SplitSeq(commands, "; ") {
		args := strings.Fields(strings.ReplaceAll(command, "MANY", many.String()))
		for i, arg := range args[1:] {
			if arg != "FIELDS" {
				args[i+1] = words.Replace(arg)
			}
		}
		if reply = c.Do(args...); regexp.MustCompile(`^-?[A-Z]{3,} `).MatchString(reply) {
			t.Fatalf("%s: %s: %s", name, command, reply)
		}
	}
	return reply
}

func TestEraseEachKindOfDeadValue(t *testing.T) {
	need.Long(t)
	t.Parallel()
	for name, setup := range map[string]struct {
		nodes    int
		settings []string
	}{"one node": {1, nil}, "redis": {3, nil}, "dynamo": {4, []string{process.Dynamo}}} {
		t.Run(name, func(t *testing.T) {
			nodes := process.Cluster(t, setup.nodes, append(setup.settings, searchable...)...)
			awaitLevel(t, nodes)
			c := process.Dial(t, nodes[0].Client)
			each := func(where string, commands func(death) string) {
				for _, name := range slices.Sorted(maps.Keys(deaths)) {
					send(t, c, name+where, commands(deaths[name]))
				}
			}
			each(" in tables", func(d death) string { return d.write })
			erase(t, nodes[0])
			each(" in logs", func(d death) string { return d.write })
			if found := secretsIn(nodes...); len(found) != 2*len(deaths) {
				t.Fatalf("the search finds %d of %d values: %v", len(found), 2*len(deaths), found)
			}
			each(" in tables", func(d death) string { return d.kill })
			each(" in logs", func(d death) string { return d.kill })
			time.Sleep(100 * time.Millisecond) // the TTLs end
			erase(t, nodes[len(nodes)-1])
			expectNoSecrets(t, nodes...)

			for _, n := range nodes {
				n.Kill()
			}
			for _, n := range nodes {
				n.Launch()
			}
			process.AwaitAll(t, nodes)
			awaitLevel(t, nodes)
			c = process.Dial(t, nodes[0].Client)
			for name, d := range deaths {
				for _, name := range []string{name + " in tables", name + " in logs"} {
					if got := send(t, c, name, d.read); got != d.want {
						t.Errorf("%s: %s returns %.100s, want %s", name, d.read, got, d.want)
					}
				}
			}
		})
	}
}

// Background work removes these values from their records within a second or two, which an erasure must not outrun.
func TestEraseRightAfterTheDeletion(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 3, searchable...)
	awaitLevel(t, nodes)
	c := process.Dial(t, nodes[0].Client)
	for range 2 {
		for _, name := range []string{"pages", "entry of a journal", "overflow record"} {
			send(t, c, name, deaths[name].write+"; "+deaths[name].kill)
			erase(t, nodes[0])
			expectNoSecrets(t, nodes...)
		}
	}
}

// Either command is enough, and the names of flushed keys go too.
func TestEraseFlushedData(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 3, searchable...)
	awaitLevel(t, nodes)
	c := process.Dial(t, nodes[0].Client)
	for _, start := range []func(){
		func() { c.Expect("BGREWRITEAOF", "Background append only file rewriting started") },
		func() { mustRun(t, "backup", "drop-flushed", "--admin.listen="+nodes[0].Admin) },
	} {
		c.Send("SELECT 1", "SET kept 1", "SET gone secret<deleted-in-another-database>", "SELECT 0", "SET secret<key> 1")
		c.ExpectNext("OK", "OK", "OK", "OK", "OK")
		send(t, c, "flushed", "SET K S; SET K2 SLONG; HSET K3 MANY f S")
		c.Send("FLUSHDB", "SELECT 1", "DEL gone")
		c.ExpectNext("OK", "OK", "1")
		for _, n := range nodes {
			awaitStatus(t, n, " keys here) can be undone")
		}
		if found := secretsIn(nodes...); len(found) != 3 {
			t.Fatalf("the search finds %v", found)
		}
		start()
		awaitErased(t, nodes[0])
		expectNoSecrets(t, nodes...)
		c.Expect("GET kept", "1")
	}
}

// The absent node has missed the deletions. Fallbacks keep other values for it, which die before it returns.
func TestEraseWaitsForAnAbsentNode(t *testing.T) {
	need.Long(t)
	t.Parallel()
	const keys = 40
	nodes := process.Cluster(t, 4, append([]string{process.Dynamo}, searchable...)...)
	awaitLevel(t, nodes)
	c, absent := process.Dial(t, nodes[0].Client), nodes[3]
	each := func(command, want string) {
		t.Helper()
		for i := range keys {
			c.Expect(strings.ReplaceAll(command, "#", fmt.Sprint(i)), want)
		}
	}
	each("SET early# secret<early#>", "OK")
	awaitLevel(t, nodes)
	absent.Stop()
	each("SET late# secret<late#>", "OK")
	each("SET kept# 1", "OK")
	each("DEL early# late#", "2")
	if len(secretsIn(absent)) == 0 {
		t.Fatal("the absent node has no value")
	}
	c.Expect("BGREWRITEAOF", "Background append only file rewriting started")
	c.Expect("BGREWRITEAOF", "Background append only file rewriting scheduled")
	awaitPersistence(t, nodes[0], "erasure_step:comparing replicas")

	nodes[0].Kill() // the request outlasts that
	nodes[0].Start()
	if info := awaitPersistence(t, nodes[0], "aof_rewrite_in_progress:1"); !strings.Contains(info, absent.Name) {
		t.Errorf("INFO does not name the absent node:\n%s", info)
	}
	absent.Start()
	awaitErased(t, nodes[0])
	expectNoSecrets(t, nodes...)
	c = process.Dial(t, absent.Client)
	each("EXISTS early# late#", "0")
	each("GET kept#", "1")
}

func TestEraseBesideWriters(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 3, append([]string{"storage.memtable_size=1MiB"}, searchable...)...)
	awaitLevel(t, nodes)
	stop := make(chan struct{})
	var writers sync.WaitGroup
	defer writers.Wait()
	defer close(stop)
	for _, n := range nodes {
		c := process.Dial(t, n.Client)
		writers.Go(func() {
			const script = `for i = 1, 20 do redis.call("SET", KEYS[1] .. i, ARGV[1], "PX", 500 * i) end
				redis.call("SADD", "set", KEYS[1], "first") redis.call("SREM", "set", KEYS[1])`
			for i := 0; ; i++ {
				select {
				case <-stop:
					return
				default:
				}
				if _, err := c.Try("EVAL", script, "1", fmt.Sprint(n.Name, i%500), strings.Repeat("x", 1+i%2000)); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	c := process.Dial(t, nodes[0].Client)
	for _, name := range []string{"deleted", "long", "pages", "member"} {
		send(t, c, name, deaths[name].write)
		c.ExpectPrefix("BGREWRITEAOF", "Background append only file rewriting s") // the next deletion is later than it
		send(t, c, name, deaths[name].kill)
	}
	erase(t, nodes[0])
	expectNoSecrets(t, nodes...)
}
