package operating

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/server/admin"
	"kvstore/tests/lab"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

// production is a cluster that follows docs/start/production.md.
type production struct {
	t         *testing.T
	nodes     []*process.Node
	authority *process.Authority
	proxy     string
	proxyLog  string // the name of a file
}

func startProduction(t *testing.T) *production {
	p := &production{t: t, authority: process.NewAuthority(t)}
	var join []string
	for i := range 3 {
		cert, key := p.authority.Issue()
		n := process.New(t, fmt.Sprint("n", i+1), fmt.Sprint("node.rack=rack", i), "server.memory_budget=1GiB",
			"server.requirepass=PASSWORD", "cluster.secret=c2l4dGVlbiBieXRlcy4uLg==", "server.tls_cert="+cert, "server.tls_key="+key,
			"cluster.tls_cert="+cert, "cluster.tls_key="+key, "cluster.tls_ca="+p.authority.File)
		for _, s := range regexp.MustCompile("`([a-z._]+) = \"?(\\w+)\"?`").FindAllStringSubmatch(projectFile(t, "docs/start/production.md"), -1) {
			n.Settings = append(n.Settings, s[1]+"="+s[2])
		}
		p.nodes, join = append(p.nodes, n), append(join, n.Gossip)
	}
	for _, n := range p.nodes {
		n.Settings = append(n.Settings, "cluster.join="+strings.Join(join, ","))
		check := []string{"config", "check"}
		for _, s := range n.Settings {
			check = append(check, "--"+s)
		}
		mustRun(t, check...)
		n.Launch()
	}
	process.AwaitAll(t, p.nodes)
	withTLS := regexp.MustCompile("`(check-ssl ca-file) ").FindStringSubmatch(projectFile(t, "docs/use/clients.md"))
	p.proxyLog = filepath.Join(t.TempDir(), "haproxy.log")
	log, err := os.Create(p.proxyLog)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { log.Close() })
	p.proxy = startHAProxyWithLog(t, io.MultiWriter(t.Output(), log), p.nodes, withTLS[1], p.authority.File)
	p.awaitReply("default", "PASSWORD", "PING", "PONG")
	return p
}

// await repeats a program, with the login of the operator, until it succeeds and prints some text.
func (p *production) await(want, program string, args ...string) (out []byte) {
	p.t.Helper()
	var err error
	process.Await(p.t, func() bool {
		cmd := exec.CommandContext(p.t.Context(), program, args...)
		cmd.Env = append(os.Environ(), "KVSTORE_USER=ops", "KVSTORE_PASSWORD=OPS-PASSWORD")
		out, err = cmd.CombinedOutput()
		return err == nil && strings.Contains(string(out), want)
	}, func() string { return fmt.Sprintf("%q: %v: %s", args, err, out) })
	return out
}

// awaitReply is await for a command through the proxy.
func (p *production) awaitReply(user, password, command, want string) {
	p.t.Helper()
	host, port, _ := net.SplitHostPort(p.proxy)
	login := []string{"--tls", "--cacert", p.authority.File, "-h", host, "-p", port, "--user", user, "--pass", password}
	p.await(want, "redis-cli", append(login, strings.Fields(command)...)...)
}

// awaitActiveServers waits until the latest verdict of the proxy leaves it so many servers.
func (p *production) awaitActiveServers(want int) {
	p.t.Helper()
	verdict := regexp.MustCompile(`(\d+) active and`)
	process.Await(p.t, func() bool {
		log, _ := os.ReadFile(p.proxyLog)
		all := verdict.FindAllSubmatch(log, -1)
		return len(all) > 0 && string(all[len(all)-1][1]) == fmt.Sprint(want)
	}, func() string { return fmt.Sprintf("the proxy does not get to %d active servers", want) })
}

