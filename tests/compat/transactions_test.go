package compat

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"kvstore/tests/commands"
	"kvstore/tests/lab"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

func dialNode(t *testing.T, n *process.Node) *lab.Conn {
	t.Helper()
	conn, err := lab.Dial(n.Client, lab.Patience)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	return conn
}

// lastReply sends commands that semicolons separate in one write, and returns the last reply.
func lastReply(conn *lab.Conn, format string, args ...any) lab.Reply {
	var pipeline [][]string
	for command := range strings.SplitSeq(fmt.Sprintf(format, args...), ";") {
		pipeline = append(pipeline, strings.Fields(command))
	}
	replies, err := conn.Pipeline(lab.Patience, pipeline...)
	if err != nil {
		return lab.Reply{Kind: '-', Error: true, Text: err.Error()}
	}
	return replies[len(replies)-1]
}

func expectLast(t *testing.T, conn *lab.Conn, pipeline, prefix string) {
	t.Helper()
	if got := lastReply(conn, "%s", pipeline).String(); !strings.HasPrefix(got, prefix) {
		t.Errorf("%.200s: %.200s, want %s", pipeline, got, prefix)
	}
}

func TestTransactions(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	for _, size := range []int{1, 4} {
		t.Run(fmt.Sprintf("%d nodes", size), func(t *testing.T) {
			nodes := process.Cluster(t, size, "server.loops=4")
			t.Run("like Redis", func(t *testing.T) { compareTransactions(t, nodes) })
			t.Run("opposite order", func(t *testing.T) { claimInOppositeOrder(t, nodes) })
			t.Run("watch", func(t *testing.T) { countWithWatch(t, nodes) })
			t.Run("one slot", func(t *testing.T) { writeOneSlot(t, nodes) })
			t.Run("new keys", func(t *testing.T) { raceForNewKeys(t, nodes) })
			t.Run("all keys", func(t *testing.T) { listKeysInside(t, nodes) })
			t.Run("flush", func(t *testing.T) { flushInside(t, nodes) })
			t.Run("long key", func(t *testing.T) { refuseLongKey(t, dialNode(t, nodes[0])) })
			t.Run("own commands", func(t *testing.T) {
				conn := dialNode(t, nodes[0])
				expectLast(t, conn, "MULTI; QUORUM SET W one", "-ERR Command not allowed inside a transaction")
				expectLast(t, conn, "EXEC", "-EXECABORT")
				expectLast(t, conn, "MULTI; SET v 1; VCLOCK GET v; EXEC", "[+OK [")
				expectLast(t, conn, "EVAL return(redis.call('vclock','get','v')) 0", "[")
				expectLast(t, conn, "EVAL redis.call('quorum','set','w','one') 0", "-ERR")
			})
			if size > 1 {
				t.Run("dead soft primary", func(t *testing.T) { watchThroughDeath(t, nodes) })
			}
		})
	}
}

// collectionsInTransactions returns forms of commands whose replies have a defined order. The long ones
// make a collection of several records.
func collectionsInTransactions() []string {
	return []string{
		"RPUSH key value value", "LPUSH key" + strings.Repeat(" value", 200), "LPOP key", "RPOP key 90", "LRANGE key 0 -1",
		"LMOVE key key LEFT RIGHT", "LTRIM key offset -2", "LSET key index value", "SORT key ALPHA LIMIT 0 0 STORE key",
		"HSET key" + strings.Repeat(" integer value", 80), "HDEL key integer integer", "HINCRBY key integer 1", "HLEN key", "HGET key integer",
		"SADD key" + strings.Repeat(" integer", 90), "SMOVE key key integer", "SUNIONSTORE key key key", "SCARD key",
		"ZADD key" + strings.Repeat(" float value", 80), "ZPOPMIN key 30", "ZINCRBY key 1 integer", "ZRANGE key 0 -1 WITHSCORES",
		"DEL key", "DEL key", "DEL key", "SET key value", "RENAME key key", "COPY key key REPLACE", "EXPIRE key seconds", "TYPE key",
	}
}

