package config

import (
	"strings"
	"testing"
)

func TestEachItemIsAUser(t *testing.T) {
	got, err := FromTOML("f", `server.users = ["reports on >r,s +@read", "ops on >o +@all"]`)
	if want := "reports on >r,s +@read\nops on >o +@all"; err != nil || got[0].Value != want {
		t.Errorf("got %q and %v, want %q", got, err, want)
	}
}

func TestOnlyListsTakeSeveralItems(t *testing.T) {
	for _, f := range Fields() {
		if got, err := FromTOML("f", f.Key+` = ["a"]`); err != nil || got[0].Value != "a" {
			t.Errorf("%s with one item: %q, %v", f.Key, got, err)
		}
		isList := strings.Contains(f.Allowed(), "a list") || f.isTable()
		_, err := FromTOML("f", f.Key+` = ["a", "b"]`)
		if isRefused := strings.Contains(message(err), "a list instead of one value"); isRefused == isList {
			t.Errorf("%s with two items: %v", f.Key, err)
		}
	}
}

func TestListOfDatabases(t *testing.T) {
	for text, want := range map[string]string{`[2, 0, 2]`: "0,2", `"3, 1"`: "1,3", `252`: "252", `"ALL"`: "all", `[]`: "", `253`: "", `[-1]`: "", `"all,1"`: ""} {
		settings, err := FromTOML("f", "cache.evict_databases = "+text)
		if err != nil {
			t.Fatal(err)
		}
		v := databases{new([]int)}
		if err := v.parse(settings[0].Value); (err != nil) != (want == "") || err == nil && v.String() != want {
			t.Errorf("%s gives %v, %v", text, v, err)
		}
	}
}
