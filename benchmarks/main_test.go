//go:build linux

package main

import (
	"io"
	"slices"
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	for _, c := range []struct {
		args   string
		rounds int
		parts  string
		err    string
	}{
		{"", 5, "one three programs jobs json loops tls client suite", ""},
		{"-short", 2, "one three programs jobs json loops tls client suite", ""},
		{"-short -rounds 4", 4, "one three programs jobs json loops tls client suite", ""},
		{"-memory", 5, "one three programs jobs json loops tls client suite memory", ""},
		{"-only memory", 5, "memory", ""},
		{"-only three -memory", 5, "three", ""},
		{"-only two", 0, "", `-only = "two": allowed are ` + allParts},
		{"-publish", 5, "headline types three copies application tail jobs bullmq filters", ""},
		{"-publish -only headline", 5, "headline", ""},
		{"-publish -only application", 3, "application", ""},
		{"-only pgo", 0, "", "needs -profile"},
		{"-publish -only tls", 0, "", "-publish goes with"},
		{"-publish -only ways", 5, "ways", ""},
		{"-publish -rounds 2", 0, "", "-publish needs -rounds 3 or more"},
		{"-publish -short", 0, "", "-publish goes with"},
		{"-publish -match SET", 0, "", "-publish goes with"},
		{"-against kvstore-old -only one", 5, "one", ""},
		{"-against kvstore-old -memory", 0, "", "-against compares the parts one and three only"},
		{"-match (", 0, "", "missing closing )"},
		{"-delay -1s", 0, "", "-delay = -1s"},
		{"-rounds -1", 0, "", "-rounds = -1"},
		{"set", 0, "", `unexpected argument "set"`},
		{"-fast", 0, "", "not defined"},
	} {
		t.Run(c.args, func(t *testing.T) {
			o, err := parse(strings.Fields(c.args), io.Discard)
			switch {
			case c.err != "":
				if err == nil || !strings.Contains(err.Error(), c.err) {
					t.Fatalf("got error %v, want one with %q", err, c.err)
				}
			case err != nil:
				t.Fatal(err)
			case o.rounds != c.rounds || !slices.Equal(o.parts(), strings.Fields(c.parts)):
				t.Fatalf("%d rounds of %v, want %d of %s", o.rounds, o.parts(), c.rounds, c.parts)
			}
		})
	}
}
