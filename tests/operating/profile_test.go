package operating

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// These exchanges show how a node appears, routes and writes.
var (
	asSingle  = exchange{"CLUSTER KEYSLOT a", "-ERR This instance has cluster support disabled"}
	asCluster = exchange{"CLUSTER KEYSLOT a", "15495"}
	proxies   = exchange{"WATCH a b", "OK"}
	redirects = exchange{"WATCH a b", "-CROSSSLOT Keys in request don't hash to the same slot"}
	isStrict  = exchange{"QUORUM LINEARIZABLE", "1"}
	isSloppy  = exchange{"QUORUM LINEARIZABLE", "0"}
)

func hasSetting(key, value string) exchange {
	return exchange{"CONFIG GET " + key, "[" + key + " " + value + "]"}
}

// The clients' view of a cluster depends on its profile. conductOfUpgraded is that of a cluster which 0.9.0 has founded.
var (
	conductOfNew = map[string][]exchange{
		"redis":         {asSingle, proxies, isStrict, hasSetting("server.scope", "cluster")},
		"redis-cluster": {asCluster, redirects, isStrict, hasSetting("server.scope", "cluster")},
		"dynamo":        {asCluster, proxies, isSloppy, hasSetting("server.scope", "node")},
	}
	conductOfUpgraded = map[string][]exchange{
		"redis":  {asSingle, proxies, isStrict, hasSetting("server.scope", "node")},
		"dynamo": conductOfNew["dynamo"],
	}
	conductOfMoved = []exchange{asCluster, proxies, isStrict, hasSetting("server.scope", "node")}
)

func expectConduct(t *testing.T, conduct []exchange, nodes ...*process.Node) {
	t.Helper()
	for _, n := range nodes {
		c := process.Dial(t, n.Client)
		expectAll(t, c, conduct)
		c.Close()
	}
}

func withoutProfile(settings []string) []string {
	return slices.DeleteFunc(slices.Clone(settings), func(s string) bool { return strings.HasPrefix(s, "cluster.profile=") })
}

// expectRefusal checks that a node ends with a reason in its last line.
func expectRefusal(t *testing.T, n *process.Node, reasons ...string) {
	t.Helper()
	err := n.TryStart()
	for _, reason := range reasons {
		if err == nil || !strings.Contains(err.Error(), reason) {
			t.Fatalf("%s is not refused with %q: %v", n.Name, reason, err)
		}
	}
}

// writeSiblings gives a key of the sloppy database two values.
func writeSiblings(t *testing.T, n *process.Node) {
	t.Helper()
	c := process.Dial(t, n.Client)
	expectAll(t, c, []exchange{{"SELECT 252", "OK"}, {"QUORUM SET W all", "OK"}})
	c.Do("VCLOCK", "SET", "cart", "", "apples")
	c.Do("VCLOCK", "SET", "cart", "", "pears")
}

func expectSiblings(t *testing.T, n *process.Node) {
	t.Helper()
	c := process.Dial(t, n.Client)
	expectAll(t, c, []exchange{{"SELECT 252", "OK"}, isSloppy})
	awaitReply(t, c, "VCLOCK GET cart", " [pears apples]]")
}

// expectLoneWrites stops all nodes but the first. That one takes a write at the level one in some databases, and refuses it in
// the others.
func expectLoneWrites(t *testing.T, nodes []*process.Node, takes map[int]bool) {
	t.Helper()
	for _, n := range nodes[1:] {
		n.Stop()
	}
	c := process.Dial(t, nodes[0].Client)
	c.Expect("QUORUM SET R one W one", "OK")
	for db, isTaken := range takes {
		c.Expect(fmt.Sprint("SELECT ", db), "OK")
		if isTaken {
			c.Expect("SET lone x", "OK")
		} else {
			awaitReply(t, c, "SET lone x", "NOQUORUM")
		}
	}
}

// expectLoneSloppyWrite is expectLoneWrites for a cluster with the profile dynamo, which is whole again afterwards.
func expectLoneSloppyWrite(t *testing.T, nodes []*process.Node) {
	t.Helper()
	expectLoneWrites(t, nodes, map[int]bool{0: true})
	for _, n := range nodes[1:] {
		n.Launch()
	}
	awaitLevel(t, nodes)
}

// firstServed returns the first connection on which a node that is starting serves a key, or names the key's node.
func firstServed(t *testing.T, n *process.Node) (c *process.Conn) {
	t.Helper()
	process.Await(t, func() bool {
		var err error
		if c, err = process.TryDial(t, n.Client); err != nil {
			return false
		}
		if reply, _ := c.Try("GET", "k"); reply == "v" || strings.HasPrefix(reply, "-MOVED ") {
			return true
		}
		c.Close()
		return false
	}, n.Output)
	t.Cleanup(func() { c.Close() })
	return c
}

func TestNewNodeAdoptsTheProfile(t *testing.T) {
	need.Long(t)
	t.Parallel()
	for profile, other := range map[string]string{"redis": "dynamo", "redis-cluster": "redis", "dynamo": "redis-cluster"} {
		t.Run(profile, func(t *testing.T) {
			t.Parallel()
			founder := process.Single(t, "cluster.profile="+profile)
			process.Dial(t, founder.Client).Expect("SET k v", "OK")
			join, remedy := "cluster.join="+founder.Gossip, "the cluster has the profile "+profile+"; remove this setting"

			n := process.New(t, "n2", join, "cluster.profile="+other)
			expectRefusal(t, n, remedy)
			n.Settings = withoutProfile(n.Settings)
			n.Launch()
			expectAll(t, firstServed(t, n), conductOfNew[profile])
			process.AwaitAll(t, []*process.Node{founder, n})
			expectConduct(t, conductOfNew[profile], founder)

			n.Kill()
			n.Settings = []string{join, "cluster.profile=" + other}
			expectRefusal(t, n, remedy)
			n.Settings = withoutProfile(n.Settings)
			n.Launch()
			expectAll(t, firstServed(t, n), conductOfNew[profile])
		})
	}
}

func TestSettingsOfDynamoNeedItsProfile(t *testing.T) {
	need.Long(t)
	t.Parallel()
	var n *process.Node
	for _, setting := range []string{"replication.w=one", "replication.w=local_quorum", "replication.mode=sloppy"} {
		key, _, _ := strings.Cut(setting, "=")
		n = process.New(t, "single", setting)
		expectRefusal(t, n, key, "use database 252", `cluster.profile = "dynamo"`)
	}
	n.Settings = append(n.Settings, process.Dynamo) // the refusal has stored no profile
	expectOutput(t, n.Start(), "cluster prefer local --yes", "prefer: done")
	expectOutput(t, n, "cluster profile redis --yes", "nothing was changed: each data centre has its own primaries")
	expectOutput(t, process.Single(t), "cluster prefer local --yes", "local primaries need the profile dynamo")
}

// The restored nodes name no profile.
func TestBackupKeepsTheProfileAndTheSloppyDatabase(t *testing.T) {
	need.Long(t)
	t.Parallel()
	for profile, conduct := range conductOfNew {
		t.Run(profile, func(t *testing.T) {
			t.Parallel()
			n := process.Single(t, "cluster.profile="+profile)
			writeSiblings(t, n)
			backup := backUp(t, n)
			n.Settings = nil
			for _, flags := range [][]string{nil, {"--all=monday"}} {
				destroy(t, n)
				mustRun(t, append([]string{"restore", backup, "--storage.dir=" + n.Data()}, flags...)...)
				expectConduct(t, conduct, n.Start())
				expectSiblings(t, n)
			}
		})
	}
}
