package operating

import (
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

func awaitReply(t *testing.T, c *process.Conn, command, want string) {
	t.Helper()
	var got string
	process.Await(t, func() bool { got = c.Do(strings.Fields(command)...); return strings.Contains(got, want) },
		func() string { return fmt.Sprintf("%s: %s, want %s", command, got, want) })
}

// A node cannot tell peers that stand still from a cut.
func TestCutOffNodeDrawsNoClients(t *testing.T) {
	need.Long(t)
	t.Parallel()
	var nodes []*process.Node
	var sentinel string
	for i := range 3 {
		sentinel = process.FreeAddress(t)
		n := process.New(t, fmt.Sprint("n", i), process.Dynamo, "sentinel.listen="+sentinel, "sentinel.requirepass=secret", "sentinel.user=watcher", "sentinel.as_replica=true")
		if i > 0 {
			n.Settings = append(n.Settings, "cluster.join="+nodes[0].Gossip)
		}
		nodes = append(nodes, n.Start())
	}
	process.AwaitAll(t, nodes)
	c, s := process.Dial(t, nodes[2].Client), process.Dial(t, sentinel)
	awaitReply(t, c, "ACL SETUSER app on >own", "OK")
	s.ExpectPrefix("AUTH app secret", "-WRONGPASS")
	s.Expect("AUTH app own", "OK")
	s.Expect("AUTH watcher secret", "OK")
	awaitReply(t, s, "SENTINEL master mymaster", "num-slaves 2")
	_, port, _ := strings.Cut(nodes[2].Client, ":")
	offered := func() string {
		return s.Do("SENTINEL", "masters") + s.Do("SENTINEL", "replicas", "mymaster") + s.Do("SENTINEL", "get-master-addr-by-name", "mymaster")
	}
	if got := offered(); !strings.Contains(got, "port "+port) {
		t.Errorf("a healthy node is not offered: %s", got)
	}

	for _, n := range nodes[:2] {
		n.Signal(syscall.SIGSTOP)
	}
	awaitReply(t, c, "ROLE", "-NOQUORUM")
	awaitReply(t, s, "SENTINEL ckquorum mymaster", "-")
	if got := offered(); strings.Contains(got, " "+port) {
		t.Errorf("the Sentinel offers its own node: %s", got)
	}
	if got := c.Do("CLUSTER", "SLOTS"); strings.Contains(got, "127.0.0.1 "+port) || !strings.Contains(got, " 16383 ") {
		t.Errorf("CLUSTER SLOTS: %s", got)
	}
	for command, want := range map[string]string{
		"CLUSTER NODES": " connected\n", "CLUSTER SHARDS": "slots [] nodes [[id " + c.Do("CLUSTER", "MYID"),
		"CLUSTER INFO": "cluster_state:fail", "INFO replication": "role:unavailable",
	} {
		awaitReply(t, c, command, want)
	}
	ready, err := http.Get("http://" + nodes[2].Admin + "/readyz")
	if err != nil || ready.StatusCode != http.StatusServiceUnavailable {
		t.Fatalf("/readyz: %v, %v", ready, err)
	}
	ready.Body.Close()

	// At these levels it can serve alone.
	c.Expect("CONFIG SET replication.w one", "OK")
	c.ExpectPrefix("ROLE", "-NOQUORUM")
	c.Expect("CONFIG SET replication.r one", "OK")
	awaitReply(t, c, "ROLE", "master")
	awaitReply(t, s, "SENTINEL get-master-addr-by-name mymaster", port)
}
