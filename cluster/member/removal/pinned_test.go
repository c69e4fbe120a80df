package removal

import (
	"encoding/json"
	"testing"

	"kvstore/cluster/ring"
	"kvstore/tests/pinned"
)

func TestPinnedMessages(t *testing.T) {
	p := pinned.Open(t)
	check := func(name string, value any) {
		b, err := json.Marshal(value)
		if err != nil {
			t.Fatal(err)
		}
		p.Check(name, b)
	}
	given := receipt{Time: 1}
	given.Partitions.add(9)
	check("notice", notice{Receipt: given, Withdraws: true})
	check("report", report{Overdue: []ring.NodeID{4}, Whole: given.Partitions, Receipts: map[ring.NodeID]receipt{3: given}})
	check("nodes", []ring.NodeID{1, 2})
	check("file", receiptFile{Incarnation: 2, Latest: map[ring.NodeID]receipt{3: given}})
}
