package script

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// newLimitedNode prepares a node that runs under ulimit. limit consists of an option and a number.
func newLimitedNode(t *testing.T, name, limit string, settings ...string) *process.Node {
	return process.New(t, name, settings...).Under("sh", "-c", "ulimit "+limit+` && exec "$@"`, "sh")
}

// maxClients returns the node's value of maxclients.
func maxClients(t *testing.T, c *process.Conn) int {
	t.Helper()
	n, err := strconv.Atoi(strings.TrimSuffix(strings.TrimPrefix(c.Do("CONFIG", "GET", "maxclients"), "[maxclients "), "]"))
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// TestLeakedConnections opens connections and never closes them. They must exhaust only the
// clients' share of the limit for open files. The node can still create files, and other nodes can
// connect.
func TestLeakedConnections(t *testing.T) {
	need.Long(t)
	t.Parallel()
	n := newLimitedNode(t, "n1", "-n 256", "storage.memtable_size=1MiB").Start()
	active := process.Dial(t, n.Client)
	most := maxClients(t, active)
	if most < 64 || most >= 256 || !strings.Contains(n.Output(), "server.maxclients is lowered") {
		t.Errorf("with 256 files maxclients is %d", most)
	}
	var leaked []net.Conn
	defer func() {
		for _, c := range leaked {
			c.Close()
		}
	}()
	for range 300 {
		c, err := net.DialTimeout("tcp", n.Client, 10*time.Second)
		if err != nil {
			t.Fatalf("after %d connections: %v", len(leaked), err)
		}
		leaked = append(leaked, c)
	}
	full := func() bool {
		return strings.Contains(active.Do("INFO", "clients"), fmt.Sprintf("connected_clients:%d\r\n", most))
	}
	process.Await(t, full, func() string { return "the clients are not connected: " + active.Do("INFO", "clients") })
	value := strings.Repeat("v", 20_000)
	for i := range 300 { // six memtables
		if got := active.Do("SET", fmt.Sprint("key", i), value); got != "OK" {
			t.Fatalf("write %d beside %d idle clients: %s", i, most, got)
		}
	}
	other := process.New(t, "n2", "cluster.join="+n.Gossip).Start()
	process.AwaitAll(t, []*process.Node{n, other})

	active.ExpectPrefix("CONFIG SET maxclients 5000", "-ERR CONFIG SET failed (possibly related to argument 'maxclients') - ")
	active.Expect("CONFIG SET maxclients 10", "OK")
	active.Expect(fmt.Sprint("CONFIG SET maxclients ", most), "OK")
	active.ExpectPrefix(fmt.Sprint("CONFIG SET maxclients ", most+1), "-ERR ")
}

// TestSoftLimitIsRaised checks that a node raises the soft limit, which shells set low, to the
// hard limit.
func TestSoftLimitIsRaised(t *testing.T) {
	need.Long(t)
	t.Parallel()
	n := newLimitedNode(t, "n1", "-Sn 256").Start()
	if most := maxClients(t, process.Dial(t, n.Client)); most < 500 {
		t.Errorf("maxclients is %d", most)
	}
}
