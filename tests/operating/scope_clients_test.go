package operating

import (
	"strconv"
	"strings"
	"syscall"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// redirected returns a client of one node whose invalidations go to a listener at another.
func redirected(t *testing.T, from, to *process.Node, options string) (reader, listener *process.Conn) {
	t.Helper()
	reader, listener = process.Dial(t, from.Client), process.Dial(t, to.Client)
	id := listener.Do("CLIENT", "ID")
	listener.Do("SUBSCRIBE", "__redis__:invalidate")
	reader.Expect("CLIENT TRACKING ON REDIRECT "+id+options, "OK")
	return reader, listener
}

const dropAll = "[message __redis__:invalidate (nil)]"

// checkIDs names clients of the node there at the node here.
func checkIDs(t *testing.T, here, there *process.Node) {
	t.Helper()
	c, other := process.Dial(t, here.Client), process.Dial(t, there.Client)
	for _, options := range []string{"", " BCAST PREFIX ca"} {
		reader, listener := redirected(t, here, there, options)
		got := dropAll
		for got == dropAll { // as after each change of the connections between nodes
			reader.Do("GET", "cached")
			other.Expect("SET cached 1", "OK")
			got = listener.Next()
		}
		if got != "[message __redis__:invalidate [cached]]" {
			t.Errorf("with %q the listener got %s", options, got)
		}
		listener.Close()
		process.Await(t, func() bool {
			pipe(t, reader, "GET cached", "SET cached 2")
			return strings.Contains(reader.Do("CLIENT", "TRACKINGINFO"), "broken_redirect")
		}, func() string { return "the reader does not learn that its listener is gone" })
	}
	id := other.Do("CLIENT", "ID")
	if n, err := strconv.ParseUint(id, 10, 53); err != nil {
		t.Errorf("a double cannot hold the ID %d: %v", n, err)
	}
	other.Send("BLPOP jobs 0")
	awaitReply(t, c, "CLIENT LIST ID "+id, "flags=b")
	c.Expect("CLIENT UNBLOCK "+id+" ERROR", "1")
	other.ExpectNext("-UNBLOCKED client unblocked via CLIENT UNBLOCK")
	c.Send("MULTI", "CLIENT KILL ID "+id, "ECHO after", "EXEC")
	if c.ExpectNext("OK", "QUEUED", "QUEUED", "[1 after]"); !other.Closed() {
		t.Error("CLIENT KILL has not closed its client")
	}
}

func TestAnIDNamesItsClientAtEveryNode(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 3, "server.scope=node")
	checkIDs(t, nodes[0], nodes[1])
	c, former := process.Dial(t, nodes[0].Client), process.Dial(t, nodes[2].Client).Do("CLIENT", "ID")
	if list := c.Do("CLIENT", "LIST"); strings.Contains(list, former) {
		t.Errorf("with the scope node, the list has a client of another node: %s", list)
	}

	_, listener := redirected(t, nodes[2], nodes[1], "")
	nodes[2].Kill()
	listener.ExpectNext(dropAll)
	checkIDs(t, nodes[1], nodes[0])

	nodes[2].Start()
	process.AwaitAll(t, nodes)
	for range 20 {
		process.Dial(t, nodes[2].Client).Do("PING")
	}
	c.Expect("CLIENT KILL ID "+former, "0")
	c.ExpectPrefix("CLIENT TRACKING ON REDIRECT "+former, "-ERR The client ID you want redirect to does not exist")
}

// checkClientsOf sends commands on all clients to the first of some nodes.
func checkClientsOf(t *testing.T, nodes []*process.Node, user string) {
	t.Helper()
	c := process.Dial(t, nodes[0].Client)
	var worker *process.Conn
	for _, n := range nodes {
		worker = process.Dial(t, n.Client)
		worker.Expect("AUTH "+user+" any", "OK")
	}
	awaitReply(t, c, "CLIENT LIST", " user=") // it fails until a node that hangs counts as down
	if list := c.Do("CLIENT", "LIST"); strings.Count(list, " user="+user) != len(nodes) {
		t.Errorf("want %d clients of %s in %s", len(nodes), user, list)
	}
	c.ExpectPrefix("CLIENT PAUSE soon", "-ERR timeout")
	c.Expect("CLIENT PAUSE 600000 WRITE", "OK")
	worker.Send("SET k v")
	awaitReply(t, c, "CLIENT LIST", "flags=b")
	c.Expect("CLIENT UNPAUSE", "OK")
	worker.ExpectNext("OK")
	idle := process.Dial(t, nodes[1].Client)
	idle.Do("PING")
	c.Expect("CLIENT KILL "+idle.LocalAddr().String(), "OK")
	if c.Expect("CLIENT KILL USER "+user, strconv.Itoa(len(nodes))); !worker.Closed() {
		t.Error("a client of the user is left")
	}
}

func TestClientCoversTheCluster(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 3)
	pipe(t, process.Dial(t, nodes[0].Client), "ACL SETUSER well on nopass ~* +@all", "ACL SETUSER hung on nopass ~* +@all", "ACL SETUSER dead on nopass ~* +@all")
	checkClientsOf(t, nodes, "well")
	nodes[2].Signal(syscall.SIGSTOP)
	checkClientsOf(t, nodes[:2], "hung")
	nodes[2].Kill()
	checkClientsOf(t, nodes[:2], "dead")
	checkIDs(t, nodes[0], nodes[1])
}

func TestMonitorFollowsTheScope(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 2)
	monitor, other := process.Dial(t, nodes[0].Client), process.Dial(t, nodes[1].Client)
	monitor.Expect("MONITOR", "OK")
	other.Expect("ECHO elsewhere", "elsewhere")
	if line := monitor.Next(); !strings.HasSuffix(line, `"ECHO" "elsewhere"`) {
		t.Errorf("the monitor shows %s", line)
	}
}
