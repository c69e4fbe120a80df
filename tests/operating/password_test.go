package operating

import (
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"kvstore/tests/process"
)

func TestAdminPortWithOnlyAPassword(t *testing.T) {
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
		for _, path := range strings.Fields("/ /healthz /readyz /metrics /v1/nodes /v1/ring /v1/hot /v1/overview /v1/repair /v1/backup /v1/cluster /debug/pprof/cmdline") {
			status, text := ask(given, "GET "+path, "")
			for _, hidden := range []string{password, secret, key, name} {
				if status != http.StatusOK || strings.Contains(text, hidden) {
					t.Errorf("%s with password %q: status %d; shows %s: %v", path, given, status, hidden, strings.Contains(text, hidden))
				}
			}
		}
		for call, want := range map[string]int{"POST /v1/backup": 401, "GET /login": 401, "POST /v1/cluster/resume": 200} {
			if status, _ := ask(given, call, `{"dir": "`+backup+`"}`); status != want {
				t.Errorf("%s with password %q: status %d", call, given, status)
			}
		}
	}
	if status, _ := ask(password, "GET /login", ""); status != http.StatusSeeOther {
		t.Errorf("a login does not lead to the console: status %d", status)
	}
	for _, c := range [][2]string{
		{"status --hot", "KVSTORE_PASSWORD"}, {"backup " + backup, "KVSTORE_PASSWORD"},
		{"backup " + backup + " --server.requirepass=" + password, "ring epoch"},
	} {
		if got := tool(strings.Fields(c[0])...); !strings.Contains(got, c[1]) {
			t.Errorf("%s: %s", c[0], got)
		}
	}
}
