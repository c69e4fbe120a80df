package moving

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// addExpiringFields adds hashes in each encoding, and one that exceeds a batch and a page of an export.
func addExpiringFields(c conn) {
	grow(c, "HSET", "many", 21_000, 60)
	for _, e := range c.do("HRANDFIELD", "many", 50).Items {
		c.do("HPEXPIREAT", "many", far+rand.Int64N(1000), "FIELDS", 1, string(e.Text))
	}
	for name, value := range map[string]string{"short": "v", "long": strings.Repeat("v", 100), "lasting": "v"} {
		c.do("HSET", name, "a", value, "b", 2)
		c.do("HPEXPIREAT", name, far, "FIELDS", 1, "a")
	}
	c.do("HPERSIST", "lasting", "FIELDS", 1, "a")
}

// writeExpiringFields runs commands whose effect depends on the time, if a server has them.
func writeExpiringFields(c conn) {
	if !c.has("hsetex") {
		return
	}
	c.do("HSETEX", "timed", "PX", 300, "FIELDS", 4, "gone", 1, "kept", 2, "extended", 3, "counted", 4)
	dump := string(c.do("DUMP", "timed").Text)
	c.do("RESTORE", "restored hash", 0, dump)
	c.do("HPERSIST", "restored hash", "FIELDS", 1, "kept")
	c.do("HGETEX", "timed", "PERSIST", "FIELDS", 1, "kept")
	c.do("HPEXPIREAT", "timed", far, "GT", "FIELDS", 2, "extended", "counted")
	c.do("HINCRBYFLOAT", "timed", "counted", 0.5)
}

// With the system's Redis 7.0 only kvstore itself takes part.
func TestExpiringFieldsMove(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	first, second := process.Single(t), process.Single(t)
	source, target := dial(t, first.Client), dial(t, second.Client)
	addExpiringFields(source)
	exports := map[bool]string{false: t.TempDir(), true: t.TempDir()}
	for valkey, dir := range exports {
		kvstore(t, dir, "export", "dump.rdb", "--from", first.Client, fmt.Sprint("--valkey=", valkey)).expect(t, 0, "4 keys")
		kvstore(t, dir, "import", "dump.rdb", "--to", second.Client, "--replace").expect(t, 0, "equal")
		expectEqual(t, target, source)
	}
	eachServer(t, func(t *testing.T, program string) {
		if !startRedis(t, program, "").has("hsetex") {
			return
		}
		valkey := strings.Contains(filepath.Base(program), "valkey")
		back := startRedis(t, program, exports[valkey])
		expectEqual(t, back.conn, source)
		for _, name := range []string{"short", "long", "many"} {
			back.do("RESTORE", name, 0, string(source.do(map[bool]string{false: "DUMP", true: "DUMP-VALKEY"}[valkey], name).Text), "REPLACE")
			target.do("RESTORE", name, 0, string(back.do("DUMP", name).Text), "REPLACE")
		}
		expectEqual(t, target, source)
		kvstore(t, "", "import", back.save(), "--to", second.Client, "--replace").expect(t, 0, "equal")
		expectEqual(t, target, source)
	})
}

// A field whose first deadline has long passed must live until the command that extends it.
func TestReplayOfExpiringFields(t *testing.T) {
	need.Long(t)
	t.Parallel()
	var log strings.Builder
	for _, command := range []string{"HSETEX h PXAT 5 FIELDS 3 gone 1 kept 2 extended 3", "HPERSIST h FIELDS 1 kept",
		fmt.Sprint("HPEXPIREAT h ", far, " FIELDS 1 extended"), "HINCRBY h extended 1", "HSET g a 1", "HPEXPIREAT g 5 FIELDS 1 a"} {
		log.WriteString(process.Encode(strings.Fields(command)...))
	}
	node := process.Single(t)
	kvstore(t, "", "import", writeFile(t, filepath.Join(t.TempDir(), "log.aof"), log.String()), "--to", node.Client).expect(t, 0)
	c := process.Dial(t, node.Client)
	c.Expect("HMGET h kept extended", "[2 4]")
	c.Expect("HPEXPIRETIME h FIELDS 3 gone kept extended", fmt.Sprintf("[-2 -1 %d]", far))
	c.Expect("DBSIZE", "1")
}

