package coordinator

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/owner/journal"
	"kvstore/cluster/ring"
	"kvstore/tests/pinned"
)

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
		tc := newLeaderlessCluster(t, 3, 3, strictMode)
		for _, n := range tc.nodes {
			n.SetPrograms(testPrograms{ops: n.node.Options.Ops})
		}
		s := &txnScene{testCluster: tc, a: tc.nodes[1], tags: strings.NewReplacer("A", "{10}", "B", "{2}")}
		s.expect(s.run(s.a, "set A1 x; set B1 y"), "OK,OK,") // gets the leads and the terms
		s.pinBodies(p, "two leaders", func() { s.expect(s.run(s.a, "alone A1; set A1 y; set B1 x"), "OK,OK,") })
		s.pinBodies(p, "one leader", func() {
			r := &clientRequest{done: make(chan struct{})}
			r.Op, r.Done, r.Key, r.Args = op.Transaction, r, []byte("{10}"), [][]byte{[]byte("?set {2}1 z"), []byte("?set {2}2 z")}
			r.Levels.W = op.All // so it has no name for a retry, which its own key would have to keep
			s.a.Submit(&r.Request)
			s.expect(r, "OK,OK,")
		}, withScriptLease)
		s.pinBodies(p, "recovery", func() {
			s.a.txns.FinishLater(journal.Run{ID: journal.ID{Node: 3, Number: 4}, Partitions: []ring.Partition{tc.ring.PartitionOf(ring.TokenOf(0, []byte("{2}")))}})
			s.flow()
		})
	})
}
