package operating

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// Sentinel and CLUSTER SLOTS name nodes of the client's data centre, also while the other one is away.
func TestClientsGetNodesOfTheirDataCentre(t *testing.T) {
	need.Long(t)
	t.Parallel()
	var nodes []*process.Node
	var sentinels, ports []string
	for i, dc := range []string{"east", "east", "west", "west"} {
		sentinels = append(sentinels, process.FreeAddress(t))
		nodes = append(nodes, process.New(t, fmt.Sprint("n", i), slices.Concat(smallDynamo, []string{"node.dc=" + dc,
			"sentinel.listen=" + sentinels[i], "sentinel.as_replica=true", "replication.per_dc=east=2,west=2", "replication.r=local_quorum", "replication.w=local_quorum"})...))
		ports = append(ports, strings.Split(nodes[i].Client, ":")[1])
	}
	for _, n := range nodes {
		n.Settings = append(n.Settings, "cluster.join="+strings.Join([]string{nodes[0].Gossip, nodes[1].Gossip, nodes[2].Gossip, nodes[3].Gossip}, ","))
		n.Launch()
	}
	process.AwaitAll(t, nodes)
	mustRun(t, "cluster", "prefer", "local", "--yes", "--admin.listen="+nodes[0].Admin)
	process.AwaitAll(t, nodes)

	expectOwn := func(i int) {
		t.Helper()
		first := i - i%2
		client, sentinel := process.Dial(t, nodes[i].Client), process.Dial(t, sentinels[i])
		awaitReply(t, sentinel, "SENTINEL master mymaster", "num-slaves 1")
		awaitReply(t, sentinel, "SENTINEL ckquorum mymaster", "OK")
		for _, reply := range []string{sentinel.Do("SENTINEL", "masters") + sentinel.Do("SENTINEL", "replicas", "mymaster"), client.Do("CLUSTER", "SLOTS")} {
			named := slices.DeleteFunc(slices.Clone(ports), func(port string) bool { return !strings.Contains(reply, " "+port+" ") })
			if own := ports[first : first+2]; !slices.Equal(named, own) {
				t.Errorf("n%d names the ports %v, want %v: %s", i, named, own, reply)
			}
		}
	}
	for i := range nodes {
		expectOwn(i)
	}
	nodes[2].Kill()
	nodes[3].Kill()
	awaitReply(t, process.Dial(t, nodes[0].Client), "QUORUM CALL each_quorum - GET k", "-NOQUORUM")
	expectOwn(0)
	expectOwn(1)
}