// drawTransaction returns a transaction with commands before and after it.
func drawTransaction(g *commands.Generator, usual []string) (pipeline [][]string) {
	rare := []string{
		"SELECT 0", "SELECT 1", "SELECT 99", "PING", "ECHO value", "UNWATCH", "WATCH key", "MULTI", "NONSENSE", "GET", "EXEC now",
		"SET key value EX 0", "COPY key key DB 1", "CLIENT SETNAME a", "KEYS key", "DISCARD", "RESET", "MSET key value key",
		"FLUSHDB", "FLUSHALL", "FLUSHDB SOON",
	}
	add := func(most int) {
		for range g.Random.IntN(most + 1) {
			forms := usual
			if g.Random.IntN(8) == 0 {
				forms = rare
			}
			if form := g.Any(forms); !strings.Contains(form, "TTL key") {
				pipeline = append(pipeline, g.Fill(form))
			}
		}
	}
	if add(2); g.Random.IntN(3) == 0 {
		pipeline = append(pipeline, g.Fill("WATCH key key"))
		add(1)
	}
	pipeline = append(pipeline, []string{"MULTI"})
	add(8)
	return append(pipeline, []string{"EXEC"}, g.Fill("GET key"), g.Fill("PTTL key"))
}

// compareTransactions sends random transactions over one slot or several to redis-server and the cluster.
func compareTransactions(t *testing.T, nodes []*process.Node) {
	redis, stop, err := lab.StartRedis()
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	var conns []*lab.Conn
	for _, n := range nodes {
		conns = append(conns, dialNode(t, n))
	}
	for at := *seed; at < *seed+uint64(*stories/2); at++ {
		g := &commands.Generator{Random: rand.New(rand.NewPCG(at, 1))}
		for i := range 4 {
			g.Keys = append(g.Keys, fmt.Sprintf([]string{"{%d}%d", "%d:%d"}[at%2], at, i))
		}
		usual := slices.Concat(commands.Writes(), commands.Reads(), commands.WritesOfSeveral())
		if at%4 >= 2 {
			usual = collectionsInTransactions()
		}
		for range 3 {
			pipeline := slices.Concat([][]string{{"RESET"}}, drawTransaction(g, usual), drawTransaction(g, usual))
			want, err := redis.Pipeline(lab.Patience, pipeline...)
			if err != nil {
				t.Fatal(err)
			}
			got, err := conns[g.Random.IntN(len(conns))].Pipeline(lab.Patience, pipeline...)
			if err != nil {
				t.Fatal(err)
			}
			for i, args := range pipeline {
				if !commands.Equal(args, got[i], want[i]) {
					t.Fatalf("-seed=%d: the last of %q\n got %v\nwant %v", at, pipeline[:i+1], got[i], want[i])
				}
			}
		}
	}
}

// inParallel runs a client for each of n connections to different nodes.
func inParallel(t *testing.T, nodes []*process.Node, n int, client func(i int, conn *lab.Conn)) {
	var wg sync.WaitGroup
	for i := range n {
		conn := dialNode(t, nodes[i%len(nodes)])
		wg.Go(func() { client(i, conn) })
	}
	wg.Wait()
}

func claimInOppositeOrder(t *testing.T, nodes []*process.Node) {
	const rounds = 1000
	inParallel(t, nodes, 2, func(i int, conn *lab.Conn) {
		for range rounds {
			r := lastReply(conn, "MULTI; %s; EXEC", []string{"INCR a; INCR b; INCR c; INCR d", "INCR d; INCR c; INCR b; INCR a"}[i])
			if len(r.Items) != 4 || slices.ContainsFunc(r.Items, func(n lab.Reply) bool { return n.Text != r.Items[0].Text }) {
				t.Errorf("the counters are %v", r)
				return
			}
		}
	})
	expectLast(t, dialNode(t, nodes[0]), "MGET a b c d", `["2000" "2000" "2000" "2000"]`)
}

func countWithWatch(t *testing.T, nodes []*process.Node) {
	inParallel(t, nodes, 4, func(_ int, conn *lab.Conn) {
		for done := 0; done < 50; {
			n, _ := strconv.Atoi(lastReply(conn, "WATCH counted; GET counted").Text)
			r := lastReply(conn, "MULTI; SET counted %d; INCR commits; EXEC", n+1)
			if r.Error {
				t.Error(r)
				return
			} else if !r.Nil {
				done++
			}
		}
	})
	expectLast(t, dialNode(t, nodes[0]), "MGET counted commits", `["200" "200"]`)
}

