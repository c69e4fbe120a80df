package operating

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// library returns a library with one function, which stores a value in its key and returns it.
func library(name, function, value string) string {
	return fmt.Sprintf("#!lua name=%s\nredis.register_function('%s', function(keys) redis.call('set', keys[1], '%s') return redis.call('get', keys[1]) end)", name, function, value)
}

// expectFunction calls a function with keys that all nodes are the soft primaries of.
func expectFunction(t *testing.T, n *process.Node, function, want string) {
	t.Helper()
	c := process.Dial(t, n.Client)
	for i := range 10 {
		c.Expect(fmt.Sprintf("FCALL %s 1 k%d", function, i), want)
	}
	c.Expect("QUORUM STRICT FCALL "+function+" 1 strict", want)
}

func TestFunctionsReachEveryNode(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 3)
	c := process.Dial(t, nodes[0].Client)
	c.Do("FUNCTION", "LOAD", library("kept", "f", "first"))
	c.Do("FUNCTION", "LOAD", library("old", "g", "old"))
	c.Expect("FLUSHALL", "OK")
	expectFunction(t, nodes[2], "f", "first")

	nodes[2].Kill()
	c.Do("FUNCTION", "LOAD", "REPLACE", library("kept", "f", "second"))
	c.Expect("FUNCTION DELETE old", "OK")
	nodes[1].Kill()
	c.ExpectPrefix("FUNCTION FLUSH", "-NOQUORUM")
	want := c.Do("FUNCTION", "LIST", "WITHCODE")
	if !strings.Contains(want, "second") || strings.Contains(want, "old") {
		t.Fatalf("the libraries are %s", want)
	}

	nodes[0].Kill()
	nodes[1].Launch() // only its disk has the changes
	nodes[2].Start()
	process.Dial(t, nodes[2].Client).Expect("FUNCTION LIST WITHCODE", want)
	nodes[0].Start()
	process.AwaitAll(t, nodes)
	expectFunction(t, nodes[2], "f", "second")
	added := process.New(t, "n4", nodes[2].Settings...).Start()
	process.Dial(t, added.Client).Expect("FUNCTION LIST WITHCODE", want)
}

func TestOneOfConcurrentLibrariesGetsAName(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 3)
	for round := range 5 {
		function, replies := fmt.Sprint("f", round), make([]string, len(nodes))
		var loading sync.WaitGroup
		for i, n := range nodes {
			c := process.Dial(t, n.Client)
			loading.Go(func() { replies[i], _ = c.Try("FUNCTION", "LOAD", library(function+n.Name, function, function+n.Name)) })
		}
		loading.Wait()
		loaded := slices.DeleteFunc(slices.Clone(replies), func(reply string) bool { return reply == "-ERR Function "+function+" already exists" })
		if len(loaded) != 1 {
			t.Fatalf("the replies are %q", replies)
		}
		expectFunction(t, nodes[0], function, loaded[0])
	}
}

func TestEndlessFunctionIsStoppedThroughAnyNode(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 2, "script.time_limit=1m")
	c, other := process.Dial(t, nodes[0].Client), process.Dial(t, nodes[1].Client)
	c.Do("FUNCTION", "LOAD", "#!lua name=endless\nredis.register_function('spin', function() redis.call('set', 'spun', 1) while true do end end)")
	c.Send("FCALL spin 0 x")
	stats := process.Dial(t, nodes[0].Client)
	process.Await(t, func() bool { return strings.Contains(stats.Do("FUNCTION", "STATS"), "[FCALL spin 0 x]") }, func() string { return "no function runs" })
	other.Expect("FUNCTION KILL", "OK")
	c.ExpectNext("-ERR Script killed by user with SCRIPT KILL...")
	c.Expect("EXISTS spun", "0")
}
