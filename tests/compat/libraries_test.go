package compat

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"kvstore/tests/lab"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

var (
	libraryRow  = regexp.MustCompile("(?m)^\\| (\\S+) \\| (`(?:redis|dynamo)`.*) \\| `(.+)` \\|$")
	profileCell = regexp.MustCompile("`(redis|redis-cluster|dynamo)`(?: with `(--\\S+)`)?")
	demoNodeRow = regexp.MustCompile(`(?m)^n\d +(\S+) +\S+ +(\d+) `)
	sentinelsOf = regexp.MustCompile(`Sentinels of mymaster: (.*)`)
	demoPort    = regexp.MustCompile(`\b7[02]0[1-3]\b`)
)

// libraryCase is a row of the table in docs/use/clients.md, with one of its profiles.
type libraryCase struct {
	library, profile string
	flag             string // that the demo needs too, or ""
	client           string // the code
}

func libraryCases(t *testing.T) (cases []libraryCase) {
	page, err := os.ReadFile("../../docs/use/clients.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range libraryRow.FindAllStringSubmatch(string(page), -1) {
		for _, cell := range profileCell.FindAllStringSubmatch(row[2], -1) {
			cases = append(cases, libraryCase{library: row[1], profile: cell[1], flag: cell[2], client: row[3]})
		}
	}
	return cases
}

func caseOf(t *testing.T, library, profile string) libraryCase {
	t.Helper()
	cases := libraryCases(t)
	at := slices.IndexFunc(cases, func(c libraryCase) bool { return c.library == library && c.profile == profile })
	if at < 0 {
		t.Fatalf("the manual has no row for %s with the profile %s", library, profile)
	}
	return cases[at]
}

func TestManualHasARowForEachLibrary(t *testing.T) {
	programs, _ := filepath.Glob("testdata/libraries/*.txt") // fails only for a bad pattern
	for _, file := range programs {
		for _, profile := range []string{"redis", "dynamo"} {
			caseOf(t, strings.TrimSuffix(filepath.Base(file), ".txt"), profile)
		}
	}
	caseOf(t, "GLIDE", "redis-cluster") // the only cluster client
	if cases := libraryCases(t); len(cases) != 2*len(programs)+1 {
		t.Errorf("the manual has %d cases for %d programs", len(cases), len(programs))
	}
}

// TestLineOfTheDemoSurvivesItsNode runs the row that the demo prints too.
func TestLineOfTheDemoSurvivesItsNode(t *testing.T) {
	need.Machine(t, "the clients of tests/install")
	t.Parallel()
	c := caseOf(t, "redis-py", "redis")
	d := startDemo(t, c)
	if line := "In redis-py: " + d.withPorts(c.client) + "\n"; !strings.Contains(d.welcome, line) {
		t.Errorf("the manual has %sand the demo prints:\n%s", line, d.welcome)
	}
	d.killNodeOf(t, c)
}

// TestPredisReadsBehindTheSentinelPort runs the one row that depends on the list of replicas.
func TestPredisReadsBehindTheSentinelPort(t *testing.T) {
	need.Machine(t, "the clients of tests/install")
	t.Parallel()
	c := caseOf(t, "Predis", "redis")
	startCounter(t, libraryProgram(t, c.library, startDemo(t, c).withPorts(c.client))).count(t)
}

func TestEveryLibrarySurvivesItsNode(t *testing.T) {
	need.Release(t)
	need.Machine(t, "the clients of tests/install")
	for _, c := range libraryCases(t) {
		t.Run(c.library+"/"+c.profile, func(t *testing.T) { startDemo(t, c).killNodeOf(t, c) })
	}
}

func TestRefusalOfAClusterClientIsLoggedOnce(t *testing.T) {
	need.Long(t)
	t.Parallel()
	n := process.Single(t)
	c := process.Dial(t, n.Client)
	c.Expect("CLUSTER SLOTS", "-ERR This instance has cluster support disabled")
	c.Expect("CLUSTER SHARDS", "-ERR This instance has cluster support disabled")
	n.Stop()
	if got := strings.Count(n.Output(), "set server.appear"); got != 1 {
		t.Errorf("the log names the setting %d times", got)
	}
}

// runningDemo is a demo of three nodes on free ports.
type runningDemo struct {
	welcome string
	pids    map[string]int    // by the address for clients
	ports   map[string]string // by those of the manual
}

