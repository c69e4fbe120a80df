package reread

import (
	"slices"
	"sync/atomic"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
)

// A round on a key that is being written fails, and the transaction follows a round trip late. On strict keys of one
// partition that transaction takes only one round trip itself. So their readers go straight there for a while.

// busyFor is that while, besides some round trips.
const busyFor = 100 * time.Millisecond

// busyKeys has the keys of such rounds. A later one replaces an earlier one. A wrong answer costs only time.
type busyKeys [4096]busyKey

type busyKey struct {
	token atomic.Uint64
	until atomic.Int64 // an uptime
}

func (b *busyKeys) of(t ring.Token) *busyKey { return &b[uint64(t)%uint64(len(b))] }

func (r *run) hasCheapTransaction() bool { return r.inOneBatch && r.level == linearizable }

// noteBusy follows an answer that has not confirmed the keys. It does not tell which of them is written.
func (r *run) noteBusy() {
	if !r.hasCheapTransaction() {
		return
	}
	until := r.c.node.Uptime() + busyFor + quorum.RoundTrips*r.v.RoundTrip()
	for _, k := range r.keys[:min(len(r.keys), inflight.FewKeys)] {
		b := r.c.busy.of(k.Token)
		b.token.Store(uint64(k.Token))
		b.until.Store(int64(until))
	}
}

// meetsBusyKey reports whether the run should give way to a transaction.
func (r *run) meetsBusyKey() bool {
	return r.hasCheapTransaction() && slices.ContainsFunc(r.keys, func(k key) bool {
		b := r.c.busy.of(k.Token)
		return b.token.Load() == uint64(k.Token) && int64(r.c.node.Uptime()) < b.until.Load()
	})
}
