package operating

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"kvstore/config"
	"kvstore/tests/lab"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

// startHAProxy runs the example of the manual in front of three nodes, and returns its address. options are added
// to those of each server.
func startHAProxy(t *testing.T, nodes []*process.Node, options ...string) string {
	t.Helper()
	return startHAProxyWithLog(t, t.Output(), nodes, options...)
}

func startHAProxyWithLog(t *testing.T, log io.Writer, nodes []*process.Node, options ...string) string {
	t.Helper()
	_, example, _ := strings.Cut(projectFile(t, "docs/use/clients.md"), "```haproxy\n")
	example, _, _ = strings.Cut(example, "```")
	address := process.FreeAddress(t)
	example = strings.Replace(example, "bind :6379", "bind "+address, 1)
	for i, n := range nodes {
		example = strings.Replace(example, fmt.Sprintf("10.0.0.%d:6379", i+1), n.Client, 1)
	}
	if !strings.Contains(example, address) || strings.Contains(example, "10.0.0.") {
		t.Fatalf("the example has other addresses than the test replaces:\n%s", example)
	}
	var limit int
	_, rest, _ := strings.Cut(example, "default-server maxconn")
	if _, err := fmt.Sscan(rest, &limit); err != nil || limit >= config.Default().Server.Maxclients {
		t.Errorf("the example lets clients take the place of its checks: maxconn is %d, %v", limit, err)
	}
	example = strings.Replace(example, "default-server", "default-server "+strings.Join(options, " "), 1)
	file := filepath.Join(t.TempDir(), "haproxy.cfg")
	if err := os.WriteFile(file, []byte(example), 0o600); err != nil {
		t.Fatal(err)
	}
	program, _ := exec.LookPath("haproxy") // Debian's is not in the path of ordinary users
	cmd := exec.CommandContext(t.Context(), cmp.Or(program, "/usr/sbin/haproxy"), "-db", "-n", "100", "-f", file)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		t.Fatalf("%v; tests/install installs it", err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test kills it
	return address
}

// awaitServers waits until several connections in a row can all write, and reach a number of nodes.
func awaitServers(t *testing.T, address string, want int) {
	t.Helper()
	var why string
	process.Await(t, func() bool {
		ports := make(map[string]bool)
		for range 6 {
			c, err := process.TryDial(t, address)
			if err != nil {
				why = err.Error()
				return false
			}
			defer c.Close()
			if reply, err := c.Try("SET", "k", "v"); reply != "OK" {
				why = fmt.Sprint("SET: ", reply, err)
				return false
			}
			ports[portOf(c)] = true
		}
		why = fmt.Sprintf("clients reach %d nodes, want %d", len(ports), want)
		return len(ports) == want
	}, func() string { return why })
}

// portOf tells which node serves a connection.
func portOf(c *process.Conn) string {
	port, _ := c.Try("CONFIG", "GET", "port")
	return port
}

// The third node can join only through the second, which starts late.
func TestHAProxySendsClientsToNodesWithARing(t *testing.T) {
	need.Machine(t, "HAProxy")
	t.Parallel()
	first := process.New(t, "n1").Start()
	second := process.New(t, "n2", "cluster.join="+first.Gossip)
	third := process.New(t, "n3", "cluster.join="+second.Gossip)
	third.Launch()
	var c *process.Conn
	var err error
	process.Await(t, func() bool { c, err = process.TryDial(t, third.Client); return err == nil }, func() string { return err.Error() })
	awaitReply(t, c, "PING", "-LOADING")
	awaitReply(t, c, "HEALTH", "unavailable")
	awaitReply(t, c, "ROLE", "-CLUSTERDOWN")
	awaitReply(t, c, "INFO replication", "role:unavailable")

	address := startHAProxy(t, []*process.Node{first, second, third})
	awaitServers(t, address, 1)
	second.Start()
	awaitServers(t, address, 3)
}

// A node in server.stop_delay gets no new clients, and keeps the ones that it has.
func TestHAProxyDrainsANodeThatStops(t *testing.T) {
	need.Machine(t, "HAProxy")
	t.Parallel()
	nodes := process.Cluster(t, 3, "server.stop_delay=10m")
	address, port := startHAProxy(t, nodes), portOf(process.Dial(t, nodes[0].Client))
	awaitServers(t, address, 3)
	c := process.Dial(t, address)
	for portOf(c) != port {
		c = process.Dial(t, address)
	}
	nodes[0].Signal(syscall.SIGTERM)
	awaitServers(t, address, 2)
	c.Expect("SET k v", "OK")
}

// The nodes announce addresses that the export cannot reach, as in a network of containers.
func TestWayBackNeedsOnlyTheProxy(t *testing.T) {
	need.Machine(t, "HAProxy")
	t.Parallel()
	nodes := process.Cluster(t, 3, "server.announce="+process.FreeAddress(t))
	proxy, address, dir := startHAProxy(t, nodes), process.FreeAddress(t), t.TempDir()
	redis := &lab.Server{Name: "redis-server", Dir: t.TempDir()}
	if err := redis.RunRedis(t.Context(), address); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(redis.Kill)
	awaitServers(t, proxy, 3)
	export := &lab.Server{Name: "export", Dir: dir, Output: t.Output(),
		Command: []string{process.Binary(), "export", "--from", proxy, "--to", address, "--follow"}}
	if err := export.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(export.Kill)
	copied := process.Dial(t, address)
	awaitReply(t, copied, "GET k", "v")
	mustRun(t, "move", "finish", "--dir", filepath.Join(dir, "kvstore-move"))
	for _, n := range nodes {
		process.Dial(t, n.Client).Send("SET late 1")
		awaitReply(t, process.Dial(t, n.Client), "INFO clients", "blocked_clients:1")
	}
	for _, n := range nodes {
		n.Kill()
	}
	if process.Await(t, func() bool { return !export.Running() }, func() string { return "the export goes on" }); export.ExitCode() != 0 {
		t.Error("the export is not complete")
	}
}