var fieldForms = strings.Split(`HSET key field 1
HDEL key field field
HINCRBY key field 2
HEXPIREAT key seconds NX|XX|GT|LT| FIELDS 2 field field
HPEXPIREAT key millis NX|XX|GT|LT| FIELDS 1 field
HPERSIST|HEXPIRETIME|HPEXPIRETIME|HGETDEL key FIELDS 2 field field
HSETEX key FNX|FXX|| EXAT seconds FIELDS 2 field 5 field 6
HSETEX key FNX|FXX|| KEEPTTL| FIELDS 1 field 7
HGETEX key PXAT millis FIELDS 2 field field
HGETEX key PERSIST| FIELDS 1 field
HLEN|TTL|EXISTS key
COPY key key REPLACE`, "\n")

func drawFieldCommand(r *rand.Rand) (args []string) {
	for word := range strings.FieldsSeq(fieldForms[r.IntN(len(fieldForms))]) {
		choices, at := strings.Split(word, "|"), (far+r.Int64N(3000))*min(r.Int64N(8), 1)
		word = choices[r.IntN(len(choices))]
		if drawn, ok := map[string]any{"key": r.IntN(3), "field": r.IntN(6), "seconds": at / 1000, "millis": at}[word]; ok {
			word = fmt.Sprint(drawn)
		}
		if word != "" {
			args = append(args, word)
		}
	}
	if at := 2 + r.IntN(60); at < len(args) && r.IntN(2) == 0 {
		args = append(args[:at], args[at+1:]...)
	} else if at < len(args) {
		args[at] = []string{"FIELDS", "-1", "x", "NX", "PERSIST"}[r.IntN(5)]
	}
	return args
}

// Three nodes are compared with one, and with each Redis that has the commands. Valkey takes other options.
func TestRandomCommandsOnExpiringFields(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	nodes := process.Cluster(t, 3, process.Dynamo)
	compare := func(t *testing.T, address string) {
		want, r := process.Dial(t, address), rand.New(rand.NewPCG(1, 0))
		for i, mode := range []string{"sloppy", "strict"} {
			got := process.Dial(t, nodes[i].Client)
			got.Expect("QUORUM SET "+mode, "OK")
			got.Do("FLUSHALL")
			want.Do("FLUSHALL")
			for range sized(600, 5000) {
				args := drawFieldCommand(r)
				a, b := got.Do(args...), want.Do(args...)
				if bothFail := strings.HasPrefix(a, "-ERR") && strings.HasPrefix(b, "-ERR"); a != b && !bothFail { // the texts are those of 7.4
					t.Fatalf("%s: %q: got %s, want %s", mode, args, a, b)
				}
			}
		}
	}
	compare(t, process.Single(t, process.Dynamo).Client)
	eachServer(t, func(t *testing.T, program string) {
		if server := startRedis(t, program, ""); server.has("hsetex") && !strings.Contains(filepath.Base(program), "valkey") {
			compare(t, server.address)
		}
	})
}

func TestExpiredFieldsReachListeners(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 2)
	cache, events, writer := process.Dial(t, nodes[0].Client), process.Dial(t, nodes[0].Client), process.Dial(t, nodes[1].Client)
	writer.Expect("HSET h kept 1 a 2", "2")
	writer.Expect("HPEXPIRE h 500 FIELDS 1 a", "[1]")
	ends := time.Now().Add(500 * time.Millisecond)
	cache.Do("HELLO", "3")
	cache.Expect("CLIENT TRACKING ON", "OK")
	if cache.Do("HGET", "h", "a") == "2" { // else this machine was too slow, and the cache has the final state
		cache.ExpectNext("[invalidate [h]]")
	}
	time.Sleep(time.Until(ends))
	events.Expect("CONFIG SET notify-keyspace-events Kh", "OK")
	events.Do("SUBSCRIBE", "__keyspace@0__:h")
	writer.Expect("HEXPIRE h 100 FIELDS 2 a kept", "[-2 1]")
	events.ExpectNext("[message __keyspace@0__:h hexpired]")
	events.ExpectNext("[message __keyspace@0__:h hexpire]")
}
