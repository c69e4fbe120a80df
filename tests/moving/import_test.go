package moving

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvstore/server/rdb"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

func TestImportAndExport(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	eachServer(t, func(t *testing.T, program string) {
		source, node := startRedis(t, program, ""), process.Single(t)
		target := dial(t, node.Client)
		fill(source.conn)
		for _, command := range []string{"RPUSH", "SADD", "HSET", "ZADD", "XADD"} {
			grow(source.conn, command, command, 21_000, 60) // more than a batch, and than a page of the export
		}
		source.do("PEXPIREAT", "HSET", far)
		source.do("PEXPIREAT", "XADD", far)
		writeStreams(source.conn)
		if source.has("function") {
			source.do("FUNCTION", "LOAD", library)
		}
		file := source.save()
		kvstore(t, "", "import", file, "--check").expect(t, 0, fmt.Sprint(filled+7, " keys"))
		kvstore(t, "", "import", file, "--to", source.address).expect(t, 1, "not kvstore")
		kvstore(t, "", "import", file, "--to", node.Client).expect(t, 0, fmt.Sprint("equal: ", filled+7, " keys"), "100%")
		expectEqual(t, target, source.conn)
		target.do("RPUSH", "RPUSH", "more")
		kvstore(t, "", "import", file, "--to", node.Client).expect(t, 1, "--replace")
		kvstore(t, "", "import", file, "--to", node.Client, "--replace").expect(t, 0)

		if !source.has("function") { // the streams of a file have the format of Redis 7
			deleteStreams(source.conn)
			deleteStreams(target)
		}
		for _, export := range [][]string{{process.Binary(), "export", "dump.rdb", "--from", node.Client}, {"redis-cli", "-u", "redis://" + node.Client, "--rdb", "dump.rdb"}} {
			dir := t.TempDir()
			start(t, dir, export...).expect(t, 0)
			back := startRedis(t, program, dir)
			expectEqual(t, back.conn, source.conn)
			expectLibrary(t, back.conn, source)
		}
	})
}

// deleteStreams deletes them in all databases, and selects the first.
func deleteStreams(c conn) {
	for db := 15; db >= 0; db-- {
		c.do("SELECT", db)
		for _, key := range c.do("KEYS", "*").Items {
			if string(c.do("TYPE", string(key.Text)).Text) == "stream" {
				c.do("DEL", string(key.Text))
			}
		}
	}
}

func expectLibrary(t *testing.T, c conn, source *redis) {
	t.Helper()
	if source.has("function") && string(c.do("FCALL", "hello", 0).Text) != "hello" {
		t.Error("the library is missing")
	}
}

// addRefused adds what kvstore cannot take, and returns what the list must say.
func addRefused(source *redis) (want []string) {
	source.do("SELECT", 17)
	source.do("SET", "high", 1)
	source.do("SELECT", 0)
	want = []string{`databases above 15 (1): "high" in database 17`}
	if source.has("arset") {
		source.do("ARSET", "array", 0, "a text that is not short", 7, 1.5, "ab")
		source.do("ARINSERT", "array", "q")
		want = append(want, `arrays (1): "array"`)
	}
	return want
}

func removeRefused(source *redis) {
	source.do("DEL", "array")
	source.do("SELECT", 17)
	source.do("FLUSHDB")
	source.do("SELECT", 0)
}

