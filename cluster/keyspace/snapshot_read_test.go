package keyspace

import (
	"context"
	"encoding/binary"
	"testing"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/vclock"
)

// A deposed leader has a write that no other node has got. It is later than the one of its successor.
func TestSnapshotPrefersTheLaterTerm(t *testing.T) {
	const self = ring.NodeID(1)
	stamps := [][2]uint64{{3, 20}, {4, 10}} // term and time, in the order of the lists
	calls := call.New(call.Options{Self: self})
	calls.Handle(call.ReadSnapshot, func(context.Context, ring.NodeID, []byte) ([]byte, error) {
		stamp := stamps[0]
		stamps = stamps[1:]
		return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, stamp[0]), stamp[1]), nil
	})
	lists := []foundList{
		{items: []found{{name: []byte("job"), dot: vclock.Dot{Time: 20}, shown: vclock.TypeNone, holder: self}}},
		{items: []found{{name: []byte("job"), dot: vclock.Dot{Time: 10}, shown: vclock.TypeString, holder: self}}},
	}
	s := &Snapshot{k: &Keyspace{o: Options{Calls: calls}}}
	if err := s.resolve(t.Context(), 0, lists); err != nil {
		t.Fatal(err)
	}
	if merged, _ := mergeLists(lists, ring.TokenEnd, false); len(merged.live) != 1 {
		t.Errorf("the deletion of the earlier term counts: %+v", lists)
	}
}