// writeOneSlot checks that MGET sees no half of an MSET or a RENAME.
func writeOneSlot(t *testing.T, nodes []*process.Node) {
	expectLast(t, dialNode(t, nodes[0]), "QUORUM SET W all; SET {s}x 1", "+OK")
	inParallel(t, nodes, 4, func(i int, conn *lab.Conn) {
		expectLast(t, conn, "QUORUM SET R "+[]string{"quorum", "one", "local_one", "all"}[i], "+OK")
		for round := range 100 {
			r := lastReply(conn, "MSET {s}a %[1]d {s}b %[1]d; RENAME %s; MGET {s}a {s}b {s}x {s}y", 4*round+i, []string{"{s}x {s}y", "{s}y {s}x"}[i%2])
			if len(r.Items) != 4 || r.Items[0].Text != r.Items[1].Text || r.Items[2].Nil == r.Items[3].Nil {
				t.Errorf("MGET: %v", r)
				return
			}
		}
	})
}

// raceForNewKeys checks that exactly one MSETNX or COPY of several clients creates a key.
func raceForNewKeys(t *testing.T, nodes []*process.Node) {
	var winners [50]atomic.Int32
	inParallel(t, nodes, 3, func(i int, conn *lab.Conn) {
		for round := range winners {
			create := []string{"MSETNX {%[1]d}p 1 {%[1]d}q 1", "MSETNX {%[1]d}q 1 {%[1]d}p 1", "SET {%[1]d}r 1; COPY {%[1]d}r {%[1]d}q"}[i]
			if lastReply(conn, create, round).String() == ":1" {
				winners[round].Add(1)
			}
		}
	})
	for round := range winners {
		if n := winners[round].Load(); n != 1 {
			t.Errorf("round %d has %d winners", round, n)
		}
	}
}

// retypeAndScan writes the key a anew with a command, and returns all sets and all strings.
const retypeAndScan = `
local function scan(type)
	local cursor, all = '0', {}
	repeat
		local page = redis.call('scan', cursor, 'type', type)
		cursor, all[#all + 1] = page[1], page[2][1]
	until cursor == '0'
	return all
end
redis.call('del', 'a')
redis.call(ARGV[1], 'a', 'x')
return {scan('set'), scan('string')}`

// listKeysInside checks that commands on all keys see the writes of their transaction, and leave it whole.
func listKeysInside(t *testing.T, nodes []*process.Node) {
	conn := dialNode(t, nodes[0])
	expectLast(t, conn, "SELECT 7; QUORUM SET W all; SET old 1", "+OK")
	expectLast(t, conn, "MULTI; RPUSH new x; DBSIZE; DEL old; KEYS *; RANDOMKEY; MOVE new 8; DBSIZE; RANDOMKEY; EXEC", `[:1 :2 :1 ["new"] "new" :1 :0 nil]`)
	expectLast(t, conn, "EVAL redis.call('set','a',1)return(redis.call('keys','*')) 0", `["a"]`)
	for _, change := range [][2]string{{"SADD", `[["a"] []]`}, {"SET", `[[] ["a"]]`}} {
		if got, err := conn.Do(lab.Patience, "EVAL", retypeAndScan, "0", change[0]); got.String() != change[1] {
			t.Errorf("sets and strings after %s: %v, %v; want %s", change[0], got, err, change[1])
		}
	}
	inParallel(t, nodes, 4, func(i int, conn *lab.Conn) {
		for round := range 15 {
			between := []string{"DBSIZE", "KEYS x", "SCAN 0", "RANDOMKEY", "HELLO 2"}[(i+round)%5]
			if r := lastReply(conn, "SELECT 7; MULTI; INCR x; %s; DECR x; EXEC", between); len(r.Items) != 3 || r.Items[0].Text != "1" {
				t.Errorf("around %s: %v", between, r)
				return
			}
		}
	})
}

