package command

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvstore/tests/lab"
	"kvstore/tests/need"
)

// realRedis is a connection to a redis-server that runs until the end of the test.
type realRedis struct {
	t    *testing.T
	conn *lab.Conn
}

// startRedis starts redis-server. A test that calls it begins with need.Redis.
func startRedis(t *testing.T) *realRedis {
	conn, stop, err := lab.StartRedis()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(stop)
	return &realRedis{t, conn}
}

func (r *realRedis) do(args ...string) *reply {
	r.t.Helper()
	got, err := r.conn.Do(lab.Patience, args...)
	if err != nil {
		r.t.Fatal(err)
	}
	return newReply(got)
}

// reply is a reply that a test can edit before it compares it.
type reply struct {
	kind byte
	text string // the bytes of a bulk string, otherwise the line
	list []*reply
}

func newReply(from lab.Reply) *reply {
	r := &reply{kind: from.Kind, text: from.Text}
	switch {
	case from.Nil && from.Kind != '_':
		r.text = "-1"
	case from.Kind == '%':
		r.text = strconv.Itoa(len(from.Items) / 2)
	case from.Items != nil:
		r.text = strconv.Itoa(len(from.Items))
	}
	for _, item := range from.Items {
		r.list = append(r.list, newReply(item))
	}
	return r
}

func parseReply(t testing.TB, raw string) *reply {
	in := bufio.NewReader(strings.NewReader(raw))
	r, err := lab.ReadReply(in)
	if err != nil {
		t.Fatalf("reply %q: %v", raw, err)
	}
	if in.Buffered() > 0 {
		t.Fatalf("something follows the reply in %q", raw)
	}
	return newReply(r)
}

func (r *reply) String() string {
	if r.list == nil {
		return string(r.kind) + r.text
	}
	return string(r.kind) + fmt.Sprint(r.list)
}

// equalReplies compares two replies to a command and ignores expected differences.
func equalReplies(command string, a, b *reply) bool {
	switch strings.ToLower(command) {
	case "ttl", "pttl", "expiretime", "pexpiretime":
		// The servers read their clocks at different times.
		x, errX := strconv.ParseInt(a.text, 10, 64)
		y, errY := strconv.ParseInt(b.text, 10, 64)
		if errX == nil && errY == nil && x > 0 && y > 0 {
			return max(x-y, y-x) < 5000
		}
	case "randomkey":
		return a.kind == b.kind
	case "keys":
		a.sort()
		b.sort()
	case "scan":
		if len(a.list) == 2 && len(b.list) == 2 {
			a.list[1].sort()
			b.list[1].sort()
		}
	}
	return a.String() == b.String()
}

func (r *reply) sort() {
	slices.SortFunc(r.list, func(a, b *reply) int { return strings.Compare(a.text, b.text) })
}

// grammar generates random calls of the commands on strings and keys.
type grammar struct{ *rand.Rand }

func (g grammar) pick(words ...string) string { return words[g.IntN(len(words))] }

func (g grammar) key() string { return g.pick("a", "b", "c", "{t}1", "{t}2", "") }

func (g grammar) value() string {
	return g.pick("", "v", "Hello, world", "0", "1", "-1", "41", "007", "+5", " 1", "1.5", "-0", "5.0e3", "1e400", "1e-4950", "1e-5000", "inf", "0x10", ".5",
		"3.0", "9223372036854775807", "-9223372036854775808", "9223372036854775808", "99999999999999999999", "a\x00\r\n\xff", "NX")
}

func (g grammar) integer() string {
	return g.pick("0", "1", "-1", "2", "5", "-5", "100", "-100", "x", "", "1.0", "9223372036854775807", "-9223372036854775808", "9223372036854775808", "-0", "01")
}

// time returns a number of seconds or milliseconds: longer than the test, already over, or invalid.
func (g grammar) time() string {
	if g.IntN(4) > 0 {
		return strconv.Itoa(1_000_000 + g.IntN(1_000_000_000))
	}
	return g.pick("0", "-1", "x", "", "9223372036854775807", "9223372036854775", "9223372036854775808", "-9223372036854775808")
}

// at returns a Unix time in the distant past or future, in either unit.
func (g grammar) at() string {
	if g.IntN(4) > 0 {
		return strconv.Itoa(4_000_000_000_000 + g.IntN(1_000_000_000))
	}
	return g.pick("1", "0", "-1", "x", "9223372036854775807", "1000", "1700000000")
}

func (g grammar) setOption() []string {
	switch g.IntN(9) {
	case 0:
		return []string{g.pick("EX", "px"), g.time()}
	case 1:
		return []string{g.pick("EXAT", "PXAT"), g.at()}
	case 2:
		return []string{"KEEPTTL"}
	case 3:
		return []string{g.pick("PERSIST", "persist")}
	case 4, 5:
		return []string{"GET"}
	case 6:
		return []string{g.pick("what", "EX", "PXAT", "")}
	}
	return []string{g.pick("NX", "xx")}
}

