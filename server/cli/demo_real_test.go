package cli

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"
)

// ask sends an inline command to a node. It returns the first line of the reply, or the bulk
// string.
func ask(t *testing.T, n *demoNode, command string) string {
	t.Helper()
	c, err := net.DialTimeout("tcp", n.config.Server.Listen, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	fmt.Fprintf(c, "%s\r\n", command)
	in := bufio.NewReader(c)
	line, err := in.ReadString('\n')
	if err == nil && strings.HasPrefix(line, "$") && line != "$-1\r\n" {
		line, err = in.ReadString('\n')
	}
	if err != nil {
		t.Fatalf("%s: %s: %v", n.name, command, err)
	}
	return strings.TrimSpace(line)
}

// TestDemoOfRealNodes follows the tour of a demo with real nodes. Other nodes must return what one
// has written. The death of a node must have no effect, and the printed command must restart it. A
// second demo in the same directory must have the data.
func TestDemoOfRealNodes(t *testing.T) {
	dir := t.TempDir()
	r := startDemoOf(t, dir, roleVariable+"=kvstore")
	r.await("3 nodes are ready")
	r.await("Ctrl-C")
	nodes := r.demo.nodes
	for i := range 100 {
		if got := ask(t, nodes[i%3], fmt.Sprintf("SET key:%d %d", i, i)); got != "+OK" {
			t.Fatalf("SET %d: %s", i, got)
		}
	}
	if err := syscall.Kill(r.demo.children[2].pid(), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	line := r.await("n3 .* died: signal: killed")
	for i := range 100 {
		if got := ask(t, nodes[i%2], fmt.Sprintf("GET key:%d", i)); got != fmt.Sprint(i) {
			t.Errorf("GET %d with one node dead: %s", i, got)
		}
	}
	if got := ask(t, nodes[0], "SET while:dead yes"); got != "+OK" {
		t.Errorf("SET with one node dead: %s", got)
	}
	_, command, _ := strings.Cut(line, "to restart it: ")
	byHand := exec.Command("sh", "-c", "exec "+command)
	byHand.Env = append(os.Environ(), roleVariable+"=kvstore")
	if err := byHand.Start(); err != nil {
		t.Fatal(err)
	}
	r.await("n3 is back")
	if got := ask(t, nodes[2], "GET while:dead"); got != "yes" {
		t.Errorf("GET on the node that came back: %s", got)
	}
	r.signals <- os.Interrupt
	if rest := r.finish(); r.err != nil || strings.Contains(rest, "killed") {
		t.Errorf("ended with %v: %s", r.err, rest)
	}
	_ = byHand.Wait() // the tests of package cluster check how a node ends

	r = startDemoOf(t, dir, roleVariable+"=kvstore")
	r.await("Ctrl-C")
	for i := range 100 {
		if got := ask(t, r.demo.nodes[i%3], fmt.Sprintf("GET key:%d", i)); got != fmt.Sprint(i) {
			t.Errorf("GET %d in the second demo: %s", i, got)
		}
	}
	r.signals <- os.Interrupt
	r.finish()
}
