package compat

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"kvstore/config"
	"kvstore/tests/process"
)

// tour lists the output that each code block of docs/start/tour.md must contain, in this order.
var tour = [][]string{
	{"OK", "hello", "slot"},
	{"quorum", "OK", "hi"},
	{"pears", "apples"},
	{"apples,pears"},
	{"requests per second", "101\n101", "n3"},
	{"NOQUORUM"},
	{"101", "3 nodes, all alive"},
	{"blue\nred", "purple"},
	{"SET: ", "GET: "},
	nil, // starts the fourth node, which keeps running
	{"n4", "commit: done", "purple", "decommission: done"},
}

// demoLine matches the commands that the demo prints, each on its own line.
var demoLine = regexp.MustCompile(`^  (\S.*)$`)

// TestTour runs the commands of docs/start/tour.md. It changes only the ports, and answers questions
// by --yes. It also runs the commands that the demo prints.
func TestTour(t *testing.T) {
	// Not parallel: it has short timeouts.
	program(t, "redis-cli", "Debian's redis-tools")
	dir := t.TempDir()
	demo := exec.CommandContext(t.Context(), process.Binary(), "demo", "--port=0", "--dir="+dir)
	out, err := demo.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := demo.Start(); err != nil {
		t.Fatal(err)
	}
	var printed []string
	lines := bufio.NewScanner(out)
	for lines.Scan() && !strings.HasPrefix(lines.Text(), "Ctrl-C") {
		if m := demoLine.FindStringSubmatch(lines.Text()); m != nil {
			printed = append(printed, m[1])
		}
	}
	if len(printed) != 6 {
		t.Fatalf("the demo printed %d commands: %q", len(printed), printed)
	}
	wantInOrder(t, shell(t, strings.Join(printed[:4], "\n")), "OK", "hello", "slot", "3 nodes, all alive")

	fourth := process.New(t, "n4")
	ports := portsOfTour(t, dir, fourth)
	var n4 *exec.Cmd
	for i, block := range blocksOfTour(t) {
		block = regexp.MustCompile(`\b1?[789]00[1-4]\b`).ReplaceAllStringFunc(block, func(port string) string { return ports[port] })
		block = strings.ReplaceAll(block, "go run .", process.Binary())
		block = regexp.MustCompile(`cluster (commit|decommission n4) `).ReplaceAllString(block, "cluster $1 --yes ")
		switch i {
		case 6:
			background(t, printed[5])
			process.Await(t, func() bool { return strings.HasPrefix(shell(t, block), "101\n") }, func() string { return "n3 has not got what it missed" })
		case 9:
			n4 = background(t, block)
			status := process.Binary() + " cluster status --admin.listen=127.0.0.1:" + ports["19001"]
			process.Await(t, func() bool { return strings.Contains(shell(t, status), "n4") }, func() string { return "n4 has not joined" })
			continue
		}
		wantInOrder(t, shell(t, block), tour[i]...)
	}
	if err := n4.Wait(); err != nil {
		t.Errorf("the fourth node ended with %v", err)
	}
	if err := demo.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	for lines.Scan() { // reads until the demo ends
	}
	if err := demo.Wait(); err != nil {
		t.Errorf("the demo ended with %v", err)
	}
}

// blocksOfTour returns the code blocks of the tour.
func blocksOfTour(t *testing.T) (blocks []string) {
	t.Helper()
	page, err := os.ReadFile("../../docs/start/tour.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		blocks = append(blocks, m[1])
	}
	if len(blocks) != len(tour) {
		t.Fatalf("the tour has %d blocks, and %d are known", len(blocks), len(tour))
	}
	return blocks
}

// portsOfTour maps the ports in the tour to the actual ones.
func portsOfTour(t *testing.T, dir string, fourth *process.Node) map[string]string {
	t.Helper()
	ports := map[string]string{}
	note := func(n string, addresses ...string) {
		for i, kind := range []string{"700", "1700", "1800", "1900"} {
			ports[kind+n] = addresses[i][strings.LastIndex(addresses[i], ":")+1:]
		}
	}
	for _, n := range []string{"1", "2", "3"} {
		settings, err := config.ReadFile(filepath.Join(dir, "n"+n, "kvstore.toml"))
		if err != nil {
			t.Fatal(err)
		}
		c, err := config.Load(settings)
		if err != nil {
			t.Fatal(err)
		}
		note(n, c.Server.Listen, c.Cluster.Gossip, c.Cluster.RPC, c.Admin.Listen)
	}
	note("4", fourth.Client, fourth.Gossip, fourth.RPC, fourth.Admin)
	return ports
}

// shell runs commands and returns their output, including errors.
func shell(t *testing.T, commands string) string {
	t.Helper()
	return run(t, "", "bash", "-c", "exec 2>&1\n"+commands+"\ntrue")
}

// background starts a command. The end of the test kills it if it still runs.
func background(t *testing.T, command string) *exec.Cmd {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, "bash", "-c", "exec "+command)
	cmd.Env = append(os.Environ(), "TMPDIR="+t.TempDir())
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return cmd
}

func wantInOrder(t *testing.T, text string, words ...string) {
	t.Helper()
	rest := text
	for _, w := range words {
		var found bool
		if _, rest, found = strings.Cut(rest, w); !found {
			t.Fatalf("no %q where it belongs in:\n%s", w, text)
		}
	}
}
