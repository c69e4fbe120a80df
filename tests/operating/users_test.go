package operating

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// login waits until a node accepts "user password", and returns the connection.
func login(t *testing.T, n *process.Node, credentials string) *process.Conn {
	t.Helper()
	var c *process.Conn
	process.Await(t, func() bool {
		c = process.Dial(t, n.Client)
		reply, _ := c.Try(strings.Fields("AUTH " + credentials)...)
		if reply != "OK" {
			c.Close()
		}
		return reply == "OK"
	}, func() string { return n.Name + " rejects " + credentials })
	return c
}

func TestUsersReachEveryNode(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 3)
	root := process.Dial(t, nodes[0].Client)
	root.Expect("ACL SETUSER old on >p +ping", "OK")
	root.Expect("ACL SETUSER app on >first +ping", "OK")
	old := login(t, nodes[1], "old p")
	login(t, nodes[2], "app first")

	nodes[2].Kill()
	root.Expect("ACL DELUSER old old nobody", "1")
	root.Expect("ACL SETUSER default >root", "OK")
	root.Expect("ACL SETUSER app >second <first", "OK")
	if !old.Closed() {
		t.Error("the connection of a deleted user stays open")
	}
	nodes[1].Kill()
	root.ExpectPrefix("ACL SETUSER app off", "-NOQUORUM")
	want := root.Do("ACL", "LIST")

	nodes[0].Kill()
	nodes[1].Launch() // only its disk has the changes
	nodes[2].Start()
	login(t, nodes[2], "app second").ExpectPrefix("AUTH old p", "-WRONGPASS")
	nodes[0].Start()
	added := process.New(t, "n4", append(nodes[2].Settings, "server.requirepass=root")...).Start()
	process.Dial(t, added.Client).ExpectPrefix("GET k", "-NOAUTH")
	for _, n := range append(nodes, added) {
		login(t, n, "default root").Expect("ACL LIST", want)
	}
}

func TestBackupHasUsers(t *testing.T) {
	need.Long(t)
	t.Parallel()
	n := process.Single(t)
	process.Dial(t, n.Client).Expect("ACL SETUSER app on >p", "OK")
	backup := backUp(t, n)
	n.Kill()
	if err := os.WriteFile(filepath.Join(n.Data(), "users"), []byte("damaged content"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := n.TryStart(); err == nil || !strings.Contains(n.Output(), "not a list of users") {
		t.Errorf("start with a damaged file: %v", err)
	}
	destroy(t, n)
	mustRun(t, "restore", backup, "--storage.dir="+n.Data())
	process.Dial(t, n.Start().Client).Expect("AUTH app p", "OK")
}

func TestAdminPortAsksForUsers(t *testing.T) {
	need.Long(t)
	t.Parallel()
	ca, pool := process.NewAuthority(t), x509.NewCertPool()
	pool.AddCert(ca.Cert)
	cert, key := ca.Issue()
	n := process.New(t, "n1", "admin.tls_cert="+cert, "admin.tls_key="+key, "server.requirepass=p", "server.slow_command=1ns", "server.protected_mode=no")
	n.Launch()
	tool := func(user, args string) string {
		cmd := exec.Command(process.Binary(), strings.Fields(args+" --admin.listen="+n.Admin)...)
		if cmd.Env = []string{}; user != "" {
			cmd.Env = []string{"KVSTORE_USER=" + user, "KVSTORE_PASSWORD=p"}
		}
		out, _ := cmd.CombinedOutput()
		return string(out)
	}
	trust := " --admin.tls_ca=" + ca.File
	process.Await(t, func() bool { return tool("", "health"+trust) == "ready\n" }, func() string { return tool("", "health"+trust) })
	web := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: pool}, DisableKeepAlives: true}}
	host := n.Admin
	expect := func(user, call string, status int) string {
		t.Helper()
		method, path, _ := strings.Cut(call, " ")
		request, _ := http.NewRequest(method, "https://"+n.Admin+path, strings.NewReader("{}"))
		if request.Host = host; user != "" {
			request.SetBasicAuth(user, "p")
		}
		response, err := web.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		body, _ := io.ReadAll(response.Body)
		if response.StatusCode != status {
			t.Errorf("%s as %q: %s, want %d: %.200s", call, user, response.Status, status, body)
		}
		return string(body)
	}
	expect("", "GET /", 200)

	root := login(t, n, "p")
	root.Expect("ACL SETUSER viewer on >p >hidden +info", "OK")
	root.Expect("ACL SETUSER app on >p ~* +@read", "OK")
	root.Expect("SET some-key hidden", "OK")
	for call, statuses := range map[string][5]int{
		"GET /metrics": {200, 200, 200, 200, 200}, "GET /healthz": {200, 200, 200, 200, 200}, "GET /readyz": {200, 200, 200, 200, 200},
		"GET /": {401, 401, 403, 200, 200}, "GET /v1/nodes": {401, 401, 403, 200, 200}, "POST /v1/cluster/plan": {401, 401, 403, 200, 200},
		"GET /v1/hot": {401, 401, 403, 403, 200}, "GET /debug/pprof/cmdline": {401, 401, 403, 403, 200}, "POST /v1/cluster/resume": {401, 401, 403, 403, 200},
	} {
		for i, user := range []string{"", "nobody", "app", "viewer", "default"} {
			expect(user, call, statuses[i])
		}
	}
	for user, seesKeys := range map[string]bool{"viewer": false, "default": true} {
		if got := expect(user, "GET /v1/overview", 200); strings.Contains(got, "some-key") != seesKeys || strings.Contains(got, "hidden") {
			t.Errorf("%s sees %s", user, got)
		}
	}
	if got := root.Do("SLOWLOG", "GET"); strings.Contains(got, ">hidden") || !strings.Contains(got, "SETUSER (redacted)") {
		t.Errorf("the slow log has %s", got)
	}
	root.Expect("CONFIG SET admin.protect_metrics true", "OK")
	expect("", "GET /metrics", 401)
	expect("viewer", "GET /metrics", 200)
	expect("", "GET /healthz", 200)
	expect("", "GET /readyz", 200)
	host = "other-site.example"
	expect("viewer", "GET /v1/overview", 403)

	for _, c := range [][3]string{
		{"viewer", "status" + trust, "all alive"},
		{"viewer", "health" + trust, "ready"},
		{"viewer", "repair" + trust, "needs the rule +config|set"},
		{"viewer", "status", "--admin.tls_ca"},
		{"viewer", "status --admin.tls_ca=" + process.NewAuthority(t).File, "unknown authority"},
		{"", "status" + trust, "KVSTORE_USER"},
		{"", "status --server.requirepass=p --admin.tls_cert=" + cert + " --admin.tls_key=" + key, "all alive"},
	} {
		if got := tool(c[0], c[1]); !strings.Contains(got, c[2]) {
			t.Errorf("%q: %s", c, got)
		}
	}
}

