package compat

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"kvstore/tests/commands"
	"kvstore/tests/lab"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

// expectCall sends one command and compares the beginning of the reply.
func expectCall(t *testing.T, c *process.Conn, prefix string, args ...string) {
	t.Helper()
	if got := c.Do(args...); !strings.HasPrefix(got, prefix) {
		t.Errorf("%.200q: %.200s, want %s", args, got, prefix)
	}
}

func awaitInfo(t *testing.T, nodes []*process.Node, section, line string) {
	t.Helper()
	var conns []*process.Conn
	for _, n := range nodes {
		conns = append(conns, process.Dial(t, n.Client))
	}
	process.Await(t, func() bool {
		return slices.ContainsFunc(conns, func(c *process.Conn) bool { return strings.Contains(c.Do("INFO", section), line+"\r\n") })
	}, func() string { return "no node shows " + line })
}

func TestScripts(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprintf("%d nodes", size), func(t *testing.T) {
			nodes := process.Cluster(t, size, "server.loops=4", "script.time_limit=1h")
			t.Run("like Redis", func(t *testing.T) { compareScripts(t, nodes) })
			t.Run("isolated", func(t *testing.T) { transferByScript(t, nodes) })
			t.Run("pipeline", func(t *testing.T) { pipelineScripts(t, nodes[0]) })
			t.Run("own keys", func(t *testing.T) { countOwnKeys(t, nodes[0]) })
			t.Run("effects", func(t *testing.T) { replicateRandomValue(t, nodes) })
			t.Run("kill", func(t *testing.T) { killEndlessScript(t, nodes) })
			t.Run("programs", func(t *testing.T) { runPrograms(t, nodes) })
			t.Run("every command", func(t *testing.T) { callEveryCommand(t, nodes[0]) })
			t.Run("limits", func(t *testing.T) { exceedScriptLimits(t, nodes) })
			if size > 1 {
				t.Run("load", func(t *testing.T) { loadWhileNodeIsDown(t, nodes) })
			}
		})
	}
}

// randomScript returns an EVAL of random commands on keys of which only some are declared.
func randomScript(g *commands.Generator) []string {
	forms := slices.Concat(commands.Writes(), commands.Reads(), commands.WritesOfSeveral(), []string{"SELECT 1", "GET", "NONSENSE"})
	// The rest of a time to live differs between two servers.
	forms = slices.DeleteFunc(forms, func(form string) bool { return strings.Contains(form, "TTL key") || strings.Contains(form, "TIME") })
	lines, keys, args := []string{"local out = {}"}, g.Keys[:g.Random.IntN(len(g.Keys)+1)], []string(nil)
	for range 1 + g.Random.IntN(8) {
		first := len(args) + 1
		args = append(args, g.Fill(g.Any(forms))...)
		lines = append(lines, fmt.Sprintf(g.Any([]string{
			"out[#out + 1] = redis.call(%s)", "out[#out + 1] = redis.pcall(%s)", "out[#out + 1] = {pcall(redis.call, %s)}",
			"if out[#out] then out[#out + 1] = type(redis.pcall(%s)) end", "redis.call(%s)", "redis.pcall(%s)",
		}), fmt.Sprintf("unpack(ARGV, %d, %d)", first, len(args))))
	}
	eval := g.Any([]string{"EVAL", "EVAL", "EVAL", "EVAL_RO"})
	return slices.Concat([]string{eval, strings.Join(lines, "\n") + " return out", strconv.Itoa(len(keys))}, keys, args)
}

