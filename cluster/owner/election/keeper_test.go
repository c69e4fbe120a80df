package election

import (
	"testing"

	"kvstore/cluster/ring"
)

// drainingHost has one partition, and the methods that a transfer needs.
type drainingHost struct {
	Host
	facts     Facts
	isDrained bool
	lastTold  map[ring.NodeID]Kind
}

func (h *drainingHost) Partitions() int                     { return 1 }
func (h *drainingHost) Facts() Facts                        { return h.facts }
func (h *drainingHost) FactsOf(ring.Partition, Facts) Facts { return h.facts }
func (h *drainingHost) Drain(ring.Partition) bool           { return h.isDrained }

func (h *drainingHost) Admit(_ ring.Partition, admits, _ bool) { h.facts.Admits = admits }

func (h *drainingHost) Tell(to ring.NodeID, body []byte) {
	messages, _ := decode(body) // the keeper has encoded it
	h.lastTold[to] = messages[len(messages)-1].Kind
}

func TestTransferWaitsForAdmittedOperations(t *testing.T) {
	h := &drainingHost{facts: newScript(t, 1, 1).Facts, lastTold: map[ring.NodeID]Kind{}}
	k := NewKeeper(h)
	expect := func(role Role, told Kind) {
		t.Helper()
		k.runRound(inbox{ofAll: []Event{{Cause: Tick}}})
		if k.Role(0) != role || h.lastTold[2] != told || h.facts.Admits != (role == Leader) {
			t.Fatalf("the node %s, has sent %s, and admits: %v", roleNames[k.Role(0)], kindNames[h.lastTold[2]], h.facts.Admits)
		}
	}
	expect(Leader, Status)
	h.facts.Health = Stopping
	expect(Transferring, Status)
	expect(Transferring, Status)
	h.isDrained = true
	expect(Follower, TimeoutNow)
}
