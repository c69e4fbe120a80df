package browser

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"kvstore/tests/lab"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

// startRedis starts three nodes with the profile redis. It returns the leader first.
func startRedis(t *testing.T, network *lab.Net, p *Page) []*lab.Node {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var nodes []*lab.Node
	for i := range 3 {
		host, err := network.Add()
		must(t, err)
		n := lab.NewNode(host, process.Binary(), t.TempDir(), fmt.Sprint("n", i+1), nodes)
		must(t, n.Start())
		t.Cleanup(n.Kill)
		nodes = append(nodes, n)
	}
	must(t, lab.AwaitWhole(ctx, nodes))
	p.Open("http://" + nodes[0].Admin + "/")
	p.Await("#facts", "profile redis · leader n")
	facts := p.Text("#facts")
	at := slices.IndexFunc(nodes, func(n *lab.Node) bool { return strings.Contains(facts, "leader "+n.Name) })
	return append(nodes[at:], nodes[:at]...)
}

// mixedLoad sends single commands, transactions and scripts on 20 keys until the test ends.
func mixedLoad(t *testing.T, n *lab.Node) {
	repeat(t, n.Client, func(i int) [][]string {
		key := fmt.Sprint("page:", i%20)
		return [][][]string{
			{{"set", key, "v"}},
			{{"mget", key, "absent"}, {"set", key, "v"}},
			{{"multi"}, {"get", key}, {"set", key, "v"}, {"exec"}},
			{{"eval", "return redis.call('set', KEYS[1], 'v')", "1", key}},
		}[i%4]
	})
}

// TestConsoleOfOneRedis kills the leader, and then the second node.
func TestConsoleOfOneRedis(t *testing.T) {
	need.Root(t)
	need.Machine(t, "Chromium")
	network, p := start(t)
	nodes := startRedis(t, network, p)
	leader, other := nodes[0], nodes[1]

	mixedLoad(t, other)
	p.Open("http://" + other.Admin + "/")
	p.Await("#facts", "leader "+leader.Name)
	p.Await("#total-errors", "no reply is an error")
	p.Await("#total-keys", "Keys20in all databases")
	p.Await("#total-stored", "reserved")
	p.Await("#total-living.good", "100%")
	p.Await("#tiles:not(:has(.caveat))", "no missed write is waiting")
	p.Await("#total-p50 strong", "s")
	p.Await("#total-p99 strong", "s")
	p.Await("#hot", "database 0 · leader "+leader.Name)
	p.Await("#total-requests", " others") // MULTI
	const turns = `[...document.querySelectorAll('.band')].map((b) => (b.getTotalLength() / Math.PI / b.getBBox().width).toFixed(2)).join()`
	if got := p.Eval(turns); !strings.Contains(got, "1.00,1.00,1.00") {
		t.Errorf("the replicas of the one partition cover %s of the ring", got)
	}
	inspect(t, p, "redis-healthy")

	leader.Kill()
	p.Await("#events", "Failover: ")
	p.Await("#events", "took the lead from "+leader.Name)
	p.Await("#total-living.warning", "one more failure would stop the cluster")
	p.Await("#problems", "one more failure would stop the cluster")
	p.Await("#outlook", "No data is at risk: the other nodes have every write that was acknowledged at the default level. Start "+leader.Name)
	p.Await("#total-stored", "no figure from "+leader.Name)
	p.Await("#total-keys", "Keys20in all databasesestimated: no figure from "+leader.Name)
	inspect(t, p, "redis-one-dead")

	nodes[2].Kill()
	p.Await("#total-living.critical", "no partition has a quorum")
	p.Await("#total-errors.critical", "NOQUORUM")
	p.Await("#total-requests.critical", "second0every request fails")
	p.Await("#total-p50", "–no request is served")
	p.Await("#total-hints.warning .caveat", "no figure from n")
	p.Await("#total-stored strong", "≥")
	p.Await("#nodes", " fail")
	p.Await("#outlook", "do not return with their disks")
	p.Await("#hot", "These rates include requests that fail.")
	p.Await("#hot li:nth-child(3)", "No quorum: its writes are refused.")
	if facts := p.Text("#facts"); strings.Contains(facts, "leader") {
		t.Errorf("the last node shows %q", facts)
	}
	inspect(t, p, "redis-two-dead")
	tabTo(t, p, "#total-p99 [data-guide]")
	p.Press("Enter")
	p.Await("#guide[open]", "go down this table")
	p.Await("#problems li:first-child", "Half of the nodes or more are unreachable")
	p.Eval("document.querySelector('#problems [data-guide]').click()")
	p.Await("#guide[open]", "Start the dead nodes")
}

// TestConsoleWithoutKeys has a client that only checks the health, while one node after another dies.
func TestConsoleWithoutKeys(t *testing.T) {
	need.Root(t)
	need.Machine(t, "Chromium")
	network, p := start(t)
	nodes := startRedis(t, network, p)
	first, last := nodes[0], nodes[1]
	repeat(t, last.Client, func(int) [][]string { return [][]string{{"ping"}, {"dbsize"}} })
	p.Open("http://" + first.Admin + "/")
	p.Await("#total-requests", " others")
	p.Await("#tiles:not(:has(.caveat))", "in the server, without the network")

	first.Kill()
	p.Await("#summary", first.Name+" does not answer")
	p.Await("#offline a[href='http://"+last.Admin+"/']", last.Name)

	nodes[2].Kill()
	p.Open("http://" + last.Admin + "/")
	p.Await("#total-p50", "–no request is served")
}