func TestImportRefusals(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	eachServer(t, func(t *testing.T, program string) {
		source, node := startRedis(t, program, "", "--databases", "20"), process.Single(t, "server.max_value=100KiB")
		target, longKey := dial(t, node.Client), strings.Repeat("k", 70_000)
		source.do("MSET", "plain", "v", longKey, "v", "wide", strings.Repeat("v", 110_000))
		source.do("HSET", "small", "a", 1)
		source.do("XADD", "events", 1, "a", "b")
		source.do("XGROUP", "CREATE", "events", "g", 0)
		source.do("XREADGROUP", "GROUP", "g", "c", "STREAMS", "events", ">")
		if source.has("xnack") { // the file has more about a stream, which kvstore reads past
			source.do("XADD", "events", "IDMP", "producer", "once", "*", "e", "f")
			source.do("XGROUP", "CREATE", "released", "g", 0, "MKSTREAM")
			source.do("XADD", "released", 1, "a", "b")
			source.do("XREADGROUP", "GROUP", "g", "c", "STREAMS", "released", ">")
			source.do("XNACK", "released", "g", "FAIL", "IDS", 1, "1-0")
		}
		want, file := addRefused(source), source.save()
		kvstore(t, "", "import", file, "--to", node.Client).expect(t, 1, append(want, "--skip", "longer than 64 KiB (1)", `server.max_value (1): "wide"`)...)

		whole := readFile(t, file)
		for n := range whole {
			if err := readAll(whole[:n]); !errors.As(err, new(*rdb.FileError)) {
				t.Errorf("the first %d of %d bytes: %v", n, len(whole), err)
			}
		}
		changed := func(at int, text string) string { return string(whole[:at]) + text + string(whole[at+len(text):]) }
		for text, want := range map[string]string{
			string(whole[:len(whole)-20]):                     "the file is cut",
			changed(bytes.Index(whole, []byte("plain")), "P"): fmt.Sprintf("at offset %d: wrong checksum", len(whole)-8),
			"name,value\n": "at offset 0: neither",
			"":             "at offset 0: neither",
			"REDIS0009\x00\x81\x00\x00\x7f\xff\xff\xff\xff\xff": "at offset 19: the file is cut",
			"REDIS0009\x63":                    "at offset 9: unknown type or opcode 99",
			"*1\r\n$4\r\nPING\r\nnonsense\r\n": "at offset 14",
		} {
			kvstore(t, "", "import", writeFile(t, filepath.Join(t.TempDir(), "bad"), text), "--to", node.Client, "--skip").expect(t, 1, want, "at offset")
		}
		if n := target.do("DBSIZE").Int; n != 0 {
			t.Fatalf("%d keys were written", n)
		}
		kvstore(t, "", "import", file, "--to", node.Client, "--skip", "--accept=values").expect(t, 0, want...)
		removeRefused(source)
		source.do("DEL", longKey, "wide")
		expectEqual(t, target, source.conn)
	})
}

func readAll(file []byte) error {
	f, err := rdb.Open(bytes.NewReader(file), int64(len(file)))
	for err == nil {
		_, err = f.Next()
	}
	if err == io.EOF {
		return nil
	}
	return err
}

// write runs commands that a log holds in other forms, or whose effect depends on the time.
func write(source *redis) {
	source.do("SET", "session", "v", "PX", 300)
	source.do("HSET", "cart", "a", 1, "b", 2)
	source.do("PEXPIRE", "cart", 300)
	source.do("PERSIST", "cart")
	source.do("PEXPIREAT", "session", far)
	source.do("HINCRBYFLOAT", "cart", "a", 0.1)
	source.do("SET", "gone", "v", "PX", 1)
	source.do("EVAL", "redis.call('incr', 'n') redis.call('select', 3) redis.call('rpush', 'q', 1, 2, 3)", 0)
	source.do("SADD", "pool", 1, 2, 3)
	source.do("SPOP", "pool")
	source.do("RENAME", "pool", "rest")
	source.do("COPY", "rest", "rest", "DB", 3)
	source.do("SET", "once", 1, "NX")
	source.do("RESTORE", "restored", far, string(source.do("DUMP", "cart").Text), "ABSTTL")
	source.do("PUBLISH", "news", "text")
	source.do("PFADD", "visitors", "a", "b")
	source.do("SETBIT", "bits", 100, 1)
	source.do("GEOADD", "places", 13.4, 52.5, "here")
	if source.has("function") {
		source.do("FUNCTION", "LOAD", library)
	}
	if source.has("hgetdel") {
		source.do("HGETDEL", "cart", "FIELDS", 1, "b")
	}
	writeExpiringFields(source.conn)
	writeStreams(source.conn)
	if source.has("msetex") {
		source.do("MSETEX", 2, "m1", 1, "m2", 2, "PXAT", far)
	}
	time.Sleep(350 * time.Millisecond) // until the first deadlines have passed
}

