package cli

import (
	"regexp"
	"strings"
	"testing"

	"kvstore/config"
)

func helpText(t *testing.T, args ...string) string {
	t.Helper()
	var out strings.Builder
	if code := Main(args, nil, &out, &out); code != exitOK {
		t.Fatalf("%v: exit code %d: %s", args, code, &out)
	}
	return out.String()
}

func TestEachSubcommandHasItsOwnHelp(t *testing.T) {
	names := []string{"backup list", "backup verify", "backup prune", "backup drop-flushed", "move finish", "storage check", "storage repair", "storage inspect", "config check"}
	for _, verb := range clusterVerbs() {
		names = append(names, "cluster "+verb.name)
	}
	for _, name := range names {
		words := strings.Fields(name)
		text := helpText(t, words[0], words[1], "--help")
		if !strings.HasPrefix(text, "kvstore "+name+": ") || !strings.Contains(text, "\nexample: kvstore "+name) {
			t.Errorf("the help of %s lacks its name or an example:\n%s", name, text)
		}
		if helpText(t, "help", words[0], words[1]) != text {
			t.Errorf("kvstore help %s differs from --help", name)
		}
		if !strings.Contains(helpText(t, "help", words[0]), "\n  "+words[1]+"  ") {
			t.Errorf("the help of %s does not list %s", words[0], words[1])
		}
	}
}

func TestEachCommandHasAnExample(t *testing.T) {
	for _, c := range commands() {
		if text := helpText(t, "help", c.name); !strings.Contains(text, "\nexample: kvstore "+c.name) {
			t.Errorf("the help of %s has no example", c.name)
		}
	}
}

func TestServerHelpNamesSettingsThatExist(t *testing.T) {
	named := regexp.MustCompile(`(?m)^  --(\w+\.\w+)=`).FindAllStringSubmatch(helpText(t, "server", "--help"), -1)
	if len(named) == 0 {
		t.Fatal("the help names no setting")
	}
	for _, match := range named {
		if !strings.Contains(config.Reference(), "| `"+match[1]+"` |") {
			t.Errorf("there is no setting %s", match[1])
		}
	}
}
