package operating

import (
	"slices"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

func expectSetting(t *testing.T, nodes []*process.Node, name, want string) {
	t.Helper()
	for _, n := range nodes {
		process.Dial(t, n.Client).Expect("CONFIG GET "+name, "["+name+" "+want+"]")
	}
}

func TestConfigSetCoversTheCluster(t *testing.T) {
	need.Long(t)
	t.Parallel()
	const policy, events = "maxmemory-policy", "notify-keyspace-events"
	settings := []string{"cache.policy=allkeys-lru", "server.notify_keyspace_events=KA"}
	nodes := process.Cluster(t, 3, settings...)
	restart := func(n *process.Node, changed ...string) {
		n.Kill()
		n.Settings = slices.Concat(n.Settings, changed)
		n.Start()
		process.AwaitAll(t, nodes)
	}
	c := process.Dial(t, nodes[0].Client)
	c.ExpectPrefix("CONFIG SET maxmemory-policy noeviction maxclients none", "-ERR CONFIG SET failed")
	c.Expect("CONFIG SET cache.policy volatile-lru", "OK")
	expectSetting(t, nodes[1:], policy, "allkeys-lru")
	awaitStatus(t, nodes[1], `cache.policy is "volatile-lru" at n1, but "allkeys-lru" at n2`)

	c.Do("CONFIG", "SET", "client-output-buffer-limit", "normal 2gb 0 0 pubsub 256mb 0 0", "min-replicas-to-write", "1", "timeout", "300")
	for key, want := range map[string]string{"server.output_limit": "2GiB", "server.subscriber_limit": "256MiB", "replication.w": "2", "timeout": "300"} {
		expectSetting(t, nodes, key, want)
	}

	nodes[2].Kill()
	c.Do("CONFIG", "SET", policy, "noeviction", events, "")
	expectSetting(t, nodes[:2], policy, "noeviction")
	nodes[1].Kill()
	c.ExpectPrefix("CONFIG SET maxmemory-policy volatile-lru", "-NOQUORUM")
	nodes[0].Kill()
	nodes[0].Launch() // it is not ready alone
	nodes[2].Start()
	nodes[1].Start()
	nodes = append(nodes, process.New(t, "n4", append(settings, "cluster.join="+nodes[0].Gossip)...).Start())
	process.AwaitAll(t, nodes)
	expectSetting(t, nodes, policy, "noeviction")
	awaitStatus(t, nodes[2], `overrides the configuration of all nodes: cache.policy = "noeviction"`)

	restart(nodes[1], "cache.policy=noeviction")
	expectSetting(t, nodes, policy, "noeviction")
	restart(nodes[1], "cache.policy=allkeys-lru")
	expectSetting(t, nodes, policy, "noeviction")
	expectSetting(t, nodes, events, "")
}

// Nodes may differ in a setting that governs no data, once all have configured what CONFIG SET has given them.
func TestOverrideEndsOnceAllHaveConfiguredIt(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 2)
	restart := func(n *process.Node, timeout string) {
		n.Kill()
		n.Settings = slices.Concat(n.Settings, []string{"server.timeout=" + timeout})
		n.Start()
	}
	process.Dial(t, nodes[0].Client).Expect("CONFIG SET timeout 300", "OK")
	restart(nodes[0], "400s")
	expectSetting(t, nodes, "timeout", "300")
	restart(nodes[1], "400s")
	awaitWarning(t, nodes[0], "overrides the configuration", false)
	restart(nodes[0], "500s")
	expectSetting(t, nodes[:1], "timeout", "500")
	expectSetting(t, nodes[1:], "timeout", "400")
}

func TestRequirepassCoversTheCluster(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 3)
	first, second := process.Dial(t, nodes[0].Client), process.Dial(t, nodes[1].Client)
	second.Do("PING")
	nodes[2].Kill()
	first.Expect("CONFIG SET requirepass old", "OK")
	second.Expect("CONFIG SET requirepass new", "OK")
	first.Expect("CONFIG GET requirepass", "[requirepass ********]")
	nodes[2].Start()
	for _, n := range nodes {
		c := process.Dial(t, n.Client)
		awaitReply(t, c, "AUTH old", "-WRONGPASS")
		c.Expect("AUTH new", "OK")
	}

	first.Expect("CONFIG SET server.requirepass_second new server.requirepass next", "OK")
	second.Expect("AUTH new", "OK")
	first.Do("CONFIG", "SET", "server.requirepass_second", "")
	first.ExpectPrefix("AUTH new", "-WRONGPASS")
	third := process.Dial(t, nodes[2].Client)
	awaitReply(t, third, "AUTH new", "-WRONGPASS")
	third.Expect("AUTH next", "OK")

	first.Do("CONFIG", "SET", "requirepass", "")
	expectSetting(t, nodes[:2], "requirepass", "")
}
