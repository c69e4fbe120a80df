package coordinator

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/internal/work"
	"kvstore/cluster/op"
	"kvstore/cluster/owner/journal"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/tests/pinned"
)

// pinnedHost is the term.Host and the term.Store of a node that never fails.
type pinnedHost struct {
	term.Host
	n *testNode
}

func (pinnedHost) Load(ring.Partition) ([]byte, error) { return nil, nil }

func (pinnedHost) Save(ring.Partition, []byte) error { return nil }

func (pinnedHost) Sync() error { return nil }

func (pinnedHost) AwaitWrites() {}

func (pinnedHost) ElectionAdvanced() {}

func (pinnedHost) Complete(ring.Partition) bool { return true }

func (pinnedHost) ChangedSince(ring.Partition, ring.Epoch) bool { return false }

func (pinnedHost) Epoch(r *ring.Ring) ring.Epoch { return quorum.EpochOf(r) }

func (h pinnedHost) Ring() *ring.Ring { return h.n.cluster.ring }

func (h pinnedHost) Resume(waiters []uint64) { h.n.node.Resume(waiters) }

func (h pinnedHost) Lead(p ring.Partition) (uint32, bool) { return h.n.node.Owner.Lead(p) }

func (h pinnedHost) Ask(ctx context.Context, id ring.NodeID, body []byte) ([]byte, error) {
	return h.n.cluster.nodes[id].node.Options.Elections.(*term.Keeper).Serve(ctx, h.n.id, body)
}

// Compare never succeeds, so no sweep changes what is sent.
func (pinnedHost) Compare(context.Context, ring.Partition, ring.NodeID) error {
	return context.Canceled
}

// withScriptLease puts the leases that the release chose for a script in place of that of a group. A node of
// any release accepts all three.
func withScriptLease(name string, body []byte) []byte {
	micros := 150_000
	if strings.Contains(name, "branch 11") {
		micros = 160_000
	}
	return bytes.Replace(body, message.AppendNumber(nil, 500_000), message.AppendNumber(nil, micros), 1)
}

// The bodies of strict transactions. Package journal pins their records.
func TestPinned040Journals(t *testing.T) {
	p := pinned.Open(t)
	synctest.Test(t, func(t *testing.T) {
		leads, group := &leadExchange{t: t}, work.NewGroup(func() {})
		defer func() { group.Cancel(); group.Wait(); leads.wg.Wait() }()
		tc := newTestCluster(t, 3, leads.options, func(o *Options) {
			o.Terms = term.NewTable(term.TableOptions{Self: o.Self, Store: pinnedHost{}, Incarnation: func() uint64 { return 1 }, Original: true, Unused: true})
			o.Elections = term.NewKeeper(o.Terms, pinnedHost{n: o.Transport.(*testNode)}, o.Clock, group, o.Logger)
		})
		leads.cluster = tc
		for _, n := range tc.nodes {
			n.SetPrograms(testPrograms{ops: n.node.Options.Ops})
		}
		s := &txnScene{testCluster: tc, a: tc.nodes[1], tags: strings.NewReplacer("A", "{10}", "B", "{2}")}
		s.expect(s.run(s.a, "set A1 x; set B1 y"), "OK,OK,") // gets the leads and the terms
		s.pinBodies(p, "two leaders", func() { s.expect(s.run(s.a, "alone A1; set A1 y; set B1 x"), "OK,OK,") })
		s.pinBodies(p, "one leader", func() {
			r := &clientRequest{done: make(chan struct{})}
			r.Op, r.Owner, r.Key, r.Args = op.Transaction, r, []byte("{10}"), [][]byte{[]byte("?set {2}1 z"), []byte("?set {2}2 z")}
			s.a.Submit(&r.Request)
			s.expect(r, "OK,OK,")
		}, withScriptLease)
		s.pinBodies(p, "recovery", func() {
			s.a.txns.FinishLater(journal.Run{ID: journal.ID{Node: 3, Number: 4}, Partitions: []ring.Partition{tc.ring.PartitionOf(ring.TokenOf(0, []byte("{2}")))}})
			s.flow()
		})
	})
}
