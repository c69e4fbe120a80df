//go:build linux

package main

import (
	"slices"
	"sync/atomic"
	"testing"

	"kvstore/benchmarks/harness/harnesstest"
	"kvstore/cluster/ring"
)

func TestCapacityComparesWithinARound(t *testing.T) {
	three := []turn{{1000, 1, 0}, {2000, 0.9, 0}, {3000, 0.8, 0}}
	nine := []turn{{3000, 0.5, 1}, {2000, 0.7, 0}, {6000, 0.6, 2}}
	four := []turn{{500, 1, 0}, {500, 1, 0}, {3000, 1, 0}}
	got := capacityRow("load", "redis", [][]turn{three, four, nine})
	want := []string{"load", "`redis`", "2,000", "0.50 (0.25–1.00)", "2.00 (1.00–3.00)", "90; 100; 60", "0; 0; 3"}
	if !slices.Equal(got, want) {
		t.Errorf("the row is %q, want %q", got, want)
	}
}

func TestOnlyTaggedTransactionsKeepToOneSlot(t *testing.T) {
	spansSlots := func(multi [][]string) bool {
		return ring.SlotOf([]byte(multi[1][1])) != ring.SlotOf([]byte(multi[2][1]))
	}
	for _, load := range slices.DeleteFunc(capacityLoads(), func(l capacityLoad) bool { return l.second == nil }) {
		if spans := slices.ContainsFunc(load.requests(), spansSlots); spans != (load.name == untaggedMulti) {
			t.Errorf("%s spans slots: %v", load.name, spans)
		}
	}
}

func TestClientsKeepToTheirMachineAndCountErrorReplies(t *testing.T) {
	const requests = 40
	var refused atomic.Int64
	a := harnesstest.Serve(t, nil)
	b := harnesstest.Serve(t, func(command []string) string {
		if command[0] != "INCR" {
			return ""
		}
		refused.Add(1)
		return "-TIMEOUT\r\n"
	})
	f := &fleet{addresses: []string{a.Address, b.Address}}
	f.makePools(t.Context())
	pipeline, count := f.pack([][][]string{{{"INCR", "n"}, {"INCR", "n"}}})[0], &tally{}
	for i := range requests {
		if err := f.send(pipeline, i%2, count); err != nil {
			t.Fatal(err)
		}
	}
	if served, failed := count.served.Load(), count.failed.Load(); served != requests/2 || failed != requests/2 {
		t.Errorf("%d requests are served and %d have failed, want %d of each", served, failed, requests/2)
	}
	if refused.Load() != requests {
		t.Errorf("the second machine has got %d commands, want %d", refused.Load(), requests)
	}
}
