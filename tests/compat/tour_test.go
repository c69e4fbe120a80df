package compat

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"kvstore/config"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

// The blocks of docs/start/tour.md that need another terminal.
const (
	afterRestart = 6 // n3 is started before it
	fourthNode   = 9 // keeps running
	tourBlocks   = 11
)

// demoLine matches the commands that the demo prints, each on its own line.
var demoLine = regexp.MustCompile(`^  (\S.*)$`)

// TestTour runs the commands of docs/start/tour.md, and compares their output with the page. It changes
// only the ports, and answers questions by --yes. It also runs the commands that the demo prints.
func TestTour(t *testing.T) {
	need.Redis(t)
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
		commands, output := splitTranscript(block)
		switch i {
		case afterRestart:
			background(t, printed[5])
			process.Await(t, func() bool { return output.MatchString(shell(t, commands)) }, func() string { return "n3 has not got what it missed" })
		case fourthNode:
			n4 = background(t, strings.TrimPrefix(block, "$ "))
			status := process.Binary() + " cluster status --admin.listen=127.0.0.1:" + ports["19001"]
			process.Await(t, func() bool { return strings.Contains(shell(t, status), "n4") }, func() string { return "n4 has not joined" })
		default:
			if got := shell(t, commands); !output.MatchString(got) {
				t.Fatalf("the tour shows:\n%s\nand the commands print:\n%s", block, got)
			}
		}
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
	for _, b := range blocksOf(t, "../../docs/start/tour.md") {
		blocks = append(blocks, b.text)
	}
	if len(blocks) != tourBlocks {
		t.Fatalf("the tour has %d blocks, and %d are known", len(blocks), tourBlocks)
	}
	return blocks
}

// splitTranscript returns the commands of a block, and a pattern for their output. In the commands,
// redis-cli prints as it does in a terminal.
func splitTranscript(block string) (commands string, output *regexp.Regexp) {
	commands, shown := "redis-cli() { command redis-cli --no-raw \"$@\"; }\n", ""
	for line := range strings.Lines(block) {
		if command, isTyped := strings.CutPrefix(line, "$ "); isTyped {
			commands += command
		} else {
			shown += line
		}
	}
	return commands, regexp.MustCompile("^(?s)" + strings.ReplaceAll(regexp.QuoteMeta(shown), `\.\.\.`, ".*") + "$")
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

// The first screen of the README shows a write that survives the death of its node.
func TestFirstScreen(t *testing.T) {
	need.Redis(t)
	typeKillsOfReadme(t, 1)
}

// The README ends its session with a write to database 252 at the last living node.
func TestLastLivingNode(t *testing.T) {
	need.Redis(t)
	typeKillsOfReadme(t, 3)
}

// typeKillsOfReadme types a block of the README that kills nodes, on a cluster of its own.
func typeKillsOfReadme(t *testing.T, index int) {
	program(t, "redis-cli", "Debian's redis-tools")
	b := blocksOf(t, "../../README.md")[index]
	if b.language != "console" {
		t.Fatalf("block %d of the README is no session:\n%s", index, b.text)
	}
	nodes := process.Cluster(t, 3)
	var replace []string
	for i, n := range nodes {
		replace = append(replace, "PID"+strconv.Itoa(i+1), strconv.Itoa(n.Pid()))
		replace = append(replace, strconv.Itoa(7001+i), n.Client[strings.LastIndex(n.Client, ":")+1:])
	}
	replace = append(replace, "PID", strconv.Itoa(nodes[2].Pid()))
	commands, output := splitTranscript(strings.NewReplacer(replace...).Replace(b.text))
	// A reader needs a moment for each line. Within it, the other nodes notice the closed connections.
	if got := shell(t, "kill() { builtin kill \"$@\"; sleep 1; }\n"+commands); !output.MatchString(got) {
		t.Errorf("the README shows:\n%s\nand the commands print:\n%s", b.text, got)
	}
}