func (g grammar) options(n int, option func() []string) (all []string) {
	for range g.IntN(n + 1) {
		all = append(all, option()...)
	}
	return all
}

func (g grammar) call() []string {
	name := g.pick("get", "SET", "set", "set", "setnx", "setex", "psetex", "getset", "getdel", "getex", "mget", "mset", "msetnx", "strlen",
		"append", "getrange", "substr", "setrange", "incr", "decr", "incrby", "decrby", "incrbyfloat", "del", "unlink", "exists", "touch",
		"type", "ttl", "pttl", "expiretime", "pexpiretime", "expire", "pexpire", "expireat", "pexpireat", "persist", "rename", "renamenx",
		"copy", "keys", "scan", "randomkey", "nosuch")
	call := append([]string{name}, g.arguments(strings.ToLower(name))...)
	switch g.IntN(40) { // sometimes use a wrong number of arguments
	case 0:
		return call[:1+g.IntN(len(call))]
	case 1:
		return append(call, g.pick("", "x", "GET"))
	}
	return call
}

func (g grammar) arguments(name string) []string {
	switch name {
	case "set":
		return append([]string{g.key(), g.value()}, g.options(3, g.setOption)...)
	case "getex":
		return append([]string{g.key()}, g.options(2, g.setOption)...)
	case "setnx", "getset", "append":
		return []string{g.key(), g.value()}
	case "incrbyfloat":
		return []string{g.key(), g.value()}
	case "setex", "psetex":
		return []string{g.key(), g.time(), g.value()}
	case "mget", "del", "unlink", "exists", "touch":
		return append([]string{g.key()}, g.options(3, func() []string { return []string{g.key()} })...)
	case "mset", "msetnx":
		return append([]string{g.key(), g.value()}, g.options(2, func() []string { return []string{g.key(), g.value()} })...)
	case "getrange", "substr":
		return []string{g.key(), g.integer(), g.integer()}
	case "setrange":
		return []string{g.key(), g.pick("0", "1", "5", "-1", "x", "9223372036854775807", "536870912"), g.pick("", "v", "xyz")}
	case "incrby", "decrby":
		return []string{g.key(), g.integer()}
	case "expire", "pexpire":
		return append([]string{g.key(), g.time()}, g.options(2, g.condition)...)
	case "expireat", "pexpireat":
		return append([]string{g.key(), g.at()}, g.options(2, g.condition)...)
	case "rename", "renamenx":
		return []string{g.key(), g.key()}
	case "copy":
		return append([]string{g.key(), g.key()}, g.options(2, func() []string {
			return [][]string{{"REPLACE"}, {"replace"}, {"DB", "0"}, {"DB", "1"}, {"db", g.integer()}, {"DB"}, {"what"}}[g.IntN(7)]
		})...)
	case "keys":
		return []string{g.pattern()}
	case "scan":
		return append([]string{g.pick("0", "0", "0", "x", "-x", "99999999999999999999")}, g.options(3, func() []string {
			return [][]string{{"MATCH", g.pattern()}, {"COUNT", "100"}, {"COUNT", g.pick("x", "0", "-1")}, {"TYPE", g.pick("string", "list", "STRING")},
				{"COUNT"}, {"what", "1"}}[g.IntN(6)]
		})...)
	case "randomkey":
		return nil
	}
	return []string{g.key()}
}

func (g grammar) condition() []string { return []string{g.pick("NX", "xx", "GT", "lt", "what")} }

func (g grammar) pattern() string {
	return g.pick("*", "a", "?", "[ab]", "[^a]*", "{t}*", "*1", "", "[", "[a", "\\a", "[a-c]", "[c-a]", "\\", "**?")
}

// TestAgainstRedis runs the same random calls on a real Redis and on kvstore's operations, and
// compares the replies.
func TestAgainstRedis(t *testing.T) {
	need.Redis(t)
	redis := startRedis(t)
	seed := uint64(time.Now().UnixNano())
	if s := os.Getenv("KVSTORE_TEST_SEED"); s != "" {
		seed, _ = strconv.ParseUint(s, 10, 64)
	}
	t.Logf("KVSTORE_TEST_SEED=%d", seed)
	g := grammar{rand.New(rand.NewPCG(seed, 0))}
	for round := range 300 {
		proto := 2 + round%2
		redis.do("FLUSHALL")
		redis.do("HELLO", strconv.Itoa(proto))
		c := newFakeClient(t)
		c.session.Proto = uint8(proto)
		var history []string
		for range 60 {
			call := g.call()
			history = append(history, fmt.Sprintf("%q", call))
			c.node.now = time.Now().UnixMilli()
			want := redis.do(call...)
			got := parseReply(t, c.do(call...))
			if !equalReplies(call[0], got, want) {
				t.Fatalf("after\n%s\n\n got %s\nwant %s", strings.Join(history, "\n"), got, want)
			}
		}
	}
}

