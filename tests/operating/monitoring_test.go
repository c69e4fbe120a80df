package operating

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"kvstore/server/console"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

func projectFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("../../" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestDashboardAndAlertsUseExistingMetrics(t *testing.T) {
	need.Long(t)
	t.Parallel()
	dashboard := projectFile(t, "deploy/grafana.json")
	used := regexp.MustCompile(`\b(kvstore|process|go)_\w+`).FindAllString(dashboard+projectFile(t, "deploy/alerts.yml"), -1)
	if !json.Valid([]byte(dashboard)) || len(used) < 40 {
		t.Fatalf("the dashboard is not JSON, or %d metrics are too few", len(used))
	}
	nodes := process.Cluster(t, 3, process.Dynamo)
	nodes[2].Kill()
	c, missing := process.Dial(t, nodes[0].Client), ""
	process.Await(t, func() bool {
		for i := range 10 { // metrics of hints, commands and errors appear with their first case
			c.Do("set", fmt.Sprint(i), "text")
		}
		c.Do("get")
		response, err := http.Get("http://" + nodes[0].Admin + "/metrics")
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		metrics, _ := io.ReadAll(response.Body)
		for _, missing = range used {
			if !regexp.MustCompile("\n" + missing + "[ {]").Match(metrics) {
				return false
			}
		}
		return true
	}, func() string { return "a node has no metric " + missing })
}

func TestAlertsHaveTheWordsOfTheConsole(t *testing.T) {
	need.Long(t)
	alerts, guide := projectFile(t, "deploy/alerts.yml"), projectFile(t, "docs/failures.md")
	if got, want := strings.Count(alerts, "- alert:"), len(console.Conditions()); got != want {
		t.Errorf("%d alerts for %d conditions", got, want)
	}
	for _, c := range console.Conditions() {
		_, rule, _ := strings.Cut(alerts, "- alert: Kvstore"+c.Name+"\n")
		rule, _, _ = strings.Cut(rule, "- alert:")
		for _, line := range []string{"severity: " + string(c.Severity), "summary: " + c.Title, "guide: docs/" + c.Guide} {
			if !strings.Contains(rule, line+"\n") {
				t.Errorf("alert Kvstore%s lacks %q", c.Name, line)
			}
		}
		if row := fmt.Sprintf("| [%s](%s) | `Kvstore%s` | %s |", c.Title, strings.TrimPrefix(c.Guide, "failures.md"), c.Name, c.Severity); !strings.Contains(guide, row) {
			t.Errorf("docs/failures.md lacks the row %s", row)
		}
	}
}
