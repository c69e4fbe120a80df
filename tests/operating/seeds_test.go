package operating

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

func nameEachOther(nodes ...*process.Node) {
	var seeds []string
	for _, n := range nodes {
		seeds = append(seeds, n.Gossip)
	}
	for _, n := range nodes {
		n.Settings = slices.Concat(n.Settings, []string{"cluster.join=" + strings.Join(seeds, ",")})
	}
}

func awaitRemedy(t *testing.T, n *process.Node) {
	t.Helper()
	process.Await(t, func() bool { ended, _ := n.Ended(); return ended }, n.Output)
	if said := n.Output(); !strings.Contains(said, "start without cluster.join") {
		t.Fatalf("the node names no remedy: %s", said)
	}
}

func TestEmptyNodesThatHaveRunAloneFormOneCluster(t *testing.T) {
	need.Long(t)
	t.Parallel()
	for profile, settings := range map[string][]string{"redis": nil, "redis-cluster": {process.RedisCluster}} {
		t.Run(profile, func(t *testing.T) {
			t.Parallel()
			var nodes []*process.Node
			for _, name := range []string{"n1", "n2", "n3"} {
				n := process.New(t, name, process.Dynamo).Start()
				n.Kill()
				n.Settings = slices.Concat(settings, []string{"cluster.name=shop"})
				nodes = append(nodes, n)
			}
			nameEachOther(nodes[:2]...)
			nodes[2].Settings = append(nodes[2].Settings, "cluster.join="+nodes[0].Gossip)
			nodes[0].Launch()
			nodes[2].Launch()
			nodes[1].Start()
			process.AwaitAll(t, nodes)
			expectConduct(t, conductOfNew[profile], nodes...)
		})
	}
}

func TestLoneNodeWithDataDoesNotServeAgainstItsSeeds(t *testing.T) {
	need.Long(t)
	t.Parallel()
	for name, c := range map[string]struct{ password, store, read, want string }{
		"a key":      {"", "SET k v", "GET k", "v"},
		"a user":     {"", "ACL SETUSER u", "ACL USERS", "[default u]"},
		"a password": {"secret", "SET k v", "GET k", "v"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			seed := process.New(t, "n1", "server.requirepass="+c.password).Start()
			lone := process.New(t, "n2", "server.requirepass="+c.password).Start()
			expect := func(command, want string) { login(t, lone, "default "+cmp.Or(c.password, "any")).Expect(command, want) }
			expect(c.store, "OK")
			lone.Stop()
			lone.Settings = append(lone.Settings, "cluster.join="+seed.Gossip)
			lone.Launch()
			awaitRemedy(t, lone)

			seed.Stop()
			lone.Start()
			expect(c.read, c.want)
			awaitStatus(t, lone, "the seed "+seed.Gossip+" was not reached")
			seed.Start()
			awaitRemedy(t, lone)
		})
	}
}

func TestLoneNodeWithDataTakesInItsSeeds(t *testing.T) {
	need.Long(t)
	t.Parallel()
	first, second := process.New(t, "n1", "server.requirepass=p").Start(), process.New(t, "n2", "server.requirepass=p")
	login(t, first, "p").Expect("SET k v", "OK")
	first.Stop()
	nameEachOther(first, second)
	second.Launch()
	awaitStatus(t, second, "the seed "+first.Gossip)
	process.AwaitAll(t, []*process.Node{first.Start(), second})
	awaitReply(t, login(t, second, "p"), "GET k", "v")

	stranger := process.New(t, "n3").Start()
	second.Stop()
	second.Settings = append(second.Settings, "cluster.join="+stranger.Gossip)
	awaitStatus(t, second.Start(), "the seed "+stranger.Gossip+" is in another cluster")
}

func TestNewSeedWithAWrongSettingStopsNoLoneNode(t *testing.T) {
	need.Long(t)
	t.Parallel()
	for _, mistake := range []string{"server.requirepass=typo", "cluster.name=typo"} {
		t.Run(mistake, func(t *testing.T) {
			t.Parallel()
			lone, seed := process.New(t, "n1", "server.requirepass=p").Start(), process.New(t, "n2", mistake)
			login(t, lone, "p").Expect("SET k v", "OK")
			lone.Stop()
			nameEachOther(lone, seed)
			seed.Launch()
			awaitStatus(t, seed, "the seed "+lone.Gossip)
			login(t, lone.Start(), "p").Expect("GET k", "v")
			awaitStatus(t, lone, "the seed "+seed.Gossip+" is a new node")
		})
	}
}

func TestFoundersWithDifferentProfilesFoundNothing(t *testing.T) {
	need.Long(t)
	t.Parallel()
	for _, other := range []string{"dynamo", "redis-cluster"} {
		t.Run(other, func(t *testing.T) {
			t.Parallel()
			a, b := process.New(t, "n1", fewPartitions...), process.New(t, "n2", "cluster.profile="+other, fewPartitions[0])
			nameEachOther(a, b)
			a.Launch()
			b.Launch()
			awaitStatus(t, a, "the seed "+b.Gossip+" begins no cluster")
			awaitStatus(t, a, "cluster.profile is "+other+" there and redis here: set the same one on all nodes")
			awaitStatus(t, b, "cluster.profile is redis there and "+other+" here")
			b.Kill()
			b.Settings = b.Settings[1:]
			process.AwaitAll(t, []*process.Node{a, b.Start()})
		})
	}
}