func TestImportAppendOnlyFiles(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	eachServer(t, func(t *testing.T, program string) {
		for _, preamble := range []string{"yes", "no"} {
			source := startRedis(t, program, "", "--appendonly", "yes", "--aof-use-rdb-preamble", preamble, "--databases", "20")
			node := process.Single(t)
			target := dial(t, node.Client)
			fill(source.conn)
			source.do("BGREWRITEAOF")
			source.awaitInfo("persistence", "aof_rewrite_in_progress", "0")
			write(source)
			want := addRefused(source)
			path := filepath.Join(source.dir, "appendonly.aof")
			last := path
			if logs, _ := filepath.Glob(filepath.Join(source.dir, "appendonlydir", "*incr.aof")); len(logs) > 0 {
				path, last = filepath.Dir(logs[0]), logs[len(logs)-1]
			}
			source.do("CONFIG", "SET", "appendonly", "no")
			writeFile(t, last, string(readFile(t, last))+process.Encode("MULTI")+process.Encode("SET", "half", "1")+"*1\r\n$4\r\nEX")
			kvstore(t, "", "import", path, "--to", node.Client).expect(t, 1, want[0])
			kvstore(t, "", "import", path, "--to", node.Client, "--skip").expect(t, 0, "dropped an unfinished")
			removeRefused(source)
			expectEqual(t, target, source.conn)
			expectLibrary(t, target, source)
			kvstore(t, "", "import", path, "--to", node.Client, "--skip", "--replace").expect(t, 0)
			expectEqual(t, target, source.conn)
		}
	})
}

// A value that the node has no memory for is listed before the first write.
func TestImportKnowsTheMemoryBudget(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	source, node := startRedis(t, firstServer(), ""), process.Single(t, "server.memory_budget=256MiB")
	source.do("SETRANGE", "long", 32<<20, "x")
	source.do("SET", "short", "x")
	file := source.save()
	kvstore(t, "", "import", file, "--to", node.Client).expect(t, 1, "server.memory_budget", `(1): "long"`)
	kvstore(t, "", "import", file, "--to", node.Client, "--skip").expect(t, 0, "equal: 1 key")
}

func TestCacheAsTargetIsNamed(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	source, node := startRedis(t, firstServer(), ""), process.Single(t, "cache.max_size=1GiB", "cache.policy=allkeys-lru")
	const warning = "warning: kvstore is a cache of 1.00G"
	kvstore(t, "", "import", source.save(), "--to", node.Client).expect(t, 0, warning)
	kvstore(t, "", "move", "--from", source.address, "--to", node.Client, "--check").expect(t, 1, warning, "--accept 'eviction'")
}

// Without a target, a check goes by the commands of the program.
func TestCheckWithoutATarget(t *testing.T) {
	need.Long(t)
	t.Parallel()
	log := filepath.Join(t.TempDir(), "appendonly.aof")
	writeFile(t, log, process.Encode("XADD", "events", "1-0", "f", "v"))
	kvstore(t, "", "import", log, "--check").expect(t, 0, "1 command to replay")
	writeFile(t, log, process.Encode("CF.ADD", "filter", "1"))
	kvstore(t, "", "import", log, "--check").expect(t, 1, `"CF.ADD", which kvstore lacks`)
}

func TestImportWhileItsNodeDies(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	source, nodes := startRedis(t, firstServer(), ""), process.Cluster(t, 3)
	fill(source.conn)
	grow(source.conn, "RPUSH", "list", sized(60_000, 1_100_000), 128) // above 128 MiB with -large
	file, target := source.save(), dial(t, nodes[1].Client)
	importing := kvstore(t, "", "import", file, "--to", nodes[0].Client)
	process.Await(t, func() bool { r, _ := target.Do("LLEN", "list"); return r.Int > 0 }, importing.output)
	nodes[0].Kill()
	importing.expect(t, 0, "equal")
	target.do("QUORUM", "SET", "TIMEOUT", 20_000)
	expectEqual(t, target, source.conn)
}

