package operating

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// blocksOf returns the code blocks of a language on the page about two active data centres.
func blocksOf(t *testing.T, language string, want int) (blocks []string) {
	t.Helper()
	page, err := os.ReadFile("../../docs/operate/active-active.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		blocks = append(blocks, m[1])
	}
	if len(blocks) != want {
		t.Fatalf("the page has %d blocks of %s, and %d are known", len(blocks), language, want)
	}
	return blocks
}

// typeIn runs lines in a shell, in a directory. Each line has to succeed, and to print what its comment says.
func typeIn(t *testing.T, dir, lines string) {
	t.Helper()
	script := "set -e\nPATH=" + filepath.Join(dir, "bin") + ":$PATH\n"
	for line := range strings.Lines(lines) {
		if command, want, found := strings.Cut(strings.TrimSpace(line), " # "); found {
			line = fmt.Sprintf("%s 2>&1 | tee /dev/stderr | grep -w '^%s'\n", command, want)
		}
		script += line
	}
	if err := os.MkdirAll(filepath.Join(dir, "bin"), 0o755); err != nil {
		t.Fatal(err)
	}
	_ = os.Symlink(process.Binary(), filepath.Join(dir, "bin", "kvstore")) // an earlier call may have made it
	cmd := exec.CommandContext(t.Context(), "timeout", "120", "bash", "-xc", script)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
}

// TestActiveActivePage follows the setup of the page. It changes only addresses, directories and the secret.
func TestActiveActivePage(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	file, steps := blocksOf(t, "toml", 1)[0], blocksOf(t, "sh", 6)
	var nodes []*process.Node
	var hosts []string
	for i := range 7 {
		n, host := process.New(t, fmt.Sprint("n", i+1), smallDynamo...), fmt.Sprintf("10.%d.0.%d", 1+i/3, 1+i%3)
		_, port, _ := net.SplitHostPort(n.Client)
		nodes, hosts = append(nodes, n), append(hosts, host+":7946", n.Gossip, "-h "+host, "-p "+port)
	}
	here := strings.NewReplacer(hosts...)
	for i, n := range nodes {
		own := strings.NewReplacer(`"east"`, fmt.Sprintf("%q", []string{"east", "west", "third"}[i/3]), "THE-SECRET", strings.Repeat("A", 43)+"=",
			"0.0.0.0:6379", n.Client, "0.0.0.0:7946", n.Gossip, "0.0.0.0:7947", n.RPC, "/var/lib/kvstore", n.Data())
		text := own.Replace(here.Replace(file)) + fmt.Sprintf("[admin]\nlisten = %q\n", n.Admin)
		if err := os.WriteFile(filepath.Join(n.Dir, "kvstore.toml"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	login := regexp.MustCompile(`export .*\n`).FindString(steps[2])
	at := func(n *process.Node, step string) { t.Helper(); typeIn(t, n.Dir, login+here.Replace(step)) }
	start := func(some []*process.Node) {
		for _, n := range some {
			n.Launch()
		}
	}
	east, west := nodes[:3], nodes[3:6]
	start(nodes[:6])
	process.AwaitAll(t, nodes[:6])
	at(east[0], steps[1])
	process.AwaitAll(t, nodes[:6])
	at(east[0], steps[2])
	// The west takes its increment along if it is lost before the east has that.
	at(east[0], "until redis-cli -h 10.1.0.1 get visits | grep 1001; do sleep 0.1; done")

	kill := func() {
		for _, n := range west {
			n.Kill()
		}
	}
	kill()
	process.Await(t, func() bool {
		return strings.Contains(mustRun(t, "status", "--config="+filepath.Join(east[0].Dir, "kvstore.toml")), "3 dead")
	},
		func() string { return "the east has not noticed the loss" })
	at(east[0], steps[3])
	start(west)
	wait, reads, _ := strings.Cut(steps[4], "\n")
	for _, n := range west {
		at(n, wait)
	}
	at(west[0], reads)

	nodes[6].Launch()
	process.AwaitAll(t, nodes)
	at(east[0], steps[5]+"kvstore cluster status --watch\n")
	at(nodes[6], wait)
	kill()
	at(east[0], "until redis-cli -h 10.1.0.1 set lock:other mine | grep OK; do sleep 0.2; done")
}

// TestDemoOfTwoDataCentres runs the page's demo, and the commands that it prints.
func TestDemoOfTwoDataCentres(t *testing.T) {
	need.Long(t)
	t.Parallel()
	dir := t.TempDir()
	args := append(strings.Fields(blocksOf(t, "sh", 6)[0])[1:], "--port=0", "--dir="+dir, "--cluster.partitions=32")
	for round := range 2 { // the second demo finds the data of the first
		demo := exec.CommandContext(t.Context(), process.Binary(), args...)
		demo.Stderr = os.Stderr
		out, err := demo.StdoutPipe()
		if err != nil || demo.Start() != nil {
			t.Fatal("the demo does not start: ", err)
		}
		var printed []string
		lines := bufio.NewScanner(out)
		for lines.Scan() && !strings.HasPrefix(lines.Text(), "Ctrl-C") {
			if command, found := strings.CutPrefix(lines.Text(), "  "); found {
				printed = append(printed, command)
			}
		}
		if len(printed) != 5 {
			t.Fatalf("the demo printed the commands %q", printed)
		}
		typeIn(t, dir, fmt.Sprintf("%s\n%s\n%s # %d\n%s | grep west", printed[0], printed[1], printed[2], 3*round+2, printed[3]))
		if round == 0 {
			ports := strings.NewReplacer("7001", strings.Fields(printed[0])[2], "7004", strings.Fields(printed[1])[2])
			typeIn(t, dir, ports.Replace(blocksOf(t, "bash", 1)[0]))
		}
		east := process.Dial(t, "127.0.0.1:"+strings.Fields(printed[0])[2])
		began := time.Now()
		if east.Expect("QUORUM CALL - each_quorum SET k v", "OK"); time.Since(began) < 100*time.Millisecond {
			t.Errorf("the west has answered after %v", time.Since(began))
		}
		typeIn(t, dir, fmt.Sprintf("%s\n%s # %d", printed[4], printed[0], 3*round+3))
		_ = demo.Process.Signal(syscall.SIGINT)
		for lines.Scan() { // reads until the demo ends
		}
		if err := demo.Wait(); err != nil {
			t.Fatalf("the demo ended with %v", err)
		}
	}
	if out, err := kvstore(t, "demo", "--nodes=6", "--port=0", "--dir="+dir); err == nil || !strings.Contains(out, "use --wan") {
		t.Errorf("without --wan: %v: %s", err, out)
	}
}
