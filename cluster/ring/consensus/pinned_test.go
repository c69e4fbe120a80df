package consensus

import (
	"fmt"
	"os"
	"testing"

	"kvstore/cluster/ring"
	"kvstore/tests/pinned"
)

func TestPinnedMessages(t *testing.T) {
	p := pinned.Open(t)
	r, err := ring.Decode(pinned.File(t, "one.ring", func() []byte {
		r, _, err := ring.Build(nil, []ring.Member{{ID: 1, Incarnation: 2, Name: "n", DC: "d", Rack: "r", Weight: 1, RPC: "h:1", Gossip: "h:2", Client: "h:3"}},
			ring.Options{ClusterID: 3, ClusterName: "c", Partitions: 16, N: 1})
		if err != nil {
			t.Fatal(err)
		}
		return r.Encode()
	}))
	if err != nil {
		t.Fatal(err)
	}
	base, ballot := Base{Generation: 1, Epoch: 2, Hash: 3}, Ballot{Counter: 4, Node: 5}
	p.Check("prepare", (&Request{Kind: Prepare, Forced: true, Base: base, Ballot: ballot}).Encode())
	p.Check("accept", (&Request{Kind: Accept, Base: base, Ballot: ballot, Ring: r}).Encode())
	p.Check("learn", (&Request{Kind: Learn, Ring: r}).Encode())
	p.Check("answer", (&Answer{Verdict: Yes, Ballot: ballot, Ring: r}).Encode())
	p.Check("verdicts", fmt.Appendf(nil, "%d", []Verdict{Yes, Outbid, Superseded, Behind, NoVoter}))
	p.Check("register", (&state{incarnation: 6, base: base, promised: ballot, accepted: Ballot{Counter: 7, Node: 8}, ring: r}).encode())
}

func TestPinned070Deltas(t *testing.T) {
	file, err := os.ReadFile("testdata/pinned/one.ring")
	if err != nil {
		t.Fatal(err)
	}
	base, err := ring.Decode(file)
	if err != nil {
		t.Fatal(err)
	}
	next, _ := ring.Decode(file)
	next.Members[0].Client = "h:4"
	p, request := pinned.Open(t), Request{Kind: Accept, Base: Base{Generation: 1, Epoch: 2, Hash: 3}, Ballot: Ballot{Counter: 4, Node: 5}, Ring: next}
	p.Check("delta", next.Delta(base))
	p.Check("accept", request.encodeDelta(base, new(ring.Recent)))
	p.Check("answer", Answer{Verdict: Yes, Ring: base}.encodeDelta(&request, new(ring.Recent)))
	p.Check("no base", encodeNoBase(base))
}