// TestInfoAgainstRedis checks that COMMAND INFO matches Redis, except for tips, which differ
// between versions.
func TestInfoAgainstRedis(t *testing.T) {
	need.Redis(t)
	redis := startRedis(t)
	redis.do("HELLO", "3")
	c := newFakeClient(t)
	c.session.Proto = 3
	for _, name := range comparedCommands(c.env.Table) {
		got := parseReply(t, c.do("COMMAND", "INFO", name)).list[0]
		want := redis.do("COMMAND", "INFO", name).list[0]
		for _, r := range []*reply{got, want} {
			r.list[7], r.list[9] = nil, nil // ignore tips, and subcommands, which are compared separately
			if name == "georadius" || name == "georadiusbymember" {
				r.list[8].list = r.list[8].list[:1] // Redis has a spec for each of STORE and STOREDIST, though only the last counts
			}
			for _, spec := range r.list[8].list {
				if spec.list[0].text == "notes" {
					spec.list = spec.list[2:] // they are in our own words
				}
			}
		}
		if got.String() != want.String() {
			t.Errorf("%s\n got %s\nwant %s", name, got, want)
		}
	}
}

// newerRedis is the version of the arguments that the installed Redis may not have.
const newerRedis = "8.4.0"

// comparedCommands returns the commands whose COMMAND INFO must match Redis: strings, keys,
// collections and those that tools use.
func comparedCommands(t *Table) (names []string) {
	for _, c := range t.all {
		if c.Since >= "7.2" || c.Group == GroupKvstore || c.Name == "migrate" { // which runs in no script here
			continue
		}
		container, _, _ := strings.Cut(c.fullName, "|")
		elements := c.Categories&(CatHash|CatSet|CatSortedSet|CatList) != 0 && c.Flags&Blocking == 0 && c.Name != "zrank" && c.Name != "zrevrank" // these changed in 7.2
		if elements || c.Categories&(CatBitmap|CatGeo|CatHyperLogLog|CatStream) != 0 || strings.HasPrefix(c.Name, "fcall") || container == "function" || c.Group == GroupString || c.Group == GroupGeneric && c.Name != "wait" ||
			slices.Contains([]string{"memory", "module", "latency", "lastsave", "save", "slowlog", "monitor"}, container) || c.fullName == "client|pause" || c.fullName == "client|unpause" {
			names = append(names, c.fullName)
		}
	}
	return names
}

// TestDocsAgainstRedis checks that COMMAND DOCS describes the same arguments as Redis.
func TestDocsAgainstRedis(t *testing.T) {
	need.Redis(t)
	redis := startRedis(t)
	c := newFakeClient(t)
	for proto := range uint8(2) {
		c.session.Proto = 2 + proto
		redis.do("HELLO", strconv.Itoa(int(c.session.Proto)))
		for _, cmd := range slices.Concat(stringCommands(), keyCommands()) {
			if cmd.Since >= "7.2" || cmd.Flags&Asking != 0 || cmd.Name == "migrate" {
				continue
			}
			got := c.docs(parseReply(t, c.do("COMMAND", "DOCS", cmd.Name)))
			want := c.docs(redis.do("COMMAND", "DOCS", cmd.Name))
			// Redis 7.0 has other names for the pairs of MSET and an option of LCS.
			want["arguments"] = strings.NewReplacer("$key_value ", "$data ", "$len $type $integer", "$min-match-len $type $integer").Replace(want["arguments"])
			for _, field := range []string{"since", "group", "arguments"} {
				if got[field] != want[field] {
					t.Errorf("%s, %s\n got %s\nwant %s", cmd.Name, field, got[field], want[field])
				}
			}
		}
	}
}

// docs parses the reply of COMMAND DOCS for one command.
func (*fakeClient) docs(r *reply) map[string]string {
	fields := map[string]string{}
	for i := 0; i < len(r.list[1].list); i += 2 {
		value := r.list[1].list[i+1]
		value.dropDisplayText()
		value.dropNewerArguments()
		fields[r.list[1].list[i].text] = value.String()
	}
	return fields
}

func (r *reply) dropNewerArguments() {
	r.list = slices.DeleteFunc(r.list, func(arg *reply) bool {
		arg.dropNewerArguments()
		return slices.ContainsFunc(arg.list, func(field *reply) bool { return field.text == newerRedis })
	})
}

// dropDisplayText removes a field that Redis has only since 7.2.
func (r *reply) dropDisplayText() {
	for i := 0; i < len(r.list); i++ {
		if r.list[i].text == "display_text" {
			r.list = slices.Delete(r.list, i, i+2)
			i--
			continue
		}
		r.list[i].dropDisplayText()
	}
}
