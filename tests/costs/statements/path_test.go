package main

import (
	"strings"
	"testing"
	"time"
)

func TestGrowthOfAPath(t *testing.T) {
	parse := func(text string, took time.Duration) counts {
		c, err := parseCounts("mode: atomic\n"+text, took)
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	const released = "kvstore/write.go:1.1,2.1 100 400\nkvstore/tick.go:1.1,2.1 50 100\n"
	idle := parse("kvstore/tick.go:1.1,2.1 50 200\n", 2*time.Second)
	was := pathOf(parse(released, time.Second), idle, 100)
	if was.distinct != 100 || was.executed() != 400 {
		t.Errorf("%v distinct and %v executed statements", was.distinct, was.executed())
	}
	wider, longer := path{101, map[string]float64{"write.go": 399}}, path{99, map[string]float64{"write.go": 401}}
	if least := longer.orLess(wider); least.distinct != 99 || least.executed() != 399 {
		t.Errorf("the least of two attempts is %v", least)
	}
	for added, want := range map[string]string{
		"kvstore/new.go:1.1,2.1 3 100":   "",
		"kvstore/new.go:1.1,2.1 4 100":   "+4 new.go",
		"kvstore/rare.go:1.1,2.1 50 10":  "",
		"kvstore/loop.go:1.1,2.1 1 1900": "",
		"kvstore/loop.go:1.1,2.1 1 2100": "+21 loop.go",
		"kvstore/tick.go:1.1,2.1 50 200": "",
	} {
		text := compare(was, pathOf(parse(released+added, time.Second), idle, 100))
		hasGrown := strings.Contains(text, "GROWN")
		if _, files, _ := strings.Cut(text, "\n"); hasGrown != (want != "") || strings.TrimSpace(files) != want {
			t.Errorf("with %s: %t, %s", added, hasGrown, text)
		}
	}
}
