package raft

import (
	"testing"

	"kvstore/cluster/ring"
)

// BenchmarkEntry measures all that three replicas do for an entry, in turns of 16.
func BenchmarkEntry(b *testing.B) {
	ids, data := []ring.NodeID{1, 2, 3}, make([]byte, 100)
	var nodes []*Node
	for _, id := range ids {
		c := Config{Self: id, MessageSize: 1 << 20, Window: 1 << 22}
		nodes = append(nodes, New(c, placement{replicas: ids}.target(), State{Standing: Votes}, 0, nil))
	}
	settle := func() {
		for isBusy := true; isBusy; {
			isBusy = false
			for _, n := range nodes {
				r := n.Ready()
				for i := range r.Messages {
					nodes[r.Messages[i].To-1].Step(&r.Messages[i])
				}
				if n.Stored(r.Write.Number); len(r.Committed) > 0 {
					n.Applied(r.Committed[len(r.Committed)-1].Index)
					n.Trim(1 << 20)
				}
				isBusy = isBusy || len(r.Messages) > 0 || r.Write.Number != 0
			}
		}
	}
	leader := nodes[0]
	leader.Campaign()
	settle()
	b.ReportAllocs()
	for b.Loop() {
		run, err := leader.Admit(leader.Term(), 0)
		if err != nil {
			b.Fatal(err)
		}
		at, err := leader.Propose(run, 1, data)
		if err != nil {
			b.Fatal(err)
		}
		if at.Index%16 == 0 {
			if settle(); leader.Outcome(at) != Committed {
				b.Fatal("the entry is not committed")
			}
		}
	}
}
