package compat

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"kvstore/tests/commands"
	"kvstore/tests/lab"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

// TestCollectionsMatchRedis compares the replies to random commands on collections with those of a
// real redis-server. Stories differ in type, size and protocol.
func TestCollectionsMatchRedis(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	for _, size := range []int{1, 4} {
		t.Run(fmt.Sprintf("%d nodes", size), func(t *testing.T) {
			redis, stop, err := lab.StartRedis()
			if err != nil {
				t.Fatal(err)
			}
			defer stop()
			s := comparison{redis: redis}
			for _, n := range process.Cluster(t, size, "server.loops=4") {
				s.nodes = append(s.nodes, connect(t, n.Client))
			}
			for i, wrong := 0, 0; i < *stories && wrong < 10; i++ {
				at := *seed + uint64(i)
				kind, size := []string{"hash", "set", "zset", "zset", "lex", "list", "list"}[at%7], []int{8, 40, 400}[at%3]
				if !s.runDrawnStory(t, at, func(g *commands.Generator) []string { return collectionCommand(g, kind, size) }) {
					t.Errorf("go test ./tests/compat -run '^%s$' -stories=1 -seed=%d", t.Name(), at)
					wrong++
				}
			}
			t.Logf("%d replies compared", s.compared)
		})
	}
}

// connect returns a connection that lasts until the end of the test.
func connect(t *testing.T, address string) *lab.Conn {
	t.Helper()
	conn, err := lab.Dial(address, lab.Patience)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	return conn
}

// exchange sends a pipeline and returns its replies.
func exchange(t *testing.T, conn *lab.Conn, pipeline ...[]string) []lab.Reply {
	t.Helper()
	replies, err := conn.Pipeline(lab.Patience, pipeline...)
	if err != nil {
		t.Fatalf("%.40q: %v", pipeline[len(replies)], err)
	}
	return replies
}

// runDrawnStory runs a story of the commands that draw returns, and reports whether all replies were equal.
func (s *comparison) runDrawnStory(t *testing.T, seed uint64, draw func(*commands.Generator) []string) bool {
	random := rand.New(rand.NewPCG(seed, 0))
	g := commands.Generator{Random: random, Keys: []string{fmt.Sprintf("{%d}a", seed), fmt.Sprintf("{%d}b", seed), fmt.Sprint("c", seed)}}
	var story []line
	for range 8 {
		pipeline := [][]string{{"HELLO", fmt.Sprint(2 + random.IntN(2))}}
		for range 1 + random.IntN(longest) {
			pipeline = append(pipeline, draw(&g))
		}
		node, atomic := random.IntN(len(s.nodes)), random.IntN(4) == 0
		want, got := repliesTo(t, s.redis, pipeline, atomic), repliesTo(t, s.nodes[node], pipeline, atomic)
		for i, args := range pipeline[1:] {
			s.compared++
			story = append(story, line{node + 1, args[:min(len(args), 12)], got[i]})
			if !commands.Equal(args, canonical(args, got[i]), canonical(args, want[i])) {
				t.Errorf("redis-server replied %.200s to the last of these (in MULTI: %v)\n%s", want[i], atomic, formatStory(story, g.Keys))
				return false
			}
		}
	}
	return true
}

// repliesTo returns the replies to all commands but the first. If atomic is set, they run in a
// transaction.
func repliesTo(t *testing.T, conn *lab.Conn, pipeline [][]string, atomic bool) []lab.Reply {
	if !atomic {
		return exchange(t, conn, pipeline...)[1:]
	}
	replies := exchange(t, conn, slices.Concat(pipeline[:1], [][]string{{"MULTI"}}, pipeline[1:], [][]string{{"EXEC"}})...)
	if exec := replies[len(replies)-1]; !exec.Error {
		return exec.Items
	} else if !exec.Is("EXECABORT") {
		t.Errorf("EXEC: %v", exec)
	}
	return replies[2:]
}

// collectionCommand draws a command, mostly a valid one for the given kind.
func collectionCommand(g *commands.Generator, kind string, size int) []string {
	if kind != "lex" && g.Random.IntN(8) == 0 {
		kind = g.Any([]string{"any", "any", "any", "hash", "set", "zset", "list"})
	}
	args := g.Collection(g.Any(commands.Collections()[kind]), size)
	// Other arguments would make these random, or are treated differently by Redis 7.0 and 7.2.
	exact := strings.Contains(args[0], "RAND") || strings.HasSuffix(args[0], "SCAN") || strings.HasSuffix(args[0], "RANK") ||
		args[0] == "SPOP" || kind == "any" || kind == "lex"
	if !exact && g.Random.IntN(12) == 0 {
		return g.Spoil(args)
	}
	return args
}

// canonical sorts a reply whose order is undefined. It also drops the sign of a zero score, which
// Redis keeps only in large sorted sets.
func canonical(args []string, r lab.Reply) lab.Reply {
	if args[0] == "XINFO" || args[0] == "XPENDING" {
		return canonicalOfStream(r)
	}
	if r.Text == "-0" {
		r.Text = "0"
	}
	for i := range r.Items {
		r.Items[i] = canonical([]string{""}, r.Items[i])
	}
	if len(r.Items) == 0 {
		return r
	}
	switch args[0] {
	case "HKEYS", "HVALS", "SMEMBERS", "SINTER", "SUNION", "SDIFF", "SPOP", "SRANDMEMBER":
		sortGroups(r.Items, 1)
	case "HGETALL":
		sortGroups(r.Items, 2)
	case "SSCAN":
		sortGroups(r.Items[1].Items, 1)
	case "HSCAN", "ZSCAN":
		sortGroups(r.Items[1].Items, 2)
	case "HRANDFIELD", "ZRANDMEMBER":
		if len(args) == 4 && r.Items[0].Items == nil {
			sortGroups(r.Items, 2)
		} else {
			sortGroups(r.Items, 1)
		}
	}
	return r
}

// sortGroups sorts groups of n replies by their first.
func sortGroups(items []lab.Reply, n int) {
	groups := slices.SortedFunc(slices.Chunk(items, n), func(a, b []lab.Reply) int {
		if a[0].Text != b[0].Text { // quicker for long texts
			return strings.Compare(a[0].Text, b[0].Text)
		}
		return strings.Compare(a[0].String(), b[0].String())
	})
	copy(items, slices.Concat(groups...))
}

// Replies that come in pages keep their place among the others, from a replica and from another node.
func TestLongRepliesInAPipeline(t *testing.T) {
	need.Long(t)
	t.Parallel()
	push := []string{"RPUSH", "list"}
	for i := range 3000 {
		push = append(push, fmt.Sprintf("%0300d", i))
	}
	all := []string{"LRANGE", "list", "0", "-1"}
	for _, n := range process.Cluster(t, 2, "cluster.partitions=16", "replication.n=1") {
		replies := exchange(t, connect(t, n.Client), push, all, []string{"PING"}, all, []string{"DEL", "list"}, all)
		for _, long := range []lab.Reply{replies[1], replies[3]} {
			if !slices.EqualFunc(long.Items, push[2:], func(r lab.Reply, item string) bool { return r.Text == item }) {
				t.Errorf("%s returns %d items: %.100s", n.Name, len(long.Items), long)
			}
		}
		if got := fmt.Sprint(replies[2], replies[4], replies[5]); got != "+PONG :1 []" {
			t.Errorf("%s: the other replies are %.100s", n.Name, got)
		}
	}
}
