package moving

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"flag"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"kvstore/resp/client"
	"kvstore/tests/lab"
	"kvstore/tests/process"
)

var (
	servers = flag.String("servers", "redis-server", "the programs of Redis and Valkey, separated by commas")
	large   = flag.Bool("large", false, "use large collections and files")
)

func TestMain(m *testing.M) { process.Main(m) }

// eachServer runs a test with each program.
func eachServer(t *testing.T, test func(t *testing.T, program string)) {
	for program := range strings.SplitSeq(*servers, ",") {
		version, err := exec.Command(program, "--version").Output()
		if err != nil {
			t.Fatalf("%s: %v; run tests/install", program, err)
		}
		words := strings.Fields(string(version))
		t.Run(words[0]+words[2][2:], func(t *testing.T) { test(t, program) })
	}
}

func firstServer() string { return strings.Split(*servers, ",")[0] }

// sized returns a number, or another one with -large.
func sized(usual, withLarge int) int {
	if *large {
		return withLarge
	}
	return usual
}

// child is a process whose output a test can read at any time.
type child struct {
	lab.Server

	mu  sync.Mutex
	out bytes.Buffer
}

func start(t testing.TB, dir string, args ...string) *child {
	t.Helper()
	c := &child{}
	c.Server = lab.Server{Name: args[0], Dir: dir, Command: args, Env: os.Environ(), Output: c}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if c.Kill(); t.Failed() {
			t.Logf("%q wrote:\n%.6000s", args, c.output())
		}
	})
	return c
}

func (c *child) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.out.Write(b)
}

func (c *child) output() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.out.String()
}

func (c *child) hasEnded() bool { return !c.Running() }

// await waits until the output has a text for the nth time.
func (c *child) await(t testing.TB, text string, n int) {
	t.Helper()
	has := func() bool { return strings.Count(c.output(), text) >= n }
	for *large && !c.hasEnded() && !has() { // as in expect, large data has no limit of time
		time.Sleep(100 * time.Millisecond)
	}
	process.Await(t, func() bool { return c.hasEnded() || has() }, func() string { return "no " + text })
	if !has() {
		t.Fatalf("ended without %q", text)
	}
}

// expect waits for the end of the process, and checks its exit code and its output.
func (c *child) expect(t testing.TB, code int, texts ...string) {
	t.Helper()
	if *large {
		<-c.Done()
	}
	process.Await(t, c.hasEnded, func() string { return "the process does not end" })
	if got := c.ExitCode(); got != code {
		t.Fatalf("exit code %d, want %d", got, code)
	}
	for _, text := range texts {
		if !strings.Contains(c.output(), text) {
			t.Errorf("the output lacks %q", text)
		}
	}
}

func kvstore(t testing.TB, dir string, args ...string) *child {
	t.Helper()
	return start(t, dir, append([]string{process.Binary()}, args...)...)
}

// peakMemory returns the highest resident memory so far, or 0 after the end. The figure of rusage
// would include the memory of the test, which a child shares until it starts its program.
func (c *child) peakMemory() int64 {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", c.Pid()))
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	var kib int64
	_, _ = fmt.Sscan(rest, &kib)
	return kib << 10
}

// conn is a connection whose errors fail the test.
type conn struct {
	*client.Conn
	t testing.TB
}

func dial(t testing.TB, address string) conn {
	t.Helper()
	a, err := client.Parse(address, nil)
	if err != nil {
		t.Fatal(err)
	}
	var c *client.Conn
	process.Await(t, func() bool {
		if c, err = client.Dial(t.Context(), a); err == nil {
			if _, err = c.Do("PING"); err != nil {
				c.Close()
			}
		}
		return err == nil
	}, func() string { return fmt.Sprint(a, ": ", err) })
	return conn{c, t}
}

func (c conn) do(args ...any) client.Reply {
	c.t.Helper()
	words := make([]string, len(args))
	for i, a := range args {
		words[i] = fmt.Sprint(a)
	}
	r, err := c.Do(words...)
	if err != nil {
		c.t.Fatalf("%.60q: %v", words[:min(3, len(words))], err)
	}
	return r
}

func (c conn) has(command string) bool { return c.do("COMMAND", "INFO", command).Item(0).Kind == '*' }

func (c conn) awaitInfo(section, field, want string) {
	c.t.Helper()
	process.Await(c.t, func() bool { return c.do("INFO", section).Fields()[field] == want }, func() string { return field + " is not " + want })
}

// redis is a real server.
type redis struct {
	*child
	conn
	dir, address, port string
}

func freeAddress(t testing.TB) (address, port string) {
	address = process.FreeAddress(t)
	_, port, _ = net.SplitHostPort(address)
	return address, port
}

// startRedis starts a server in a directory, or in a new one.
func startRedis(t testing.TB, program, dir string, flags ...string) *redis {
	t.Helper()
	r := &redis{dir: cmp.Or(dir, t.TempDir())}
	r.address, r.port = freeAddress(t)
	r.child = start(t, r.dir, lab.RedisCommand(program, r.address, append([]string{"--repl-diskless-sync-delay", "0"}, flags...)...)...)
	r.conn = dial(t, r.address)
	return r
}

func (r *redis) save() string {
	r.do("SAVE")
	return filepath.Join(r.dir, "dump.rdb")
}

const far = 4_000_000_000_000 // a deadline

// filled is the number of keys that fill writes.
const filled = 141

// lookalikes are texts that a server may take for numbers, and then spell in another way.
var lookalikes = []string{"09603", "9603", "00", "-0", "-01", "+1", " 1", "1 ", "1.0", "1e3", "0x10", "02147483648"}

