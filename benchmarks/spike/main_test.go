//go:build linux

package main

import (
	"io"
	"strings"
	"testing"

	"kvstore/benchmarks/publish/publishtest"
)

func TestParse(t *testing.T) {
	t.Chdir("../..")
	for args, want := range map[string]string{
		"-kind zset -nodes 5 -cpu 0.02": "",
		"-publish -program kvstore":     "",
		"-publish -kind multi":          "-publish goes only with",
		"-publish -systems redis":       "-publish goes only with",
		"-publish -rounds 2":            "-publish needs -rounds 3",
		"-kind get":                     "allowed are multi, pipeline, script, single, zset",
		"-systems kvrocks":              "allowed are redis, profile, dynamo",
		"-cpu 0":                        "allowed are 0.01 and more",
		"-nodes 0":                      "must be positive",
	} {
		_, err := parse(strings.Fields(args), io.Discard)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", args, err, want)
		}
	}
}

func TestPublishWritesMediansAndRanges(t *testing.T) {
	publishtest.Enter(t, "../..", block)
	b := &bench{scene: defaultScene, systems: []string{"dynamo"}, rounds: 3, publish: true}
	rounds := []result{{900, []float64{0.5, 1, 0.2, 0}}, {1200, []float64{0.5, 0.8, 0.7, 0.5}}, {1000, []float64{0.5, 0.9, 0.6, 0.5}}}
	if err := b.report(io.Discard, "a machine\n", map[string][]result{"dynamo": rounds}); err != nil {
		t.Fatal(err)
	}
	const want = "| before: 0.5 offered | spike: 2 offered | spike: 5 offered | after: 0.5 offered |\n|---|---:|---:|---:|---:|---:|---:|\n" +
		"| kvstore, profile `dynamo` | 0.15 | 1,000 (900–1,200) | 0.50 (0.50–0.50) | 0.90 (0.80–1.00) | 0.60 (0.20–0.70) | 0.50 (0.00–0.50) |\n\n" +
		"<sub>`go run ./benchmarks/spike -publish -rounds 3` on a machine</sub>"
	if got := publishtest.Text(t, block); !strings.HasSuffix(got, want) {
		t.Errorf("got\n%s\nwant the end\n%s", got, want)
	}
}
