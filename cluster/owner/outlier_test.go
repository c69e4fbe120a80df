package owner

import (
	"testing"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
)

// secondOf returns a scene in which node 3 is the first replica, and this node the second.
func secondOf() *scene {
	s := newScene()
	s.place(Placement{Replicas: []ring.NodeID{3, 1, 2}, Since: 2})
	return s
}

func TestNextReplicaTakesTheLeadOfAnOutlier(t *testing.T) {
	s := secondOf()
	if s.askedBy(3); s.Holder(0) != 3 {
		t.Fatalf("the holder is %v", s.Holder(0))
	}
	if s.step(Event{Kind: Outlier, Node: 3}); s.Holder(0) != 0 {
		t.Errorf("writes follow the lead to %v", s.Holder(0))
	}
	s.pass(minHold)
	asks := s.ask()
	if len(asks) != 2 {
		t.Errorf("the outlier has the lead, and the requests are %v", asks)
	}
	s.answer(asks, Used)
	if s.pass(minHold); s.askedBy(3) == Later {
		t.Error("a write that waits at the outlier does not get the lead")
	}
	if s.pass(minHold); len(s.ask()) != 2 {
		t.Error("the outlier is not asked to give it back")
	}
}

func TestLeadPassesBetweenHealthyNodesWithoutTheOutlier(t *testing.T) {
	s := secondOf()
	s.step(Event{Kind: Outlier, Node: 3})
	s.askedBy(2)
	s.step(Event{Kind: PeerLost, Node: 3})
	s.pass(minHold)
	if asks := s.ask(); len(asks) != 1 || asks[0].Node != 2 {
		t.Errorf("the requests are %v", asks)
	}
}

func TestLeadOfAnOutlierIsAskedForBeforeAnOperationNeedsIt(t *testing.T) {
	for outlier, want := range map[ring.NodeID]int{3: 2, 2: 0} {
		s := secondOf()
		s.step(Event{Kind: Asked, Node: 3, Request: &Request{Epoch: 2, Partitions: []ring.Partition{0}}})
		due := s.step(Event{Kind: Outlier, Node: outlier}).Due
		if asks := s.step(Event{Kind: Timer}).Asks; len(asks) != want || due.IsZero() != (want == 0) {
			t.Errorf("with the outlier %v, the requests are %v", outlier, asks)
		}
	}
}

func TestOutlierGetsALeadOnlyByARepeatedRequest(t *testing.T) {
	s := secondOf().lead()
	s.step(Event{Kind: Outlier, Node: 3})
	askedAt := func(stamp hlc.Timestamp) Answer {
		return s.step(Event{Kind: Asked, Node: 3, Request: &Request{Stamp: stamp, Epoch: 2, Partitions: []ring.Partition{0}}}).Answers[0]
	}
	first, other := askedAt(5), askedAt(6)
	if _, isHeld := s.Lead(0); first != Later || other != Later || !isHeld {
		t.Errorf("the answers are %v and %v; the lead stays: %v", first, other, isHeld)
	}
	if repeated := askedAt(6); repeated == Later {
		t.Error("the repeated request does not get the lead")
	}
}

func TestRequestAwaitsOnlyOutliersOnceTheHealthyNodesHaveAnswered(t *testing.T) {
	s := secondOf()
	if s.step(Event{Kind: Outlier, Node: 3}); s.AwaitsOnlyOutliers(0) {
		t.Error("it is true before the request")
	}
	asks := s.ask()
	if len(asks) != 2 || asks[0].Node != 2 || s.AwaitsOnlyOutliers(0) {
		t.Fatalf("it is %v with the requests %v", s.AwaitsOnlyOutliers(0), asks)
	}
	if s.answer(asks[:1], Used); !s.AwaitsOnlyOutliers(0) {
		t.Error("it is false after the answer of the healthy node")
	}
	if s.answer(asks[1:], Unused); s.AwaitsOnlyOutliers(0) {
		t.Error("it is true with the lead")
	}
}
