package compat

import (
	"bufio"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// sentinelClient is a program that writes for each line, and prints the port of its master or "error".
type sentinelClient struct {
	name string
	in   io.Writer
	out  *bufio.Reader
}

func (c sentinelClient) await(t *testing.T, master func() *process.Node) {
	t.Helper()
	var got, want string
	process.Await(t, func() bool {
		_, want, _ = strings.Cut(master().Client, ":") // the end of a probation can change it
		fmt.Fprintln(c.in)
		var err error
		if got, err = c.out.ReadString('\n'); err != nil {
			t.Fatalf("%s has ended", c.name)
		}
		return strings.TrimSpace(got) == want
	}, func() string { return fmt.Sprintf("%s writes to %s, want %s", c.name, got, want) })
}

// TestSentinelClients takes clients through the kill and the restart of their node, and through an
// orderly restart of the others, which leads them back to the first.
func TestSentinelClients(t *testing.T) {
	need.Machine(t, "the clients of tests/install")
	t.Parallel()
	const password = "only for Sentinels"
	var nodes []*process.Node
	var ports []string
	for i := range 3 {
		ports = append(ports, process.FreeAddress(t))
		n := process.New(t, fmt.Sprint("n", i), "sentinel.listen="+ports[i], "sentinel.requirepass="+password)
		if i > 0 {
			n.Settings = append(n.Settings, "cluster.join="+nodes[0].Gossip)
		}
		nodes = append(nodes, n.Start())
	}
	process.AwaitAll(t, nodes)
	// master waits until the running nodes know each other, and all name the same one of them.
	master := func(running ...*process.Node) (named *process.Node) {
		process.Await(t, func() bool {
			var answers []string
			for _, n := range running {
				c := process.Dial(t, ports[slices.Index(nodes, n)])
				c.ExpectPrefix("SENTINEL masters", "-NOAUTH")
				expectCall(t, c, "OK", "AUTH", password)
				answers = append(answers, c.Do("SENTINEL", "get-master-addr-by-name", "mymaster")+fmt.Sprint(strings.Count(c.Do("SENTINEL", "sentinels", "mymaster"), "runid")))
				c.Close()
			}
			at := slices.IndexFunc(running, func(n *process.Node) bool {
				return answers[0] == fmt.Sprint("[", strings.Replace(n.Client, ":", " ", 1), "]", len(running)-1)
			})
			named = running[max(at, 0)]
			return at >= 0 && len(slices.Compact(answers)) == 1
		}, func() string { return "the nodes name no common master" })
		return named
	}
	first := master(nodes...)
	var clients []sentinelClient
	for name, command := range map[string][]string{
		"go-redis": {goredis(t), "sentinel"}, "redis-py": python(t, "sentinel"), "redis-rb": {program(t, "ruby", "ruby-redis"), "ruby/sentinel.rb"},
		"ioredis": append(node(t, "sentinel"), "ioredis"), "node-redis": append(node(t, "sentinel"), "node-redis"),
	} {
		cmd := exec.CommandContext(t.Context(), command[0], slices.Concat(command[1:], []string{password}, ports)...)
		in, _ := cmd.StdinPipe()
		out, _ := cmd.StdoutPipe()
		if cmd.Stderr = t.Output(); cmd.Start() != nil {
			t.Fatalf("%s does not start", name)
		}
		t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test has killed it
		clients = append(clients, sentinelClient{name, in, bufio.NewReader(out)})
	}
	allFollow := func(running ...*process.Node) {
		t.Helper()
		for _, c := range clients {
			c.await(t, func() *process.Node { return master(running...) })
		}
	}
	without := func(gone *process.Node) []*process.Node {
		return slices.DeleteFunc(slices.Clone(nodes), func(n *process.Node) bool { return n == gone })
	}
	allFollow(nodes...)
	first.Kill()
	allFollow(without(first)...)
	first.Start()
	allFollow(nodes...)
	for _, next := range without(first) {
		next.Stop()
		allFollow(without(next)...)
		next.Start()
		master(nodes...)
	}
	allFollow(nodes...)
}
