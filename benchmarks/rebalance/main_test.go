//go:build linux

package main

import (
	"bytes"
	"context"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/benchmarks/harness/harnesstest"
	"kvstore/tests/lab"
)

func TestParse(t *testing.T) {
	for _, c := range []struct{ args, err string }{
		{"", ""},
		{"-keys 1000000 -rounds 3 -quiet 1s -rate 500 -systems redis -settings transfer.rate=1MiB,transfer.moves=2 -kvstore a,b -v", ""},
		{"-keys 10", "-keys = 10"},
		{"-rate 1", "-rate = 1: allowed are 32 and more"},
		{"-rounds 0", "-rounds = 0"},
		{"-systems mysql", `"mysql" is none of`},
		{"more", `unexpected argument "more"`},
		{"-fast", "not defined"},
		{"-returns -systems kvstore-routed", ""},
		{"-returns -systems redis", "-returns measures kvstore only"},
	} {
		_, err := parse(strings.Fields(c.args), io.Discard)
		if c.err == "" && err != nil || c.err != "" && (err == nil || !strings.Contains(err.Error(), c.err)) {
			t.Errorf("%s: got %v, want %q", c.args, err, c.err)
		}
	}
}

// fake is a system of one server in this process. It loses all keys when it shrinks.
type fake struct{ server *harnesstest.Server }

func (f *fake) newClient(int) harness.Client {
	return &lab.Client{Addresses: []string{f.server.Address}, DialWithin: dialWithin, ReplyWithin: replyWithin}
}
func (f *fake) route(int) string                       { return f.server.Address }
func (f *fake) settle(context.Context) error           { return nil }
func (f *fake) servers() []*lab.Server                 { return nil }
func (f *fake) close()                                 {}
func (f *fake) grow(context.Context) (change, error)   { return change{100, 20000, 3, 2, 8}, nil }
func (f *fake) lose(context.Context) error             { return nil }
func (f *fake) regain(context.Context) (change, error) { return change{1000, 0, 1, 1, 1}, nil }
func (f *fake) shrink(context.Context) (change, error) {
	f.server.Clear()
	return change{keys: 250, parts: 2, least: 2, all: 8}, nil
}

// measureFake measures a fake and returns the fields of each row of the table.
func measureFake(t *testing.T, args ...string) (rows [][]string, progress string) {
	t.Helper()
	b, err := parse(append(args, "-keys", "1000", "-rate", "640"), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	var out, messages bytes.Buffer
	b.warmUp, b.out, b.progress, b.dir = 10*time.Millisecond, &out, &messages, t.TempDir()
	start := func(context.Context, string) (system, error) { return &fake{harnesstest.Serve(t, nil)}, nil }
	if err := b.measure(t.Context(), []systemType{{"fake", start}}); err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(out.String()) {
		rows = append(rows, strings.Fields(line))
	}
	return rows, messages.String()
}

func TestJoinsAndLeaves(t *testing.T) {
	rows, progress := measureFake(t, "-quiet", "300ms", "-rounds", "2", "-v")
	if len(rows) != 4 {
		t.Fatalf("rows %q", rows)
	}
	quiet, joins, leaves := rows[1], rows[2], rows[3]
	if quiet[0] != "fake" || quiet[2] != "0.3" || joins[0] != "joins" || joins[2] != "100" || joins[3] != "0.0" || leaves[0] != "leaves" || leaves[2] != "250" {
		t.Errorf("rows %q", rows)
	}
	if stale, lost := leaves[len(leaves)-2], leaves[len(leaves)-1]; stale == "0" || lost == "0" {
		t.Errorf("the server lost all keys, but %s reads were stale and %s keys lost", stale, lost)
	}
	if !strings.Contains(progress, "3 of at least 2 parts of 8, 100 keys") {
		t.Errorf("progress:\n%s", progress)
	}
}

func TestReturns(t *testing.T) {
	rows, _ := measureFake(t, "-quiet", "100ms", "-returns", "-rounds", "1")
	if len(rows) != 3 {
		t.Fatalf("rows %q", rows)
	}
	if back := rows[2]; back[0] != "is" || back[3] != "1000" || back[len(back)-1] != "0" {
		t.Errorf("rows %q", rows)
	}
}

func TestRatioHasItsDivisorAndItsRange(t *testing.T) {
	var rounds []result
	for _, latency := range []float64{4, 18, 6} {
		rounds = append(rounds, result{{"joins", [columns]float64{p99: latency, quietP99: 2, toQuiet: latency / 2, errorCount: 1}}})
	}
	table := newTable()
	addRows(table, "a", rounds)
	for heading, want := range map[string]string{"p99": "6.00", "quiet p99": "2.00", "of quiet (min–max)": "3.00 (2.00–9.00)", "errors": "3"} {
		if got := table.Rows[1][slices.Index(table.Rows[0], heading)]; got != want {
			t.Errorf("%s: got %s, want %s", heading, got, want)
		}
	}
}
