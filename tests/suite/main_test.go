package main

import (
	"regexp"
	"strings"
	"testing"

	"kvstore/tests/need"
)

func TestNeedsDecideTheSuite(t *testing.T) {
	for args, want := range map[string]string{
		"quick":         "Plain NoRace QuickFamily",
		"long":          "QuickFamily Long Redis Root Machine LongFamily",
		"release":       "QuickFamily LongFamily Release",
		"quick,release": "Plain NoRace QuickFamily LongFamily Release",
	} {
		var out strings.Builder
		err := run([]string{"-list", args, "./testdata/sound"}, &out)
		if got := namesIn(out.String(), `sound Test(\w+)`); err != nil || got != want {
			t.Errorf("%s has %q, %v; want %q", args, got, err, want)
		}
	}
}

func namesIn(text, pattern string) string {
	var names []string
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		names = append(names, match[1])
	}
	return strings.Join(names, " ")
}

func TestSuiteRunsOnlyItsTests(t *testing.T) {
	need.Long(t)
	for name := range suiteNames {
		var listed, out strings.Builder
		if err := run([]string{"-list", name, "./testdata/sound"}, &listed); err != nil {
			t.Fatal(err)
		}
		err := run([]string{name, "./testdata/sound", "-vet=off", "-v"}, &out)
		if want := namesIn(listed.String(), `sound (\w+)`); err != nil || namesIn(out.String(), `--- PASS: (\w+)`) != want {
			t.Errorf("%s: %v; want %s in\n%s", name, err, want, &out)
		}
	}
}

func TestSuiteFailsUnlessEachTestPasses(t *testing.T) {
	need.Long(t)
	for args, want := range map[string]string{
		"long ./testdata/sound -skip=Redis": `TestRedis of \S+ did not run.*\n1 of 6`,
		"quick ./testdata/hidden":           `TestLateNeed of .*\n.*TestNeedOfASubtest of .*\n2 of 2`,
		"quick ./testdata/exits":            `TestNeverBegins of \S+ did not run`,
		"quick ./testdata/failing":          `(?s)^[^\n]*the reason\n--- FAIL: TestFails.*the last words`,
		"quick ./testdata/broken":           `undefined: missing`,
		"release ./testdata/failing":        `has no test`,
		"slow ./testdata/sound":             `"slow" is not`,
	} {
		var out strings.Builder
		err := run(strings.Fields(args+" -vet=off"), &out)
		if err == nil || !regexp.MustCompile(want).MatchString(out.String()+err.Error()) {
			t.Errorf("%s: %v; want %s in\n%s", args, err, want, &out)
		}
	}
}