func TestMigrateFromACluster(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	source, nodes := startRedisCluster(t, firstServer(), 1)[0], process.Cluster(t, 3)
	n := sized(1000, 1_000_000) // package server checks the time that a large payload gets
	grow(source.conn, "RPUSH", "list", n, 0)
	grow(source.conn, "SADD", "set", n, 0)
	target := dial(t, nodes[0].Client)
	target.do("QUORUM", "SET", "TIMEOUT", 20_000)
	for _, key := range []string{"list", "set"} {
		source.do("MIGRATE", "127.0.0.1", strings.Split(nodes[0].Client, ":")[1], key, 0, 100_000, "COPY")
	}
	expectEqual(t, target, source.conn)
}

func TestExportStreams(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	node, dir := process.Single(t, "storage.cache_size=8MiB"), t.TempDir()
	target, n := dial(t, node.Client), sized(5, 2048) // MiB
	value := strings.Repeat("0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ+/", 1<<14)
	for i := range n {
		target.do("SET", i, value)
	}
	export, before := kvstore(t, dir, "export", "dump.rdb", "--server.listen", node.Client), node.Memory()
	var grown, exporting, importing int64
	for ; !export.hasEnded(); time.Sleep(10 * time.Millisecond) {
		grown, exporting = max(grown, node.Memory()-before), max(exporting, export.peakMemory())
	}
	export.expect(t, 0, fmt.Sprint(n, " keys"))
	load := kvstore(t, dir, "import", "dump.rdb", "--to", node.Client, "--replace")
	for ; !load.hasEnded(); time.Sleep(10 * time.Millisecond) {
		importing = max(importing, load.peakMemory())
	}
	load.expect(t, 0, "equal")
	t.Logf("the node has grown by %d MiB; export has used %d MiB, and import %d MiB", grown>>20, exporting>>20, importing>>20)
	if max(grown, exporting, importing) > 512<<20 {
		t.Error("that is more than 512 MiB")
	}
	if entries, _ := os.ReadDir(dir); len(entries) != 1 {
		t.Errorf("the directory has %v", entries)
	}
	for _, capability := range []string{"psync2", "eof"} { // only a client that needs the length gets it
		c := process.Dial(t, node.Client)
		c.Expect("REPLCONF capa "+capability, "OK")
		c.Expect("REPLCONF rdb-only 1", "OK")
		c.Send("SYNC")
		if head, _ := bufio.NewReader(c).ReadString('\n'); strings.HasPrefix(head, "$EOF:") != (capability == "eof") {
			t.Errorf("with %s the file begins with %q", capability, head)
		}
		c.Close()
	}
	if *large {
		eachServer(t, func(t *testing.T, program string) {
			if got := startRedis(t, program, dir).do("DBSIZE").Int; got != int64(n) {
				t.Errorf("%d keys", got)
			}
		})
	}
}

// A chunked string can be longer than any value that the node could hold in memory.
func TestExportOfALongBitmap(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	node, dir := process.Single(t, "server.memory_budget=128MiB"), t.TempDir()
	const last = 80 << 23
	target := dial(t, node.Client)
	for _, bit := range []int{3, last / 2, last} {
		target.do("SETBIT", "bits", bit, 1)
	}
	target.do("PEXPIREAT", "bits", far)
	target.do("SET", "empty", "")
	kvstore(t, dir, "export", "dump.rdb", "--from", node.Client).expect(t, 0, "2 keys, 1 with a TTL")
	back := startRedis(t, firstServer(), dir)
	if n, at := back.do("BITCOUNT", "bits").Int, back.do("BITPOS", "bits", 1, last/16+1).Int; n != 3 || at != last {
		t.Errorf("%d bits are set, the last one at %d", n, at)
	}
}
