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

// SETs that wait for the lead count as queued, and keep their order.
func TestSetsQueueUpDuringHandover(t *testing.T) {
	inLeadScene(t, func(s *leadScene) {
		const queued = inflight.BusyAbove + 1
		sets, resume := s.queueSets(queued, strconv.Itoa)
		if jobs, _ := s.a.writes.QueuedJobs(); jobs < queued {
			t.Errorf("%d of %d SETs are queued", jobs, queued)
		}
		resume()
		s.await(sets...)
		for i, r := range sets {
			if r.Err != nil {
				t.Fatalf("SET %d: %v", i, r.Err)
			}
		}
		jobs, left := s.a.writes.QueuedJobs()
		if got := s.getFromAll(s.c, "k"); got != strconv.Itoa(queued) || jobs != 0 || left != 0 {
			t.Errorf("the value is %s; %d jobs with %d bytes are queued", got, jobs, left)
		}
	})
}
