package keyspace

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"kvstore/cluster/op"
	"kvstore/cluster/replica/hold"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/tests/pinned"
)

func TestPinned030Purged(t *testing.T) {
	pinned.Open(t).Check("key", purgedKey(2))
}

func TestPinned040Answers(t *testing.T) {
	p := pinned.Open(t)
	p.Check("flags of a list", []byte{flagMore, flagDoubtful})
	p.Check("refusal of a count", []byte(errCounting.Error()))
}

func TestPinned050Scans(t *testing.T) {
	p := pinned.Open(t)
	p.Check("request", scanRequest{db: 18, lo: 1, hi: 2, limit: 3, selects: matchingKeys, pattern: []byte("k*")}.append(nil))
	p.Check("selections and flag", []byte{byte(allRecords), byte(matchingRecords), byte(matchingKeys), flagUnmatched})
	p.Check("cursor", fmt.Append(nil, cursorAt(0x0102030405060708)))
}

func TestPinned060Scans(t *testing.T) {
	pinned.Open(t).Check("request", scanRequest{db: 1, lo: 1, hi: 2, limit: 3, selects: matchingKeys, takesOutrun: true}.append(nil))
}

func TestPinned0100Snapshots(t *testing.T) {
	p := pinned.Open(t)
	p.Check("steps", fmt.Append(nil, stepProbe, stepTurn, stepPause, stepSettle, stepTake, stepCheck, stepResume, stepRenew, stepClose))
	p.Check("steps of reads", fmt.Append(nil, stepList, stepStamps, stepRun, stepDatabases))
	p.Check("states of copies", []byte{copyNone, copyDoubtful, copyVotes})
	calls := call.New(call.Options{Self: 2})
	s := &Snapshot{k: &Keyspace{o: Options{Calls: calls}}, id: hold.ID{Node: 2, Number: 300}, now: 2e12}
	p.Check("pause", s.request(stepPause, encodeMembers([]ring.NodeID{2, 3})))
	var request []byte
	calls.Handle(call.ReadSnapshot, func(_ context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
		request = slices.Clone(body)
		return make([]byte, 16), nil // a stamp, or a reply without a ticket
	})
	if _, err := s.stampsOf(t.Context(), 1, []*found{{name: []byte("key"), holder: 2}}); err != nil {
		t.Fatal(err)
	}
	p.Check("stamps", request)
	read := &op.Request{Op: &op.Op{Name: "get"}, DB: 1, Proto: 3, Key: []byte("key"), Args: [][]byte{[]byte("a")}, Paged: true}
	if err := s.Read(t.Context(), Page{}, read); err != nil {
		t.Fatal(err)
	}
	p.Check("read", request)
}
