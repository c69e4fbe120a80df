package compat

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// countedKeys is the number of keys that exist when clients count.
const countedKeys = 300

// TestCountsOverAllMasters checks the key counts of cluster clients, which add the answers of all
// masters. With routing by redirection the sum is the number of keys, also after a join and a
// death. With routing by proxy each master counts all keys.
func TestCountsOverAllMasters(t *testing.T) {
	need.Machine(t, "the clients of tests/install")
	t.Parallel()
	clients := map[string][]string{
		"go-redis":   {goredis(t), "count", "-"},
		"ioredis":    append(node(t, "ioredis"), "counting", "-"),
		"node-redis": append(node(t, "node-redis"), "counting", "-"),
		"redis-py":   append(python(t, "counting"), "-"),
	}
	for _, routing := range []string{"proxy", "redirect"} {
		t.Run(routing, func(t *testing.T) {
			settings := []string{process.RedisCluster, "server.routing=" + routing, "cluster.partitions=64"}
			nodes := process.Cluster(t, 3, settings...)
			var writes strings.Builder
			for i := range countedKeys {
				fmt.Fprintf(&writes, "SET counted:%d x\n", i)
			}
			if got := cli(t, nodes[0], writes.String(), "-c"); strings.Count(got, "OK") != countedKeys {
				t.Fatalf("not all keys were written:\n%s", got)
			}
			check := func(when string, masters int) {
				t.Helper()
				want := countedKeys
				if routing == "proxy" {
					want *= masters
				}
				for name, command := range clients {
					if got := run(t, "", command[0], append(command[1:len(command):len(command)], addresses(nodes)...)...); !strings.Contains(got, fmt.Sprintf("DBSIZE %d, SCAN %d\n", want, want)) {
						t.Errorf("%s, %s: %s, want %d", when, name, strings.TrimSpace(got), want)
					}
				}
				if got := cli(t, nodes[0], "", "--cluster", "info", nodes[0].Client); !strings.Contains(got, fmt.Sprintf("[OK] %d keys in %d masters.", want, masters)) {
					t.Errorf("%s, redis-cli, want %d:\n%s", when, want, got)
				}
			}
			check("with three nodes", 3)

			joined := process.New(t, "n4", append(settings, "cluster.join="+nodes[0].Gossip)...).Start()
			awaitMove(t, joined, 4)
			nodes = append(nodes, joined)
			check("with a fourth", 4)

			nodes[1].Kill()
			nodes = slices.Delete(nodes, 1, 2)
			for _, n := range nodes {
				c := process.Dial(t, n.Client)
				process.Await(t, func() bool { return strings.Contains(c.Do("CLUSTER", "NODES"), "master,fail ") },
					func() string { return "the dead node is not known to be dead" })
			}
			check("with one dead", 3)
		})
	}
}
