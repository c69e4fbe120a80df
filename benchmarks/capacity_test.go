//go:build linux

package main

import (
	"slices"
	"testing"

	"kvstore/benchmarks/harness/harnesstest"
)

func TestCapacityComparesWithinARound(t *testing.T) {
	got := capacityRow("load", "redis", [][]float64{{100, 200, 300}, {50, 200, 100}})
	if want := []string{"load", "`redis`", "200", "2.00 (1.00–3.00)"}; !slices.Equal(got, want) {
		t.Errorf("the row is %q, want %q", got, want)
	}
}

func TestFleetSpreadsItsRequestsAndCountsErrorReplies(t *testing.T) {
	refuseIncr := func(command []string) string { return map[string]string{"INCR": "-TIMEOUT\r\n"}[command[0]] }
	a, b := harnesstest.Serve(t, nil), harnesstest.Serve(t, refuseIncr)
	f := &fleet{addresses: []string{a.Address, b.Address}}
	if err := f.prepare(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, s := range []*harnesstest.Server{a, b} {
		if writes := slices.DeleteFunc(s.Commands(), func(c string) bool { return c == "PING" }); len(writes) != capacityKeys {
			t.Errorf("a machine has got %d of %d writes", len(writes), 2*capacityKeys)
		}
	}
	err := f.serve(f.pack([][][]string{{{"INCR", "n"}}, {{"INCR", "n"}, {"INCR", "n"}}}))
	if failed := takeFailed([]*fleet{f, f}); err != nil || failed != "1; 0" {
		t.Errorf("%s requests have failed (%v), want 1; 0", failed, err)
	}
}
