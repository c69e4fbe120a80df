package merkle

import (
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
)

// collectEvery is how often a partition is collected even for a single dead record.
const collectEvery = 24 * time.Hour

// defersHorizon reports whether a round leaves the horizon as it is, because the replicas would read much to remove
// little. The initiator decides for all of them, so their sums stay equal.
func (k *Keeper) defersHorizon(r *ring.Ring, t *attempt, horizon hlc.Timestamp) bool {
	t.mu.Lock()
	isNeeded := t.collectsAll || len(t.absent) > 0 // only a horizon puts an abandoned member behind
	t.mu.Unlock()
	every := collectEvery.Milliseconds()
	offset := every * int64(t.p) / int64(r.Q) // partitions take turns
	if isNeeded || (horizon.Millis()+offset)/every != (k.partitionState(t.p).collected.Millis()+offset)/every {
		return false
	}
	first, last := r.SlotRange(t.p)
	return !k.o.Store.IsWorthCollecting(first, last, horizon)
}
