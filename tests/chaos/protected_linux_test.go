package chaos

import (
	"context"
	"net/http"
	"os"
	"strings"
	"testing"

	"kvstore/tests/lab"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

// TestProtectedMode checks protected mode. A node without a password that listens on other
// interfaces serves only its own machine. With a password and a secret it serves all machines, and
// so does a cluster.
func TestProtectedMode(t *testing.T) {
	need.Root(t)
	network, err := lab.New()
	if err != nil {
		t.Fatal(err)
	}
	defer network.Close()
	ctx, cancel := context.WithTimeout(t.Context(), lab.Patience)
	defer cancel()
	start := func(name string, others []*lab.Node, settings ...string) *lab.Node {
		t.Helper()
		h, err := network.Add()
		if err != nil {
			t.Fatal(err)
		}
		n := lab.NewNode(h, process.Binary(), t.TempDir(), name, others, append(settings, "server.protected_mode=auto")...)
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(n.Kill)
		return n
	}
	ping := func(n *lab.Node, password string) string {
		t.Helper()
		c, err := lab.Dial(n.Client, lab.Patience)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		command := []string{"PING"}
		if password != "" {
			command = []string{"AUTH", password}
		}
		reply, err := c.Do(lab.Patience, command...)
		if err != nil {
			t.Fatal(err)
		}
		return reply.String()
	}

	open := start("open", nil)
	if err := open.AwaitReady(ctx); err != nil {
		t.Fatal(err)
	}
	if reply := ping(open, ""); !strings.Contains(reply, "DENIED") || !strings.Contains(reply, "server.requirepass") {
		t.Errorf("a client of another machine got %s", reply)
	}
	for _, c := range []struct {
		method, path string
		want         int
	}{{"GET", "/metrics", 200}, {"GET", "/v1/nodes", 200}, {"GET", "/debug/pprof/cmdline", 403}, {"POST", "/v1/repair", 403}} {
		request, err := http.NewRequestWithContext(ctx, c.method, "http://"+open.Admin+c.path, strings.NewReader("{}"))
		if err != nil {
			t.Fatal(err)
		}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != c.want {
			t.Errorf("%s %s: %d, want %d", c.method, c.path, response.StatusCode, c.want)
		}
	}
	stranger := start("stranger", []*lab.Node{open})
	if err := stranger.Await(ctx, "it says why it is not let in", func() bool {
		text, err := os.ReadFile(stranger.Log())
		return err == nil && strings.Contains(string(text), "set the same cluster.secret on all nodes")
	}); err != nil {
		t.Error(err)
	}

	closed := []string{"server.requirepass=p", "cluster.secret=" + strings.Repeat("A", 43) + "="}
	nodes := []*lab.Node{start("n1", nil, closed...)}
	nodes = append(nodes, start("n2", nodes, closed...))
	if err := lab.AwaitWhole(ctx, nodes); err != nil {
		t.Error(err)
	}
	if reply := ping(nodes[1], "p"); !strings.Contains(reply, "OK") {
		t.Errorf("with the password a client got %s", reply)
	}
}
