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