func (p *production) leader() *process.Node {
	var list admin.NodeList
	if err := json.Unmarshal(p.await("", process.Binary(), "status", "--json", "--admin.listen="+p.nodes[0].Admin), &list); err != nil {
		p.t.Fatal(err)
	}
	name := list.Nodes[slices.IndexFunc(list.Nodes, func(n admin.Node) bool { return n.Primaries > 0 })].Name
	return p.nodes[slices.IndexFunc(p.nodes, func(n *process.Node) bool { return n.Name == name })]
}

// startJobs runs BullMQ. goesOn waits for further jobs, and finish for all that were acknowledged.
func (p *production) startJobs() (goesOn func(step string) string, finish func()) {
	ctx, cancel := context.WithTimeout(p.t.Context(), lab.Patience)
	p.t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, "node", "../compat/node/checklist.mjs", p.proxy, p.authority.File)
	cmd.Stderr = p.t.Output()
	in, _ := cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		p.t.Fatalf("%v; tests/install installs it", err)
	}
	lines := bufio.NewScanner(out)
	goesOn = func(step string) string {
		if fmt.Fprintln(in, step); !lines.Scan() {
			p.t.Fatalf("no jobs run after the step %q: %v", step, cmd.Wait())
		}
		return lines.Text()
	}
	return goesOn, func() {
		in.Close()
		if err := cmd.Wait(); err != nil {
			p.t.Fatalf("jobs are lost: %v", err)
		}
	}
}

func TestTheChecklistWorksAsAWhole(t *testing.T) {
	need.Machine(t, "HAProxy")
	t.Parallel()
	p := startProduction(t)
	users := regexp.MustCompile(`redis-cli (ACL SETUSER .*)`).FindAllStringSubmatch(projectFile(t, "docs/operate/security.md"), -1)
	for _, line := range users[:len(users)-1] {
		p.awaitReply("default", "PASSWORD", strings.ReplaceAll(line[1], "'", ""), "OK")
	}
	goesOn, finish := p.startJobs()
	goesOn("start")
	p.awaitReply("default", "PASSWORD", users[len(users)-1][1], "OK")
	p.awaitReply("default", "PASSWORD", "PING", "NOAUTH")
	p.awaitReply("jobs", "JOBS-PASSWORD", "-n 1 FLUSHDB", "NOPERM")
	time.Sleep(3 * time.Second) // HAProxy needs two failed checks to close sessions
	if got := goesOn("default off"); got != "default off: 0 closed" {
		t.Error(got)
	}

	leader := p.leader()
	leader.Kill()
	goesOn("kill")
	leader.Start()
	p.await("in sync", process.Binary(), "status", "--in-sync", "--admin.listen="+leader.Admin)
	goesOn("return")
	finish()

	archive := filepath.Join(t.TempDir(), "backup.tar")
	p.await("", process.Binary(), "backup", archive, "--admin.listen="+leader.Admin)
	awaitPage(t, leader, "/metrics", "kvstore_client_latency_seconds_bucket")
	for _, n := range p.nodes {
		destroy(t, n)
	}
	// The check of a starting node fails only after two seconds. If the proxy still counted that node as up, it would
	// close the node's sessions then, although the node serves again.
	p.awaitActiveServers(0)
	for _, n := range p.nodes {
		mustRun(t, "restore", archive, "--all=trial", "--cluster.name=copy", "--node.name="+n.Name, "--storage.dir="+n.Data())
		n.Settings = append(n.Settings, "cluster.name=copy")
		n.Launch()
	}
	p.awaitReply("jobs", "JOBS-PASSWORD", "-n 1 TYPE bull:mail:completed", "zset")

	p.await("in sync", process.Binary(), "status", "--in-sync", "--admin.listen="+leader.Admin)
	p.awaitActiveServers(len(p.nodes))
	terminal := p.openTerminal()
	terminal.typePage("docs/operate/monitoring.md")
	terminal.typePage("docs/start/moving.md")
	terminal.typePage("docs/start/way-back.md")
}
