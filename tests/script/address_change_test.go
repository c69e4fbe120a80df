package script

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// sendsTo reports whether a node sends requests to another node, given by name.
func sendsTo(n *process.Node, name string) bool {
	response, err := http.Get("http://" + n.Admin + "/v1/nodes")
	if err != nil {
		return false
	}
	defer response.Body.Close()
	var list struct {
		Nodes []struct {
			Name, State string
			Connected   bool
		}
	}
	if json.NewDecoder(response.Body).Decode(&list) != nil {
		return false
	}
	for _, seen := range list.Nodes {
		if seen.Name == name {
			return seen.Connected && seen.State == "alive"
		}
	}
	return false
}

// TestKilledNodeReturnsAtNewAddresses kills a node and restarts it at other addresses. The other
// nodes must use it at once, and not wait until they consider the old addresses dead. The time
// limit allows for a busy machine.
func TestKilledNodeReturnsAtNewAddresses(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 3, process.RedisCluster)
	killed := nodes[2]
	elsewhere := process.New(t, killed.Name, "cluster.join="+nodes[0].Gossip, "storage.dir="+killed.Data())
	killed.Kill()
	elsewhere.Start()
	began := time.Now()
	process.Await(t, func() bool { return sendsTo(nodes[0], killed.Name) && sendsTo(nodes[1], killed.Name) }, func() string { return "the node is not used again" })
	took := time.Since(began)
	t.Logf("used again after %v", took)
	if took > 5*time.Second {
		t.Errorf("the node was used again only %v after its return", took)
	}
	c := process.Dial(t, nodes[0].Client)
	if slots := c.Do("CLUSTER", "NODES"); !strings.Contains(slots, ":"+port(elsewhere.Client)+"@") || strings.Contains(slots, ":"+port(killed.Client)+"@") {
		t.Errorf("clients are redirected to the old address: %s", slots)
	}
}
