package stranded

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
)

// viewOf returns the view of a node that reaches all others but some.
func viewOf(r *ring.Ring, self ring.NodeID, lost ...ring.NodeID) *quorum.View {
	peers := map[ring.NodeID]*quorum.Peer{}
	for _, m := range r.Members {
		peers[m.ID] = quorum.NewPeer(m.ID)
		peers[m.ID].SetReach(quorum.Up)
	}
	for _, id := range lost {
		peers[id].SetReach(quorum.Down)
	}
	return quorum.NewView(nil, r, self, new(atomic.Bool), func(id ring.NodeID) *quorum.Peer { return peers[id] })
}

func TestWhichReplicaIsStranded(t *testing.T) {
	var members []ring.Member
	for id := range ring.NodeID(4) {
		members = append(members, ring.Member{ID: id + 1, Name: fmt.Sprint("n", id), DC: "dc", Rack: "r", Weight: 1})
	}
	r, _, err := ring.Build(nil, members, ring.Options{ClusterID: 1, Partitions: 8, N: 3})
	if err != nil {
		t.Fatal(err)
	}
	first, others, outsider := r.Replicas(0)[0], r.Replicas(0)[1:], r.Fallbacks(0, nil)[0]
	var sender, receiver Table
	lose := func(lost ...ring.NodeID) {
		sender.Tick(viewOf(r, first, lost...), time.Now(), func(_ ring.NodeID, body []byte) { _, _ = receiver.Serve(t.Context(), first, body) })
	}
	expect := func(when string, want uint64, lost ...ring.NodeID) {
		t.Helper()
		if got := receiver.Among(viewOf(r, outsider, lost...), 0, 0b111); got != want {
			t.Errorf("%s: positions %03b, want %03b", when, got, want)
		}
	}
	lose(others...)
	expect("two cut links", 0b001)
	expect("two dead nodes", 0, others...)
	lose(others[0])
	expect("one cut link", 0)
	lose(others...)
	receiver.Tick(viewOf(r, outsider), time.Now().Add(heardFor), nil)
	expect("an old report", 0)
}