// fill writes values in each encoding to three databases.
func fill(c conn) {
	numbers := strings.Fields("0 12 13 127 -1 4095 -4097 70000 -9000000 5000000000")
	texts := []string{"", "a", "\x00\xff\r\n", strings.Repeat("ab", 200), strings.Repeat("c", 16378), "größe"}
	var many, scored []string
	for _, text := range lookalikes {
		scored = append(scored, "1", text)
	}
	for i := range 1200 {
		many = append(many, fmt.Sprint(i, ".5"))
	}
	n := 0
	for _, db := range []int{15, 3, 0} {
		c.do("SELECT", db)
		c.do("SET", fmt.Sprint("0", db), "a name that looks like a number")
		for command, values := range map[string][][]string{
			"SET":   slices.Collect(slices.Chunk(slices.Concat(numbers, texts, lookalikes), 1)),
			"RPUSH": {numbers, texts, many, lookalikes},
			"SADD":  {numbers[:2], numbers, texts[:2], many, lookalikes},
			"HSET":  {numbers, texts, many, lookalikes},
			"ZADD":  {numbers, {"-inf", "a", "0.1", "b", "inf", "c", "-0", "d", "1.7976931348623157e308", "e"}, many, scored},
			"XADD":  {append([]string{"1-1"}, lookalikes...)},
		} {
			for _, value := range values {
				n++
				name := fmt.Sprint(command, " \xfe", n)
				if _, err := c.Do(append([]string{command, name}, value...)...); err != nil {
					c.t.Fatal(err)
				}
				if n%3 == 0 {
					c.do("PEXPIREAT", name, far+n)
				}
			}
		}
	}
}

// grow adds n elements of some bytes to a key.
func grow(c conn, command, key string, n, size int) {
	const script = `local pad = string.rep("x", ARGV[3])
		for i = 1, ARGV[2] do
			if ARGV[1] == "XADD" then redis.call("XADD", KEYS[1], i, "f", i .. pad)
			elseif ARGV[1] == "ZADD" or ARGV[1] == "HSET" then redis.call(ARGV[1], KEYS[1], i, i .. pad) else redis.call(ARGV[1], KEYS[1], i .. pad) end
		end`
	c.do("EVAL", script, 1, key, command, n, size)
}

// content returns a hash of each key of some servers, read by the commands of its type. Deadlines count
// in steps of some milliseconds.
func content(step int64, all ...conn) map[string]string {
	found := map[string]string{}
	for _, c := range all {
		exact := c.has("pexpiretime")
		for db := range 16 {
			if _, err := c.Do("SELECT", fmt.Sprint(db)); err != nil { // in Redis Cluster
				break
			}
			for _, key := range c.do("KEYS", "*").Items {
				name := string(key.Text)
				kind := string(c.do("TYPE", name).Text)
				deadline := fmt.Sprint(c.do("PTTL", name).Int > 0)
				if exact && step > 0 {
					deadline = fmt.Sprint(c.do("PEXPIRETIME", name).Int / step)
				}
				if list := elements(c, kind, name); kind != "hash" || len(list) > 0 { // a paused Redis lists a hash whose fields have all expired
					found[fmt.Sprint(db, " ", name)] = fmt.Sprintf("%s %s %.6x", kind, deadline, sha256.Sum256([]byte(strings.Join(list, "|"))))
				}
			}
		}
		c.do("SELECT", 0)
	}
	return found
}

func elements(c conn, kind, name string) (list []string) {
	read := map[string][]any{"string": {"MGET", name}, "list": {"LRANGE", name, 0, -1}, "set": {"SMEMBERS", name}, "hash": {"HGETALL", name},
		"zset": {"ZRANGE", name, 0, -1, "WITHSCORES"}, "ReJSON-RL": {"JSON.MGET", name, "."}}[kind]
	if kind == "stream" {
		return streamContent(c, name)
	}
	if read == nil {
		return nil
	}
	for i, item := range c.do(read...).Items {
		text := string(item.Text)
		if score, _ := strconv.ParseFloat(text, 64); kind == "zset" && i%2 == 1 {
			text = fmt.Sprint(score + 0)
		}
		if kind == "hash" && i%2 == 1 {
			list[len(list)-1] += "=" + text
		} else {
			list = append(list, text)
		}
	}
	if kind == "hash" && len(list) > 0 && c.has("hpexpiretime") {
		ask := []any{"HPEXPIRETIME", name, "FIELDS", len(list)}
		for _, pair := range list {
			ask = append(ask, strings.SplitN(pair, "=", 2)[0])
		}
		for i, deadline := range c.do(ask...).Items {
			if deadline.Int > 0 {
				list[i] += fmt.Sprint(" until ", deadline.Int)
			}
		}
	}
	if kind == "set" || kind == "hash" {
		slices.Sort(list)
	}
	return list
}

// expectEqual compares the keys of a server with those of others together.
func expectEqual(t testing.TB, got conn, want ...conn) {
	t.Helper()
	step := int64(1)
	if !got.has("pexpiretime") || !want[0].has("pexpiretime") {
		step = 0
	}
	a, b := content(step, got), content(step, want...)
	if len(b) == 0 {
		t.Error("there are no keys to compare")
	}
	wrong := 0
	for _, name := range slices.Concat(slices.Collect(maps.Keys(a)), slices.Collect(maps.Keys(b))) {
		if a[name] != b[name] {
			if wrong++; wrong <= 5 {
				t.Errorf("%q is %q, want %q", name, a[name], b[name])
			}
		}
	}
}

func readFile(t testing.TB, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func writeFile(t testing.TB, path, text string) string {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

const library = "#!lua name=greetings\nredis.register_function('hello', function() return 'hello' end)"
