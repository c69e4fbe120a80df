package coordinator

import (
	"strconv"
	"testing"

	"kvstore/cluster/coordinator/inflight"
)

// queueSets has a SET wait for the lead at a, and submits more SETs of its key. The lead comes with resume.
func (s *leadScene) queueSets(n int, value func(i int) string) (sets []*clientRequest, resume func()) {
	ask := s.a.node.Options.LeadsDue
	s.a.node.Options.LeadsDue = func() {}
	s.a.reconnect(s.c)
	for i := range 1 + n {
		sets = append(sets, s.a.submit("set", "k", value(i)))
	}
	return sets, ask
}

// Connections that pipeline have to slow down while their SETs wait for the lead. Otherwise they would
// fill the queues.
func TestSetsQueueUpDuringHandover(t *testing.T) {
	inLeadScene(t, func(s *leadScene) {
		const queued = inflight.BusyAbove + 1
		sets, resume := s.queueSets(queued, strconv.Itoa)
		if !s.a.Busy() {
			t.Error("the node is not busy")
		}
		resume()
		s.await(sets...)
		for i, r := range sets {
			if r.Err != nil {
				t.Fatalf("SET %d: %v", i, r.Err)
			}
		}
		_, left := s.a.writes.QueuedJobs()
		if got := s.getFromAll(s.c, "k"); got != strconv.Itoa(queued) || s.a.Busy() || left != 0 {
			t.Errorf("the value is %s; busy: %v; %d bytes are queued", got, s.a.Busy(), left)
		}
	})
}
