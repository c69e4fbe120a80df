package registry

import (
	"context"
	"fmt"
	"maps"
	"testing"

	"kvstore/cluster/internal/work"
	"kvstore/cluster/ring"
)

func TestAGreetingCarriesWhatDiffers(t *testing.T) {
	const common = 100
	for name, c := range map[string]struct {
		ownFirst       bool
		writers        [2]ring.NodeID // of an entry that only node 1 has, and of one that only node 2 has
		calls, entries int
	}{
		"nothing":                   {true, [2]ring.NodeID{}, 1, 0},
		"the entry of the callee":   {true, [2]ring.NodeID{0, 2}, 1, 1},
		"the entry of the caller":   {true, [2]ring.NodeID{1, 0}, 2, 1},
		"those of both":             {true, [2]ring.NodeID{1, 2}, 2, 2},
		"those of third nodes":      {true, [2]ring.NodeID{3, 4}, 3, common + 2},
		"those of both, not by own": {false, [2]ring.NodeID{1, 2}, 2, common + 2},
	} {
		var nodes [2]*Registry
		calls, carried := 0, 0
		ask := func(ctx context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
			answer, err := nodes[1].Serve(ctx, 1, body)
			for _, b := range [][]byte{body, answer} {
				m, _ := decodeMessage(b)
				carried += len(m.entries)
			}
			calls++
			return answer, err
		}
		for i, writer := range c.writers {
			saved := entries{}
			for n := range common {
				saved[fmt.Sprint(n)] = entry{version: version{1, 9}, value: "common"}
			}
			if writer != 0 {
				saved[writer.String()] = entry{version: version{2, writer}, value: "new"}
			}
			nodes[i], _ = Open(Options{
				Self: ring.NodeID(i + 1), Ask: ask, Connected: func(ring.NodeID) bool { return true }, OwnFirst: c.ownFirst,
				Outdated: func() {}, Save: func([]byte) error { return nil }, Work: work.NewGroup(nil),
			}, saved.append(nil))
		}
		nodes[0].PeerUp(2)
		request, finish := nodes[0].Greet(2)
		answer, _ := ask(t.Context(), 2, request)
		if err := finish(t.Context(), answer); err != nil || !maps.Equal(nodes[0].Values(), nodes[1].Values()) {
			t.Errorf("%s: the nodes differ: %v", name, err)
		}
		nodes[0].updatePeers(nodes[0].Digest())
		nodes[0].o.Work.Wait()
		if calls != c.calls || carried != c.entries {
			t.Errorf("%s: %d calls with %d entries, want %d with %d", name, calls, carried, c.calls, c.entries)
		}
	}
}
