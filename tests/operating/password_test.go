package operating

import (
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

func TestAdminPortWithOnlyAPassword(t *testing.T) {
	need.Long(t)
	t.Parallel()
	const password, secret, key, name = "s3cret", "b2xkIHNlY3JldCBvZiAxNg==", "session:8f3a", "billing-app"
	n := process.Single(t, "server.requirepass="+password, "cluster.secret="+secret, "server.slow_command=1ns")
	client := login(t, n, password)
	client.Expect("CLIENT SETNAME "+name, "OK")
	ask := func(password, call, body string) (int, string) {
		method, path, _ := strings.Cut(call, " ")
		request, _ := http.NewRequest(method, "http://"+n.Admin+path, strings.NewReader(body))
		if request.Close = true; password != "" {
			request.SetBasicAuth("default", password)
		}
		response, err := http.DefaultTransport.RoundTrip(request)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		text, _ := io.ReadAll(response.Body)
		return response.StatusCode, string(text)
	}
	tool := func(args ...string) string {
		cmd := exec.Command(process.Binary(), append(args, "--admin.listen="+n.Admin)...)
		cmd.Env = []string{}
		out, _ := cmd.CombinedOutput()
		return string(out)
	}
	process.Await(t, func() bool {
		for range 500 {
			client.Do("GET", key)
		}
		_, overview := ask(password, "GET /v1/overview", "")
		return strings.Contains(overview, name) && strings.Contains(tool("status", "--hot", "--server.requirepass="+password), key)
	}, func() string { return "a login does not show the key and the client" })

	backup := filepath.Join(t.TempDir(), "backup")
	for _, given := range []string{"", "wrong"} {
		for path := range strings.FieldsSeq("/ /healthz /readyz /metrics /v1/nodes /v1/ring /v1/hot /v1/overview /v1/repair /v1/backup /v1/cluster") {
			status, text := ask(given, "GET "+path, "")
			for _, hidden := range []string{password, secret, key, name} {
				if status != http.StatusOK || strings.Contains(text, hidden) {
					t.Errorf("%s with password %q: status %d; shows %s: %v", path, given, status, hidden, strings.Contains(text, hidden))
				}
			}
		}
		for _, call := range []string{"POST /v1/backup", "GET /login", "POST /v1/cluster/resume", "GET /debug/pprof/cmdline"} {
			if status, _ := ask(given, call, `{"dir": "`+backup+`"}`); status != http.StatusUnauthorized {
				t.Errorf("%s with password %q: status %d", call, given, status)
			}
		}
	}
	if status, _ := ask(password, "GET /login", ""); status != http.StatusSeeOther {
		t.Errorf("a login does not lead to the console: status %d", status)
	}
	for _, c := range [][2]string{
		{"status --hot", "KVSTORE_PASSWORD"}, {"backup " + backup, "KVSTORE_PASSWORD"},
		{"backup " + backup + " --server.requirepass=" + password, "backup 1, lineage"},
	} {
		if got := tool(strings.Fields(c[0])...); !strings.Contains(got, c[1]) {
			t.Errorf("%s: %s", c[0], got)
		}
	}
}

// expectKeptOut checks that a node with these settings does not get into the cluster of a member.
func expectKeptOut(t *testing.T, member *process.Node, settings ...string) {
	t.Helper()
	n := process.New(t, "stranger", slices.Concat(settings, []string{"cluster.join=" + member.Gossip})...)
	n.Launch()
	defer n.Kill()
	const refusal = "has no password in common"
	process.Await(t, func() bool { return strings.Contains(n.Output(), refusal) || strings.Contains(n.Output(), "serving") }, n.Output)
	if !strings.Contains(n.Output(), refusal) || strings.Contains(mustRun(t, "status", "--json", "--server.requirepass=p", "--admin.listen="+member.Admin), n.Name) {
		t.Errorf("a node with %q gets in at %s", settings, member.Name)
	}
}

func TestNodesNeedThePassword(t *testing.T) {
	need.Long(t)
	t.Parallel()
	var nodes []*process.Node
	var seeds []string
	for _, name := range []string{"n1", "n2", "n3"} {
		n := process.New(t, name)
		nodes, seeds = append(nodes, n), append(seeds, n.Gossip)
	}
	for i, n := range nodes {
		n.Settings = slices.Concat(n.Settings, []string{"cluster.join=" + strings.Join(seeds, ","), "server.requirepass=p"})
		if n.Launch(); i == 1 {
			process.Await(t, func() bool { return strings.Contains(n.Output(), "missing: "+seeds[2]) }, n.Output)
			expectKeptOut(t, n)
		}
	}
	process.AwaitAll(t, nodes)
	login(t, nodes[0], "p").Expect("SET k v", "OK")
	expectKeptOut(t, nodes[1])
	expectKeptOut(t, nodes[2], "server.requirepass=guess")

	// The password changes while a node is down, and that node returns from a backup.
	backup := filepath.Join(t.TempDir(), "backup")
	mustRun(t, "backup", "--node", backup, "--server.requirepass=p", "--admin.listen="+nodes[2].Admin)
	destroy(t, nodes[2])
	for _, n := range nodes[:2] {
		login(t, n, "p").Expect("CONFIG SET requirepass newer server.requirepass_second new", "OK")
	}
	mustRun(t, "restore", backup, "--storage.dir="+nodes[2].Data())
	nodes[2].Start()
	added := process.New(t, "n4", append(nodes[0].Settings, "server.requirepass=new")...).Start()
	process.AwaitAll(t, append(nodes, added))
}

func TestLaterPasswordKeepsNodesOut(t *testing.T) {
	need.Long(t)
	t.Parallel()
	for _, command := range []string{"CONFIG SET requirepass p", "ACL SETUSER default >p"} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			nodes := process.Cluster(t, 3)
			nodes[2].Kill()
			c := process.Dial(t, nodes[0].Client)
			c.Expect(command, "OK")
			expectKeptOut(t, nodes[0])
			nodes[2].Start()
			for _, n := range nodes {
				process.Await(t, func() bool {
					return strings.Contains(mustRun(t, "status", "--server.requirepass=p", "--admin.listen="+n.Admin), "all alive")
				}, n.Output)
			}
			c.Expect("QUORUM CALL all all SET k v", "OK")
			process.New(t, "n4", append(nodes[1].Settings, "server.requirepass=p")...).Start()
		})
	}
}