func TestNamesOfUsersDoNotSteerTerminals(t *testing.T) {
	need.Long(t)
	t.Parallel()
	const name, shown = "é\x1b[2J\u009b\x9b", `é\x1b[2J\xc2\x9b\x9b`
	n := process.Single(t)
	root, user := process.Dial(t, n.Client), process.Dial(t, n.Client)
	root.Do("ACL", "SETUSER", name, "on", ">p", "+client|info")
	user.Do("AUTH", name, "p")
	for _, got := range []string{
		root.Do("CLIENT", "LIST"), user.Do("CLIENT", "INFO"), user.Do("GET", "k"), root.Do(name), root.Do("ACL", "SETUSER", "u", name),
	} {
		if !strings.Contains(got, shown) {
			t.Errorf("%q lacks %s", got, shown)
		}
	}
}

// TestDeletedUserGetsNoKeysFromANodeThatWasDown also checks that a node serves while the others are down.
func TestDeletedUserGetsNoKeysFromANodeThatWasDown(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 3)
	root, away := process.Dial(t, nodes[0].Client), nodes[2]
	root.Expect("ACL SETUSER app on >p ~* +@all", "OK")
	login(t, away, "app p")
	away.Kill()
	root.Expect("ACL DELUSER app", "1")
	root.Expect("SET later v", "OK")

	// The node starts with its old users, and holds requests until it knows which nodes are up.
	nodes[0].Signal(syscall.SIGSTOP)
	nodes[1].Signal(syscall.SIGSTOP)
	away.Launch()
	process.Await(t, func() bool { return strings.Count(away.Output(), "serving") > 1 }, away.Output)
	replies := make(chan string, 2)
	for _, command := range []string{"GET later", "SET mine v"} {
		c := login(t, away, "app p")
		go func() {
			reply, _ := c.Try(strings.Fields(command)...)
			replies <- reply
		}()
	}
	observer := process.Dial(t, away.Client)
	hasBoth := func(list string) bool { return strings.Contains(list, "cmd=get") && strings.Contains(list, "cmd=set") }
	process.Await(t, func() bool { return len(replies) > 0 || hasBoth(observer.Do("CLIENT", "LIST")) }, away.Output)
	nodes[0].Signal(syscall.SIGCONT)
	nodes[1].Signal(syscall.SIGCONT)
	for range 2 {
		if reply := <-replies; reply == "v" || reply == "OK" {
			t.Errorf("the deleted user got %q", reply)
		}
	}
	process.AwaitAll(t, nodes)
	root.Expect("QUORUM CALL all all GET mine", "(nil)")
}

func TestStalledNodeServesNoRevokedUserAndNoOldFunction(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 3)
	c, user, caller := process.Dial(t, nodes[0].Client), process.Dial(t, nodes[2].Client), process.Dial(t, nodes[2].Client)
	const library = "#!lua name=prices\nredis.register_function('price', function() return %d end)"
	c.Expect("ACL SETUSER app on >p ~* +@all", "OK")
	c.Do("FUNCTION", "LOAD", fmt.Sprintf(library, 1))
	awaitReply(t, user, "AUTH app p", "OK")
	awaitReply(t, caller, "FCALL price 0", "1")
	nodes[2].Signal(syscall.SIGSTOP)
	awaitReply(t, c, "ACL SETUSER app -@all", "OK")
	c.Do("FUNCTION", "LOAD", "REPLACE", fmt.Sprintf(library, 2))
	user.Send("ECHO secret")
	caller.Send("FCALL price 0")
	nodes[2].Signal(syscall.SIGCONT)
	if got := user.Next(); !strings.HasPrefix(got, "-NOPERM") {
		t.Errorf("the revoked user gets %q", got)
	}
	caller.ExpectNext("2")
}
