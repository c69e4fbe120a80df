package browser

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvstore/tests/lab"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

// markup is the name of a key, a client and a node.
const markup = "<script>alert(1)</script>"

// maxPolls is how many requests the page may need to catch up with kvstore status. They take less than
// two seconds on an idle machine; counting them keeps the test valid on a busy one.
const maxPolls = 4

// scene is a cluster whose first node serves the page.
type scene struct {
	*Page
	t     *testing.T
	nodes []*lab.Node
}

// follows waits until kvstore status prints text, and checks that the page shows it soon after.
func (s *scene) follows(selector, text string) {
	s.t.Helper()
	var since time.Time
	for deadline, polls := time.Now().Add(patience), 0; ; time.Sleep(100 * time.Millisecond) {
		status, _ := exec.Command(process.Binary(), "status", "--admin.listen="+s.nodes[0].Admin).CombinedOutput()
		says, shown := strings.Contains(string(status), text), s.Text(selector)
		if !says || since.IsZero() {
			since, polls = time.Now(), len(s.Requests)
		}
		switch {
		case says && strings.Contains(shown, text):
			s.t.Logf("%q: at most %v after kvstore status", text, time.Since(since).Round(time.Millisecond))
			return
		case len(s.Requests) > polls+maxPolls || time.Now().After(deadline):
			s.t.Fatalf("want %q; the page shows %q, and kvstore status prints\n%s", text, shown, status)
		}
	}
}

// repeat sends one pipeline after another until the test ends.
func repeat(t *testing.T, address string, pipeline func(i int) [][]string) {
	c, err := lab.Dial(address, patience)
	must(t, err)
	done := make(chan struct{})
	t.Cleanup(func() { c.Close(); <-done })
	go func() {
		defer close(done)
		_, err := c.Do(patience, "client", "setname", markup)
		for i := 0; err == nil; i++ {
			_, err = c.Pipeline(patience, pipeline(i)...)
			time.Sleep(20 * time.Millisecond)
		}
	}()
}

// load writes new keys and reads hot ones until the test ends.
func load(t *testing.T, n *lab.Node) {
	repeat(t, n.Client, func(i int) [][]string {
		batch := [][]string{{"set", fmt.Sprint("order:", i), strings.Repeat("private", 100)}}
		if i == 0 {
			batch = append(batch, []string{"set", markup, "private"})
		}
		for range 10 {
			batch = append(batch, []string{"get", markup}, []string{"get", markup}, []string{"get", "user:7"})
		}
		return batch
	})
}

func TestConsoleFollowsCluster(t *testing.T) {
	need.Root(t)
	need.Machine(t, "Chromium")
	network, p := start(t)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	s, dir := &scene{Page: p, t: t}, t.TempDir()
	add := func(name, rack string) *lab.Node {
		host, err := network.Add()
		must(t, err)
		n := lab.NewNode(host, process.Binary(), dir, fmt.Sprint("n", len(s.nodes)+1), s.nodes,
			"node.name="+name, "node.rack="+rack, process.Dynamo, "cluster.partitions=64", "cluster.auto_join=true", "server.slow_command=1us")
		must(t, n.Start())
		t.Cleanup(n.Kill)
		s.nodes = append(s.nodes, n)
		return n
	}
	n1, n2, n3 := add("n1", "rack1"), add("n2", "rack2"), add("n3", "rack3")
	must(t, lab.AwaitWhole(ctx, s.nodes))
	load(t, n2) // so the page must get its figures from another node
	address := "http://" + n1.Admin + "/"
	p.Open(address)
	p.Await("#live", "live")
	s.follows("#summary", "3 nodes, all alive")
	p.Await("#hot", markup)
	p.Await("#slow", "GET "+markup)
	p.Await("#slow", "from "+markup)
	inspect(t, p, "healthy")

	n3.Kill()
	s.follows("#problems", "n3 is dead")
	s.follows("#problems", "hints for n3")
	s.follows("#outlook", "No data is at risk")
	p.Await("#ring .node.dead", "n3")
	hints := p.Text("#total-hints")
	process.Await(t, func() bool { return p.Text("#total-hints") != hints }, func() string { return "the hints do not grow: " + hints })
	inspect(t, p, "killed")
	tabTo(t, p, "#events [data-guide$=killed]")
	p.Press("Enter")
	p.Await("#guide[open]", "Start it with the same directory.")
	inspect(t, p, "guide")
	p.Press("Escape")

	must(t, n3.Start())
	s.follows("#summary", "3 nodes, all alive")
	p.Await("#events", "missed writes to n3")

	n4 := add(markup, "rack1")
	s.follows("#summary", "4 nodes")
	p.Await("#events", markup+" joined the cluster")
	p.Await("#nodes", markup)
	p.Await("#events", "No partition is left to move")
	p.Await("#work", "Moves have copied ")
	s.tryPlan()

	for _, here := range []*lab.Node{n1, n2} {
		network.Both(here.Host, n3.Host, lab.Rule{Cut: true})
		network.Both(here.Host, n4.Host, lab.Rule{Cut: true})
	}
	s.follows("#problems", "n1 cannot reach 2 of 4 nodes")
	inspect(t, p, "split")

	if got := p.Eval("document.scripts.length"); got != "1" {
		t.Errorf("the page has %s scripts", got)
	}
	for _, request := range p.Requests {
		if !strings.HasPrefix(request, "GET "+address) {
			t.Errorf("the page sent %s", request)
		}
	}
	n1.Kill()
	p.Await("#offline:not([hidden])", "does not answer")
	must(t, n1.Start())
	p.Await("#live", "live")
}

// tryPlan plans with the keyboard, and runs the command that the page shows. Transfers are paused, so
// that the page has time to show them.
func (s *scene) tryPlan() {
	shell := func(line string) {
		cmd := exec.Command("sh", "-c", line)
		cmd.Dir, cmd.Env = s.t.TempDir(), []string{"PATH=" + filepath.Dir(process.Binary()) + ":" + os.Getenv("PATH")}
		if out, err := cmd.CombinedOutput(); err != nil {
			s.t.Fatalf("%s: %v\n%s", line, err, out)
		}
	}
	shell("kvstore cluster move-pause --admin.listen=" + s.nodes[0].Admin)
	s.Press("/")
	tabTo(s.t, s.Page, "[name=kind]")
	s.Press("d", "Tab", "<", "Tab", "Enter")
	s.Await("#plan code", "--decommission='"+markup+"'")
	s.Await("#plan tbody tr:first-child", "32 → 050% → 0%") // of the partitions, as in the table of nodes
	s.Await("#work", "No partition moves")
	shell(s.Text("#plan code") + " --yes")
	s.Await("#work", "transfers left, paused")
	s.Await("#plan", "The ring has changed since this plan.")
	s.follows("#work", "n1 moves partitions")
	inspect(s.t, s.Page, "plan")
}
