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

func TestConsoleOfOneRedis(t *testing.T) {
	need.Root(t)
	need.Machine(t, "Chromium")
	network, p := start(t)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var nodes []*lab.Node
	for i := range 3 {
		host, err := network.Add()
		must(t, err)
		n := lab.NewNode(host, process.Binary(), t.TempDir(), fmt.Sprint("n", i+1), nodes, "cluster.profile=redis")
		must(t, n.Start())
		t.Cleanup(n.Kill)
		nodes = append(nodes, n)
	}
	must(t, lab.AwaitWhole(ctx, nodes))
	p.Open("http://" + nodes[0].Admin + "/")
	p.Await("#facts", "profile redis · leader n")
	facts := p.Text("#facts")
	at := slices.IndexFunc(nodes, func(n *lab.Node) bool { return strings.Contains(facts, "leader "+n.Name) })
	leader, other := nodes[at], nodes[(at+1)%3]

	load(t, other)
	p.Open("http://" + other.Admin + "/")
	p.Await("#facts", "leader "+leader.Name)
	p.Await("#total-p50 strong", "s")
	p.Await("#total-p99 strong", "s")
	const turns = `[...document.querySelectorAll('.band')].map((b) => (b.getTotalLength() / Math.PI / b.getBBox().width).toFixed(2)).join()`
	if got := p.Eval(turns); !strings.Contains(got, "1.00,1.00,1.00") {
		t.Errorf("the replicas of the one partition cover %s of the ring", got)
	}
	leader.Kill()
	p.Await("#events", "Failover: ")
	p.Await("#events", "took the lead from "+leader.Name)
	tabTo(t, p, "#total-p99 [data-guide]")
	p.Press("Enter")
	p.Await("#guide[open]", "go down this table")
}