func compareScripts(t *testing.T, nodes []*process.Node) {
	redis, stop, err := lab.StartRedis()
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	var conns []*lab.Conn
	for _, n := range nodes {
		conns = append(conns, dialNode(t, n))
	}
	compare := func(story uint64, pipeline ...[]string) {
		conns = append(conns[1:], conns[0])
		want, errRedis := redis.Pipeline(lab.Patience, pipeline...)
		got, err := conns[0].Pipeline(lab.Patience, pipeline...)
		if err != nil || errRedis != nil || fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("-seed=%d: %.500q\n got %.500s, %v\nwant %.500s, %v", story, pipeline, got, err, want, errRedis)
		}
	}
	const one = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db" // the SHA-1 of "return 1"
	for _, call := range [][]string{
		{"EVALSHA", one, "0"}, {"EVAL", "return 1", "0"}, {"SCRIPT", "EXISTS", "x", one}, {"EVALSHA_RO", strings.ToUpper(one), "1", "k"},
		{"SCRIPT", "FLUSH", "ASYNC"}, {"SCRIPT", "EXISTS", one}, {"EVALSHA", one, "0"}, {"EVALSHA", "short", "0"},
		{"SCRIPT", "FLUSH", "SOON"}, {"SCRIPT", "KILL"}, {"SCRIPT", "LOAD", "return +"}, {"EVAL", "if", "0"}, {"EVAL", "", "0"},
		{"EVAL", "return 1", "-1"}, {"EVAL", "return 1", "2", "k"}, {"EVAL", "return 1", "x"}, {"COMMAND", "GETKEYS", "EVAL", "", "1", "k", "a"},
		{"EVAL_RO", "#!lua\nreturn 1", "0"}, {"EVAL", "#!lua flags=no-writes\nreturn redis.call('del', 'k')", "0"},
		{"EVAL", "return {redis.pcall('multi'), redis.pcall('eval', '', 0), redis.pcall('subscribe', 'c'), redis.pcall('mset', 1, 2, 3)}", "0"},
		{"EVAL", "return {redis.call('ping'), #redis.call('time'), redis.call('publish', 'c', 1), redis.acl_check_cmd('get', 'k')}", "0"},
	} {
		compare(0, call)
	}
	for story := *seed; story < *seed+uint64(*stories); story++ {
		g := &commands.Generator{Random: rand.New(rand.NewPCG(story, 0))}
		for _, form := range []string{"{s%d}a", "{s%d}b", "s%dc"} {
			g.Keys = append(g.Keys, fmt.Sprintf(form, story))
		}
		readAll := append([]string{"MGET"}, g.Keys...)
		compare(story, g.Fill("SET key value"), randomScript(g), randomScript(g), readAll)
		compare(story, []string{"MULTI"}, randomScript(g), g.Fill("APPEND key value"), randomScript(g), []string{"EXEC"}, readAll)
	}
}

// callEveryCommand checks that a script gets a reply that it can read, whatever it calls.
func callEveryCommand(t *testing.T, n *process.Node) {
	const script = `for proto = 2, 3 do redis.setresp(proto) local call = {unpack(ARGV)}
		for _ = 0, 5 do redis.pcall(unpack(call)) table.insert(call, 2) end end redis.call("del", 2) return "done"`
	c := process.Dial(t, n.Client)
	for name := range strings.FieldsSeq(strings.Trim(c.Do("COMMAND", "LIST"), "[]")) {
		expectCall(t, c, "done", append([]string{"EVAL", script, "1", "2"}, strings.Split(name, "|")...)...)
	}
}

// transferByScript moves units between two slots by GET and SET. Each script must see the same sum.
func transferByScript(t *testing.T, nodes []*process.Node) {
	const clients, each = 4, 100
	const script = `local from, to = redis.call("get", "from") or 0, redis.call("get", "to") or 0
		redis.call("set", "from", from - 1) redis.call("set", "to", to + 1) return from + to`
	var wg sync.WaitGroup
	for i, keys := range [clients][]string{{"2", "from", "to"}, {"2", "to", "from"}, {"1", "to"}, {"0"}} {
		c := process.Dial(t, nodes[i%len(nodes)].Client)
		wg.Go(func() {
			for range each {
				if sum, err := c.Try(append([]string{"EVAL", script}, keys...)...); sum != "0" {
					t.Errorf("keys %v: the sum is %s, %v", keys, sum, err)
					return
				}
			}
		})
	}
	wg.Wait()
	process.Dial(t, nodes[0].Client).Expect("GET to", strconv.Itoa(clients*each))
}

// pipelineScripts sends scripts that share their runs. Those that fail or take long must not affect the others.
func pipelineScripts(t *testing.T, n *process.Node) {
	const script = `local n = redis.call("incr", "piped" .. KEYS[2])
		if ARGV[1] == "40" then return redis.error_reply("OWN error") end
		if ARGV[1] == "70" then for _ = 1, 1e6 do end end
		if ARGV[1] == "100" then string.rep("x", 1e9) end
		return n`
	c, pipeline := process.Dial(t, n.Client), ""
	for i := 1; i <= 110; i++ {
		pipeline += process.Encode("EVAL", script, "2", fmt.Sprint("own", i), "k", strconv.Itoa(i))
	}
	if err := c.Raw(pipeline + process.Encode("GET", "pipedk")); err != nil {
		t.Fatal(err)
	}
	for i := 1; i <= 110; i++ {
		want := cmp.Or(map[int]string{40: "-OWN", 100: "-OOM"}[i], strconv.Itoa(i-i/100))
		if got, _, _ := strings.Cut(c.Next(), " "); got != want {
			t.Fatalf("script %d: %s, want %s", i, got, want)
		}
	}
	c.ExpectNext("109")
}

