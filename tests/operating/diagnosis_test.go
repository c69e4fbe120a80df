package operating

import (
	"crypto/sha1"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kvstore/server/admin"
	"kvstore/server/console"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

// pipe sends commands in one packet, and reads their replies.
func pipe(t *testing.T, c *process.Conn, commands ...string) {
	t.Helper()
	var packet strings.Builder
	for _, command := range commands {
		packet.WriteString(process.Encode(strings.Fields(command)...))
	}
	if err := c.Raw(packet.String()); err != nil {
		t.Fatal(err)
	}
	for _, command := range commands {
		if reply := c.Next(); strings.HasPrefix(reply, "-") {
			t.Fatalf("%.40s: %s", command, reply)
		}
	}
}

func TestEachCommandIsAccountedFor(t *testing.T) {
	need.Long(t)
	t.Parallel()
	for name, settings := range map[string][]string{
		"one leader":      nil,
		"several leaders": {"cluster.partitions=16", "replication.n=1"},
		"dynamo":          {process.Dynamo},
	} {
		t.Run(name, func(t *testing.T) {
			nodes := process.Cluster(t, 3, append(settings, "server.slow_command=1ms")...)
			checkHotKey(t, nodes[0])
			pipe(t, process.Dial(t, nodes[0].Client), slices.Repeat([]string{"RPUSH long" + strings.Repeat(" item", 10_000)}, 15)...)
			for _, n := range nodes {
				checkSlowLog(t, process.Dial(t, n.Client), name != "dynamo")
				checkRunTime(t, n)
			}
			checkTimes(t, nodes[1])
		})
	}
}

func checkSlowLog(t *testing.T, c *process.Conn, isOrdered bool) {
	const search, script = "LPOS long none", "return(redis.call('LPOS',KEYS[1],'none'))"
	sha := fmt.Sprintf("%x", sha1.Sum([]byte(script)))
	cases := [][]string{
		{"lpos long", "MULTI", "GET a", search, "SET b 1", "EXEC"},
		{sha, "EVAL " + script + " 1 long"},
		{sha + " 1 long", "EVALSHA " + sha + " 1 long"},
	}
	if isOrdered {
		cases = append(cases,
			[]string{"lpos long", "GET a", search, "GET b"},
			[]string{"lpos long", "GET a", "SET b 1", search, "GET c"},
			[]string{"lpos long", "SET a 1", "MULTI", "GET b", search, "EXEC", "GET c"},
			[]string{sha, "GET a", "EVALSHA " + sha + " 1 long"})
	}
	for _, test := range cases {
		c.Expect("SLOWLOG RESET", "OK")
		pipe(t, c, test[1:]...)
		if log := strings.ToLower(c.Do("SLOWLOG", "GET")); !strings.Contains(log, test[0]) {
			t.Errorf("after %q the slow log lacks %q: %s", test[1:], test[0], log)
		}
	}
}

// checkRunTime expects that the console tells the run of a script from its wait, whichever node runs it.
func checkRunTime(t *testing.T, n *process.Node) {
	const script = "return(redis.call('LPOS',KEYS[1],'no'))"
	sha := fmt.Sprintf("%x", sha1.Sum([]byte(script)))
	pipe(t, process.Dial(t, n.Client), "SLOWLOG RESET")
	pipe(t, process.Dial(t, n.Client), "EVAL "+script+" 1 long")
	var o console.Overview
	process.Await(t, func() bool {
		getJSON(t, n, "/v1/overview", &o)
		return slices.ContainsFunc(o.Slow, func(c console.SlowCommand) bool { return c.Node == n.Name && c.Key == sha && c.Ran > 0 })
	}, func() string { return fmt.Sprintf("the slow commands are %+v", o.Slow) })
}

func checkHotKey(t *testing.T, n *process.Node) {
	c := process.Dial(t, n.Client)
	for i := range 20 {
		pipe(t, c, fmt.Sprintf("SET page%d 1", i), "INCR piped", "INCR piped", "INCR piped", "MULTI", "GET read", "INCR queued", "INCR queued", "EXEC")
	}
	var hot admin.Hot
	getJSON(t, n, "/v1/hot?top=3", &hot)
	var got []string
	for _, k := range hot.Keys {
		got = append(got, fmt.Sprint(k.Key, " ", k.Writes > k.Reads))
	}
	if want := []string{"piped true", "queued true", "read false"}; !slices.Equal(got, want) {
		t.Errorf("the hot keys, and whether they are written: %q, want %q", got, want)
	}
}

func checkTimes(t *testing.T, n *process.Node) {
	c := process.Dial(t, n.Client)
	c.Expect("CONFIG RESETSTAT", "OK")
	c.Expect("SET k 1", "OK")
	pipe(t, c, "INCR k", "DECR k", "MULTI", "APPEND k 1", "EXEC", "EVAL redis.call('STRLEN','k') 0")
	stats := c.Do("INFO", "commandstats")
	for _, name := range []string{"set", "incr", "decr", "append", "exec", "eval"} {
		if !regexp.MustCompile(`cmdstat_` + name + `:calls=1,usec=[1-9]`).MatchString(stats) {
			t.Errorf("%s has no time in %s", name, stats)
		}
	}
	if line := c.Do("CLIENT", "INFO"); !regexp.MustCompile(`tot-net-in=\d{3} tot-net-out=\d{3,} tot-cmds=9\n`).MatchString(line) {
		t.Errorf("after nine commands the client is %s", line)
	}
}

func getJSON(t *testing.T, n *process.Node, path string, into any) {
	t.Helper()
	reply, err := http.Get("http://" + n.Admin + path)
	if err != nil {
		t.Fatal(err)
	}
	defer reply.Body.Close()
	if err := json.NewDecoder(reply.Body).Decode(into); err != nil {
		t.Fatal(err)
	}
}
