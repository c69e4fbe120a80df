package writes

import (
	"testing"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/op"
)

func TestQueuedWritesAreBounded(t *testing.T) {
	for _, c := range []struct {
		name          string
		writes, bytes int64 // in the queues of other keys
		want          error // for the second write that joins
	}{
		{"many and small", inflight.MaxRequests - 2, 0, errQueued},
		{"few and large", alwaysQueued - 2, inflight.MaxBytes, errQueued},
		{"many and large", alwaysQueued - 1, inflight.MaxBytes, op.ErrOverloaded},
		{"filling the bytes", alwaysQueued, inflight.MaxBytes - 1500, op.ErrOverloaded},
		{"too many", inflight.MaxRequests - 1, 0, op.ErrOverloaded},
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
