package command

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// The author of a command without keys has to decide what it means behind a load balancer.
func TestEachCommandWithoutKeysHasAScope(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/scope.md")
	if err != nil {
		t.Fatal(err)
	}
	table, scopes := NewTable(), map[*Command]string{}
	for _, row := range regexp.MustCompile("(?m)^\\| (.+) \\| `([A-Z].*)` \\|$").FindAllStringSubmatch(string(page), -1) {
		for name := range strings.SplitSeq(row[2], "`, `") {
			cmd := table.find([]byte(strings.Replace(name, " ", "|", 1)))
			if scopes[cmd] = row[1]; cmd == nil {
				t.Errorf("%s is no command", name)
			}
		}
	}
	for _, cmd := range table.all {
		container, _, _ := strings.Cut(cmd.fullName, "|")
		needsScope := len(cmd.KeySpecs) == 0 && cmd.hasImplementation() && cmd.Name != "help"
		if needsScope && scopes[cmd]+scopes[table.Lookup([]byte(container))] == "" {
			t.Errorf("docs/reference/scope.md lacks %s", cmd.fullName)
		}
		if container == "client" && cmd.Sub == nil && (cmd.Spread != nil) != (scopes[cmd] != "") {
			t.Errorf("%s has the scope %q, and reaches other nodes: %v", cmd.fullName, scopes[cmd], cmd.Spread != nil)
		}
	}
}