// flushInside checks that a flush happens only if its transaction gets that far, and that keys count right.
func flushInside(t *testing.T, nodes []*process.Node) {
	conn := dialNode(t, nodes[0])
	expectLast(t, conn, "SELECT 9; QUORUM SET W all; WATCH old; SET old 1; MULTI; FLUSHDB; EXEC; GET old", `"1"`)
	expectLast(t, conn, "MULTI; EVAL redis.call('flushdb') 0; EVAL string.rep('x',2e9) 0; FLUSHDB; EXEC; GET old", `"1"`)
	expectLast(t, conn, "MULTI; SET a 5; DBSIZE; FLUSHDB; DBSIZE; INCR a; INCR b; DBSIZE; EXEC", "[+OK :2 +OK :0 :1 :1 :2]")
	expectLast(t, conn, "DBSIZE", ":2")
}

// refuseLongKey checks that a key which no store takes leaves the keys of other nodes unchanged.
func refuseLongKey(t *testing.T, conn *lab.Conn) {
	long := strings.Repeat("k", 70_000)
	for key := range strings.FieldsSeq("l1 l2 l3 l4 l5 l6") {
		expectLast(t, conn, fmt.Sprintf("SET %s 1; RENAME %[1]s %s", key, long), "-ERR")
		expectLast(t, conn, fmt.Sprintf("MULTI; SET %s 1; DEL %s; EXEC", long, key), "-ERR")
		expectLast(t, conn, "GET "+key, `"1"`)
	}
}

// watchThroughDeath watches so many keys that the killed node is the soft primary of some.
func watchThroughDeath(t *testing.T, nodes []*process.Node) {
	other := dialNode(t, nodes[1])
	var conns []*lab.Conn
	for i := range 60 {
		conns = append(conns, dialNode(t, nodes[0]))
		expectLast(t, conns[i], fmt.Sprintf("SET w%[1]d 1; WATCH w%[1]d", i), "+OK")
		if i%2 == 1 {
			expectLast(t, other, fmt.Sprintf("SET w%d 1", i), "+OK")
		}
	}
	nodes[len(nodes)-1].Kill()
	for _, n := range nodes[:len(nodes)-1] {
		process.Await(t, func() bool { return strings.Contains(n.Output(), "connection lost") }, n.Output)
	}
	expectLast(t, other, "MULTI; SELECT 5; SET a b; FLUSHDB; EXISTS a; SELECT 0; EXEC", "[+OK +OK +OK :0 +OK]")
	for i, conn := range conns {
		expectLast(t, conn, fmt.Sprintf("MULTI; INCR w%d; EXEC", i), []string{"[:2]", "nil"}[i%2])
	}
	var keys strings.Builder
	for i := range conns {
		fmt.Fprint(&keys, " w", i)
	}
	expectLast(t, other, "QUORUM SET W all STRICT; MULTI; DEL"+keys.String()+"; EXEC", "-NOQUORUM")
	expectLast(t, other, "EVAL redis.call('del',unpack(ARGV)) 0"+keys.String(), "-NOQUORUM")
	expectLast(t, other, "QUORUM RESET; EXISTS"+keys.String(), ":60")
}

func TestTransactionsWithRedirects(t *testing.T) {
	need.Long(t)
	t.Parallel()
	moved := 0
	for _, n := range process.Cluster(t, 2, process.RedisCluster, "replication.n=1") {
		conn := dialNode(t, n)
		expectLast(t, conn, "WATCH a b", "-CROSSSLOT")
		expectLast(t, conn, "EVAL return 2 a b", "-CROSSSLOT")
		expectLast(t, conn, "ASKING; MULTI; SET a 1; SET b 1; EXEC", "-CROSSSLOT")
		expectLast(t, conn, "EXEC", "-ERR EXEC without MULTI")
		if lastReply(conn, "MULTI; INCR {a}1; INCR {a}2").Is("MOVED") {
			moved++
			expectLast(t, conn, "EXEC", "-EXECABORT")
		} else {
			expectLast(t, conn, "EXEC", "[:1 :1]")
		}
	}
	if moved != 1 {
		t.Errorf("%d of two nodes replied MOVED", moved)
	}
}
