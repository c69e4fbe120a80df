package coordinator

import (
	"strconv"
	"testing"

	"kvstore/cluster/op"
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
		const queued = busyAbove + 1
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

func TestQueuedWritesAreBounded(t *testing.T) {
	for _, c := range []struct {
		name          string
		writes, bytes int64 // in the queues of other keys
		want          error // for the second write that joins
	}{
		{"many and small", maxPending - 2, 0, errQueued},
		{"few and large", alwaysQueued - 2, maxPendingBytes, errQueued},
		{"many and large", alwaysQueued - 1, maxPendingBytes, op.ErrOverloaded},
		{"filling the bytes", alwaysQueued, maxPendingBytes - 1500, op.ErrOverloaded},
		{"too many", maxPending - 1, 0, op.ErrOverloaded},
	} {
		q := new(queues)
		q.openLocked(q.stripe(0), 0)
		q.waiting.Store(c.writes)
		q.bytes.Store(c.bytes)
		j := new(Job)
		j.Cmd.Args = [][]byte{make([]byte, 1000)}
		if first, second := q.join(j), q.join(j); first != errQueued || second != c.want {
			t.Errorf("%s: %v and %v, want the second to be %v", c.name, first, second, c.want)
		}
		for _, e := range q.stripe(0).keys[0].waiting {
			q.uncount(e.Job)
		}
		if q.waiting.Load() != c.writes || q.bytes.Load() != c.bytes {
			t.Errorf("%s: %d writes of %d bytes are left", c.name, q.waiting.Load()-c.writes, q.bytes.Load()-c.bytes)
		}
	}
}