// countOwnKeys checks that DBSIZE knows which keys have existed before writes whose replies a script ignores.
func countOwnKeys(t *testing.T, n *process.Node) {
	const script = `redis.call("select", 9) for i = 1, 20 do redis.call("set", i, 1) end return redis.call("dbsize")`
	c := process.Dial(t, n.Client)
	c.Expect("QUORUM SET W all", "OK")
	for range 2 {
		expectCall(t, c, "20", "EVAL", script, "0")
	}
}

// replicateRandomValue checks that replicas get the effect of a script instead of running it.
func replicateRandomValue(t *testing.T, nodes []*process.Node) {
	want := lastReply(dialNode(t, nodes[0]), "QUORUM SET W all; EVAL return(redis.call('incrby','drawn',math.random(1e9))) 0").Text
	for _, n := range nodes {
		expectLast(t, dialNode(t, n), "QUORUM SET R one; GET drawn", strconv.Quote(want))
	}
}

// killEndlessScript kills a script through each node. Until then its key remains usable.
func killEndlessScript(t *testing.T, nodes []*process.Node) {
	const script = `redis.call("set", KEYS[1], "script") while true do pcall(function() while true do end end) end`
	victim := process.Dial(t, nodes[0].Client)
	for i, n := range nodes {
		if i == 2 {
			victim.Expect("QUORUM SET strict", "OK")
		}
		if err := victim.Raw(process.Encode("EVAL", script, "1", "endless")); err != nil {
			t.Fatal(err)
		}
		awaitInfo(t, nodes, "stats", "running_scripts:1")
		c := process.Dial(t, n.Client)
		c.Expect("INCR endless", strconv.Itoa(i+1))
		c.Expect("SCRIPT KILL", "OK")
		if got, err := victim.Reply(); !strings.HasPrefix(got, "-ERR Script killed by user") {
			t.Fatalf("the script ended with %s, %v", got, err)
		}
		c.ExpectPrefix("SCRIPT KILL", "-NOTBUSY")
		victim.Expect("GET endless", strconv.Itoa(i+1))
	}
}

func exceedScriptLimits(t *testing.T, nodes []*process.Node) {
	const write = `redis.call("set", "limited", 1) `
	c := process.Dial(t, nodes[0].Client) // a script without keys runs at the client's node
	if len(nodes) == 1 {                  // the limit is for each node
		expectCall(t, c, "-ERR a strict command, transaction or script may use 250000 keys", "EVAL", write+`for i = 1, 1e6 do redis.pcall("set", i, 1) end`, "0")
	}
	c.Expect("CONFIG SET script.memory_limit 4MiB", "OK")
	expectCall(t, c, "-OOM Script needs more memory", "EVAL", write+`local s = "x" for i = 1, 24 do s = s .. s end`, "0")
	c.Expect("CONFIG SET lua-time-limit 20", "OK")
	expectCall(t, c, "-ERR Script ran longer", "EVAL", write+`for i = 1, 1e6 do redis.pcall("set", i, 1) end`, "0")
	c.Expect("MULTI", "OK")
	c.Expect("SET before 1", "QUEUED")
	expectCall(t, c, "QUEUED", "EVAL", write+`string.rep("x", 1e9)`, "0")
	c.Expect("SET after 1", "QUEUED")
	for _, n := range nodes {
		process.Dial(t, n.Client).Expect("CONFIG SET script.time_limit 1h", "OK")
	}
	c.ExpectPrefix("EXEC", "-OOM Script needs more memory")
	c.Expect("EXISTS limited before after 1", "0")
}

// loadWhileNodeIsDown also restarts the other nodes in turn, so no node that took the script remains.
func loadWhileNodeIsDown(t *testing.T, nodes []*process.Node) {
	c := process.Dial(t, nodes[1].Client)
	c.Expect("SCRIPT FLUSH", "OK")
	nodes[0].Kill()
	used, unused := c.Do("SCRIPT", "LOAD", "return 'used'"), c.Do("SCRIPT", "LOAD", "return 'unused'")
	for _, n := range nodes {
		n.Kill()
		c = process.Dial(t, n.Start().Client)
		c.Expect("EVALSHA "+used+" 0", "used")
		awaitInfo(t, []*process.Node{n}, "memory", "number_of_cached_scripts:2")
	}
	c.Expect("EVALSHA "+unused+" 0", "unused")
}
