package coordinator

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

var oldPage, newPage = strings.Repeat("o", 1000), strings.Repeat("n", 1000)

// sendersOf delivers all messages but those to a deaf node, and returns the nodes that have answered with a value.
func (tc *testCluster) sendersOf(value string, deaf ring.NodeID) (senders []ring.NodeID) {
	for e, ok := tc.take(nil, nil, 0); ok; e, ok = tc.take(nil, nil, 0) {
		if e.kind == wire.ReadReply && bytes.Contains(e.bytes, []byte(value)) {
			senders = append(senders, e.from)
		}
		if e.to != deaf {
			tc.handle(e)
		}
	}
	return senders
}

func (a *clientRequest) expectPage(t *testing.T, want string) {
	t.Helper()
	if !a.finished() || a.Err != nil || string(a.Out) != want {
		t.Errorf("finished %v with %.8q and %v, want %.8q", a.finished(), a.Out, a.Err, want)
	}
}

func TestValueComesOnceToANodeWithoutACopy(t *testing.T) {
	for name, row := range map[string]struct {
		level        op.Level
		deaf, sender int // positions
	}{
		"quorum": {op.Quorum, 3, 0}, "all": {op.All, 3, 0},
		"the record is late": {op.Quorum, 0, 2}, "the digest is late": {op.Quorum, 1, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tc, list := newFiveNodes(t, op.Sloppy, "k")
				tc.deliverUntil(list[0].submit("set", "k", oldPage))
				get := list[4].submitAt(op.Levels{R: row.level}, "get", "k")
				senders := tc.sendersOf(oldPage, list[row.deaf].id)
				time.Sleep(2 * quorum.DefaultHedgeDelay)
				senders = append(senders, tc.sendersOf(oldPage, list[row.deaf].id)...)
				if get.expectPage(t, oldPage); !slices.Equal(senders, []ring.NodeID{list[row.sender].id}) {
					t.Errorf("the value has come from %v, want only %v", senders, list[row.sender].id)
				}
			})
		})
	}
}

func TestDifferentDigestIsNoAgreement(t *testing.T) {
	for _, existed := range []bool{false, true} {
		for ahead := range 2 {
			synctest.Test(t, func(t *testing.T) {
				tc, list := newFiveNodes(t, op.Sloppy, "k")
				if existed {
					tc.deliverUntil(list[0].submit("set", "k", oldPage))
				}
				tc.whileIsolated(list[ahead], func() { tc.storeAtOne(list[ahead], "k", newPage) })
				get := list[4].submit("get", "k")
				tc.deliverAll()
				get.expectPage(t, newPage)
				list[1-ahead].submitAt(op.Levels{R: op.One}, "get", "k").expectPage(t, newPage) // it is repaired
			})
		}
	}
}

// A replica without a vote does not count, so the read asks all three.
func TestQuorumSufficesBesideADifferentDigest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc, list := newFiveNodes(t, op.Sloppy, "k")
		tc.deliverUntil(list[0].submit("set", "k", newPage))
		get := list[4].submit("get", "k")
		question, _ := tc.take(list[4], list[1], wire.Read)
		var m wire.Message
		if _, err := m.Decode(question.bytes); err != nil {
			t.Fatal(err)
		}
		list[4].Receive(list[1].id, &wire.Message{Kind: wire.ReadReply, ID: m.ID, Epoch: m.Epoch, Flags: wire.Abstains, Digest: 1})
		tc.deliverAll()
		get.expectPage(t, newPage)
	})
}

func TestValueComesFromTheOwnDataCentre(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestClusterOf(t, 6, 4)
		list := tc.preferenceList("k")
		tc.deliverUntil(list[0].submit("set", "k", oldPage))
		for id, n := range tc.nodes {
			if slices.Contains(list, n) {
				continue
			}
			get := n.submit("get", "k")
			senders := tc.sendersOf(oldPage, 0)
			if get.expectPage(t, oldPage); len(senders) != 1 || tc.ring.Member(senders[0]).DC != tc.ring.Member(id).DC {
				t.Errorf("%v has got the value from %v", id, senders)
			}
		}
	})
}
