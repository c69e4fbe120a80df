//go:build linux

package harness

import (
	"os"
	"strings"
	"testing"

	"kvstore/tests/lab"
)

func TestUsageOfAProcess(t *testing.T) {
	s := &lab.Server{Name: "sleeper", Host: &lab.Host{}, Dir: t.TempDir(), Command: []string{"sh", "-c", "sleep 100; true"}}
	if err := s.Start(); err != nil {
		t.Fatal(err)
	}
	defer s.Kill()
	if err := s.Await(t.Context(), "it has a child", func() bool { return HasChild(s) }); err != nil {
		t.Fatal(err)
	}
	if now, peak, err := Memory(s); err != nil || now <= 0 || peak < now {
		t.Errorf("memory %d, peak %d, %v", now, peak, err)
	}
	before, err := CPUTime([]*lab.Server{s})
	if err != nil || before.Since(before) != 0 {
		t.Errorf("processor time %v, %v", before, err)
	}
	s.Kill()
	if _, err := CPUTime([]*lab.Server{s}); err == nil || !strings.Contains(err.Error(), "sleeper") {
		t.Errorf("processor time of an ended process: %v, want an error that names it", err)
	}
}

func TestParseMetric(t *testing.T) {
	metrics := []byte("# TYPE a counter\na_total 1\na{x=\"1\"} 2\na 3.5e+06\n")
	for name, want := range map[string]float64{"a": 3.5e6, `a{x="1"}`: 2} {
		if got, err := parseMetric(metrics, name); err != nil || got != want {
			t.Errorf("%s is %v, %v; want %v", name, got, err, want)
		}
	}
	if _, err := parseMetric(metrics, "b"); err == nil {
		t.Error("a missing metric gave no error")
	}
}

// Nodes run in directories of their own, but the path of the program is relative to this process's.
func TestRelativePathOfTheProgram(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("kvstore", []byte("#!/bin/sh\nexit 3\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := StartKvstore(t.Context(), "kvstore", t.TempDir(), 1); err == nil || !strings.Contains(err.Error(), "exit status 3") {
		t.Errorf("got %v, want the exit status of the program", err)
	}
}
