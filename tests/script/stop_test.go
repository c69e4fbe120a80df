package script

import (
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// TestStopInTime checks that SIGTERM ends a node in order within server.drain_timeout, whatever
// clients and other nodes do.
func TestStopInTime(t *testing.T) {
	need.Long(t)
	// The cases overlap only with each other, because they have timeouts.
	const drain = 10 * time.Second // the default
	for name, prepare := range map[string]func(t *testing.T, n *process.Node){
		"clients that do not read": func(t *testing.T, n *process.Node) {
			// The reply exceeds the kernel's buffers. The value is small, because closing waits until it is on the disk.
			process.Dial(t, n.Client).Expect("SET k "+strings.Repeat("x", 64<<10), "OK")
			send(t, n.Client, "MGET"+strings.Repeat(" k", 512)+"\r\n")
		},
		"an HTTP request that runs for a minute": func(t *testing.T, n *process.Node) {
			send(t, n.Admin, "GET /debug/pprof/profile?seconds=60 HTTP/1.1\r\nHost: localhost\r\n\r\n")
		},
		"peers that hang": func(t *testing.T, n *process.Node) {
			nodes := []*process.Node{n}
			for _, name := range []string{"second", "third"} {
				nodes = append(nodes, process.New(t, name, "cluster.join="+n.Gossip).Start())
			}
			process.AwaitAll(t, nodes)
			for _, peer := range nodes[1:] {
				peer.Signal(syscall.SIGSTOP)
			}
			send(t, n.Client, "QUORUM SET W all TIMEOUT 60000\r\nSET k v\r\n")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := process.New(t, "n1", "server.drain_timeout="+drain.String()).Start()
			prepare(t, n)
			time.Sleep(200 * time.Millisecond) // then the request is in progress; no event outside the node signals this
			began := time.Now()
			n.Stop()
			if took := time.Since(began); took > drain+time.Second { // allows for a busy machine
				t.Errorf("the node took %v to end", took)
			}
		})
	}
}

// send writes to an address, and leaves the connection open and unread until the test ends.
func send(t *testing.T, address, text string) {
	t.Helper()
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	if _, err := io.WriteString(c, text); err != nil {
		t.Fatal(err)
	}
}
