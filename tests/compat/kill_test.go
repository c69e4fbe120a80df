package compat

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvstore/tests/process"
)

// TestNodeKilledUnderLoad kills one of three nodes while a cluster client writes and reads. The
// client must be able to continue, and no acknowledged write may be lost. That must hold while the
// node is down, after it has caught up, at R=ALL, and after a kill of the whole cluster. The client also
// uses QUORUM and VCLOCK through the node that has come back.
func TestNodeKilledUnderLoad(t *testing.T) {
	// Not parallel: it has short timeouts.
	nodes := process.Cluster(t, 3, process.RedisCluster, "server.routing=proxy") // plain clients read all keys at each node
	binary, acknowledged := goredis(t), filepath.Join(t.TempDir(), "acknowledged")
	l := startLoad(t, "go-redis", append([]string{binary, "workload", acknowledged}, addresses(nodes)...)...)

	l.awaitWrites(1000)
	nodes[2].Kill()
	killed := time.Now()
	l.awaitWrites(1000)
	t.Logf("%v after the kill: %s", time.Since(killed).Round(10*time.Millisecond), l.last)
	l.awaitNoFailures(1000, "with the node dead")
	nodes[2].Start()
	l.awaitWrites(1000)
	process.AwaitAll(t, nodes)
	l.awaitNoFailures(1000, "with all nodes back")
	l.end()
	verify := func(when string) {
		t.Helper()
		if out := run(t, "", binary, append([]string{"verify", acknowledged}, addresses(nodes)...)...); !strings.Contains(out, "passed") {
			t.Errorf("%s: %s", when, out)
		}
	}
	verify("with the node back")
	if out := run(t, "", binary, "scenario", "single", "returned", nodes[2].Client); !strings.Contains(out, "passed") {
		t.Errorf("the scenario at the node that is back: %s", out)
	}
	for _, n := range nodes {
		n.Kill()
	}
	restart := make(chan error, len(nodes))
	for _, n := range nodes { // no node serves before it finds another one
		go func() { restart <- n.TryStart() }()
	}
	for range nodes {
		if err := <-restart; err != nil {
			t.Fatal(err)
		}
	}
	process.AwaitAll(t, nodes)
	verify("after the death of all nodes")
	for _, n := range nodes {
		c := process.Dial(t, n.Client)
		c.Expect("QUORUM SET R ALL", "OK")
		for writer := range 8 {
			key := fmt.Sprintf("work:%d:0", writer)
			if got := c.Do("GET", key); got != "value of "+key {
				t.Errorf("%s at R=ALL on %s: %s", key, n.Name, got)
			}
		}
	}
}