func startDemo(t *testing.T, c libraryCase) *runningDemo {
	args := append([]string{"demo", "--port=0", "--dir=" + t.TempDir(), "--cluster.profile=" + c.profile}, strings.Fields(c.flag)...)
	demo := exec.CommandContext(t.Context(), process.Binary(), args...)
	demo.Stderr, demo.Cancel = t.Output(), func() error { return demo.Process.Signal(syscall.SIGINT) }
	out, err := demo.StdoutPipe()
	if err = cmp.Or(err, demo.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = demo.Wait() }) // the end of the test has interrupted it
	d := &runningDemo{pids: map[string]int{}, ports: map[string]string{}}
	for lines := bufio.NewScanner(out); lines.Scan() && !strings.HasPrefix(lines.Text(), "Ctrl-C"); {
		d.welcome += lines.Text() + "\n"
	}
	nodes, sentinels := demoNodeRow.FindAllStringSubmatch(d.welcome, -1), sentinelsOf.FindStringSubmatch(d.welcome)
	if len(nodes) != 3 || sentinels == nil {
		t.Fatalf("the demo prints:\n%s", d.welcome)
	}
	for i, sentinel := range strings.Fields(sentinels[1]) {
		d.pids[nodes[i][1]], _ = strconv.Atoi(nodes[i][2]) // the pattern takes only digits
		_, d.ports[strconv.Itoa(7001+i)], _ = strings.Cut(nodes[i][1], ":")
		_, d.ports[strconv.Itoa(7201+i)], _ = strings.Cut(sentinel, ":")
	}
	return d
}

func (d *runningDemo) withPorts(code string) string {
	return demoPort.ReplaceAllStringFunc(code, func(port string) string { return d.ports[port] })
}

// killNodeOf kills the node to which a client writes. That client must go on with its counter, and so must a new one.
func (d *runningDemo) killNodeOf(t *testing.T, c libraryCase) {
	command := libraryProgram(t, c.library, d.withPorts(c.client))
	client := startCounter(t, command)
	client.count(t)
	own := d.nodeOf(t, client)
	if err := syscall.Kill(d.pids[own], syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	delete(d.pids, own)
	t.Logf("the client has gone from %s to %s", own, d.nodeOf(t, client))
	late := startCounter(t, command)
	late.last = client.last
	late.count(t)
}

// nodeOf returns the living node that gets the next write of a client.
func (d *runningDemo) nodeOf(t *testing.T, client *counter) (own string) {
	ask := func(address string, args ...string) string {
		c := process.Dial(t, address)
		defer c.Close()
		return c.Do(args...)
	}
	process.Await(t, func() bool {
		for address := range d.pids {
			ask(address, "CONFIG", "RESETSTAT")
		}
		client.count(t)
		var counted []string
		for address := range d.pids {
			if strings.Contains(ask(address, "INFO", "commandstats"), "cmdstat_incr") {
				own, counted = address, append(counted, address)
			}
		}
		return len(counted) == 1 // a failed attempt may count at another node
	}, func() string { return "no node has counted the INCR" })
	return own
}

// libraryProgram puts the code of a client into the program of its library, and returns the command that runs it.
func libraryProgram(t *testing.T, library, client string) []string {
	text, err := os.ReadFile("testdata/libraries/" + library + ".txt")
	if err != nil {
		t.Fatal(err)
	}
	source := strings.Replace(string(text), "ROW", client, 1)
	switch library {
	case "redis-py":
		return []string{python(t, "")[0], "-c", source}
	case "Predis": // PHP 8 calls parts of Predis 1 deprecated
		return []string{"php", "-d", "error_reporting=E_ERROR", "-r", source}
	case "go-redis", "rueidis":
		binary := filepath.Join(t.TempDir(), "client")
		if err := os.WriteFile(binary+".go", []byte(source), 0o600); err != nil {
			t.Fatal(err)
		}
		if out, err := exec.Command("go", "-C", "goredis", "build", "-ldflags=-w", "-o", binary, binary+".go").CombinedOutput(); err != nil {
			t.Fatalf("build the program of %s: %v\n%s", library, err, out)
		}
		return []string{binary}
	}
	return []string{"env", "--chdir=node", node(t, "")[0], "--input-type=module", "--eval", source} // node finds the clients from there
}

// counter is a program that answers each line with the reply to an INCR, or with its error.
type counter struct {
	in   io.Writer
	out  *bufio.Reader
	last int // the last reply
}

func startCounter(t *testing.T, command []string) *counter {
	ctx, cancel := context.WithTimeout(t.Context(), lab.Patience) // it ends the wait for a client that hangs
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	in, _ := cmd.StdinPipe() // Start reports a lack of descriptors too
	out, _ := cmd.StdoutPipe()
	cmd.Stderr = t.Output()
	t.Cleanup(func() { cancel(); _ = cmd.Wait() })
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return &counter{in: in, out: bufio.NewReader(out)}
}

// count repeats the INCR until it succeeds. No acknowledged one may be lost.
func (c *counter) count(t *testing.T) {
	t.Helper()
	var answer string
	var visits int
	process.Await(t, func() bool {
		fmt.Fprintln(c.in)
		next, err := c.out.ReadString('\n')
		if err != nil {
			t.Fatalf("the client has ended or hangs; its last answer was %q", answer)
		}
		visits, err = strconv.Atoi(strings.TrimSpace(next))
		if err != nil && next != answer {
			t.Log("the client gets", strings.TrimSpace(next))
		}
		answer = next
		return err == nil
	}, func() string { return "the client gets " + answer })
	if visits <= c.last {
		t.Fatalf("the counter was %d, and is %d now", c.last, visits)
	}
	c.last = visits
}