// TestClusterWithoutAKeyAdmitsNoNode checks directories as earlier releases leave them, without the file key.
func TestClusterWithoutAKeyAdmitsNoNode(t *testing.T) {
	need.Long(t)
	t.Parallel()
	const warning = "admits no new node"
	nodes := process.Cluster(t, 2, "server.requirepass=p")
	for _, n := range nodes {
		n.Kill()
		if err := os.Remove(filepath.Join(n.Data(), "key")); err != nil || strings.Contains(n.Output(), warning) {
			t.Fatalf("%s has no key: %v", n.Name, err)
		}
	}
	nodes[0].Launch()
	nodes[1].Start()
	process.AwaitAll(t, nodes)
	stranger := process.New(t, "n3", "cluster.join="+nodes[0].Gossip)
	if err := stranger.TryStart(); err == nil || !strings.Contains(err.Error(), "set the same cluster.secret") {
		t.Fatalf("a node without the password: %v", err)
	}
	if got := mustRun(t, "config", "check", "--storage.dir="+nodes[0].Data(), "--server.requirepass=p"); !strings.Contains(got, warning) {
		t.Errorf("config check: %s", got)
	}
	for _, n := range nodes {
		process.Await(t, func() bool { return strings.Contains(n.Output(), warning) }, n.Output)
		if got := mustRun(t, "status", "--admin.listen="+n.Admin); !strings.Contains(got, warning) {
			t.Errorf("status of %s: %s", n.Name, got)
		}
	}
}
