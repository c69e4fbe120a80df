package script

import (
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

func TestLargeTransactionIsRefusedOrLogged(t *testing.T) {
	need.Long(t)
	t.Parallel()
	const setting, refusal = "replication.refuse_large_transactions", "-ERR the transaction writes more than 4 MiB"
	nodes, large := process.Cluster(t, 3, setting+"=true"), strings.Repeat("x", 5<<20)
	if got := process.Dial(t, nodes[0].Client).Do("SET", "built", large); got != "OK" {
		t.Fatal(got)
	}
	for _, n := range nodes[:2] { // one of them forwards
		c := process.Dial(t, n.Client)
		c.Send("SET before 1", "RENAME built live", "MSET a 1 b 1")
		if before, got, after := c.Next(), c.Next(), c.Next(); before+after != "OKOK" || !strings.HasPrefix(got, refusal) {
			t.Errorf("the pipeline at %s: %s, %s, %s", n.Name, before, got, after)
		}
		c.Send("MULTI", "INCR a", "COPY built live")
		c.ExpectNext("OK", "QUEUED", "QUEUED")
		c.ExpectPrefix("EXEC", refusal)
		c.Expect("MGET a live", "[1 (nil)]")
	}
	for _, n := range nodes {
		process.Dial(t, n.Client).Expect("CONFIG SET "+setting+" false", "OK")
	}
	process.Dial(t, nodes[0].Client).Expect("RENAME built live", "OK")
	logs := func() string { return nodes[0].Output() + nodes[1].Output() + nodes[2].Output() }
	process.Await(t, func() bool { return strings.Contains(logs(), "too large to be all or nothing") }, logs)
}
