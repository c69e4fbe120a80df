package operating

import (
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// Two of three replicas are a majority, whatever has become of a member without data.
func TestDeadStandbyCountsInNoMajority(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 3)
	standby := process.New(t, "n4", "cluster.auto_join=false", "cluster.join="+nodes[0].Gossip).Start()
	awaitStatus(t, nodes[0], "waits without data")
	standby.Stop()
	awaitLevel(t, nodes)
	nodes[1].Stop()
	c := process.Dial(t, nodes[0].Client)
	c.Expect("SET k v", "OK")
	for _, command := range []string{"CONFIG SET notify-keyspace-events Ex", "ACL SETUSER shop on >p ~* +@all", "FUNCTION FLUSH", "FLUSHDB"} {
		c.Expect(command, "OK")
	}

	// It gets all that it has missed.
	c = login(t, standby.Start(), "shop p")
	awaitReply(t, c, "GET k", "(nil)")
	c.Expect("CONFIG GET notify-keyspace-events", "[notify-keyspace-events xE]")
}
