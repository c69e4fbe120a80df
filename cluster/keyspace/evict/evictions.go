package evict

import (
	"cmp"
	"errors"

	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// roomOfEvictions is the part of a replica's queue that the evictions of one node may take. Each eviction may have to
// wait there for a read of the disk, and a replica with a full queue refuses the writes of clients.
const roomOfEvictions = replica.MaxWaiting / 4

// Evictions use the configured level, or else a quorum; see needsQuorum. Strict mode would make the key strict.
var (
	configuredLevel = op.Levels{Mode: op.Sloppy}
	quorumLevel     = op.Levels{W: op.Quorum, Mode: op.Sloppy}
)

// needsQuorum reports whether writes that have failed at the configured level are repeated at a quorum. Below a
// majority they read more replicas than a quorum, and one of those replicas may be down.
func (e *Evictor) needsQuorum(r *ring.Ring, err error) bool {
	return errors.Is(err, op.ErrNoQuorum) && !e.o.State.Defaults().W.IsMajority(r.EffectiveN())
}

// evictions holds the evictions of one walk that are under way. They share the flushes of the logs, because the hand
// chooses further keys meanwhile.
type evictions struct {
	evictor *Evictor
	ring    *ring.Ring
	batches []evictionBatch // the oldest first
	// taken has the keys that are chosen or under way. The local copy may still show them.
	taken map[ring.Token]bool
	err   error // of the first batch that has failed
}

type evictionBatch struct {
	*batch
	chosen     []candidate
	isRepeated bool
}

// begin submits the evictions of some keys. It waits only while the room of evictions is used up.
func (v *evictions) begin(chosen []candidate) {
	v.batches = append(v.batches, evictionBatch{batch: v.submit(chosen, configuredLevel), chosen: chosen})
	for len(v.batches) > 0 && (v.batches[0].hasEnded() || len(v.batches)*batchKeys >= roomOfEvictions) {
		v.finishOldest()
	}
}

// finish waits for all evictions, and returns the first error.
func (v *evictions) finish() error {
	for len(v.batches) > 0 {
		v.finishOldest()
	}
	return v.err
}

func (v *evictions) submit(chosen []candidate, levels op.Levels) *batch {
	requests := make([]op.Request, len(chosen))
	for i, c := range chosen {
		q := &requests[i]
		q.Op, q.DB, q.Key, q.Args = v.evictor.o.Ops[evictName], c.key.DB, c.key.Name, [][]byte{[]byte(evictName), appendDot(nil, c.newest)}
		if c.strict {
			q.Args = append(q.Args, []byte("strict"))
		}
		q.Levels = levels
	}
	return v.evictor.submit(requests)
}

// finishOldest waits for the oldest batch and counts its evictions. A batch that needs a quorum is submitted again.
func (v *evictions) finishOldest() {
	e, b := v.evictor, v.batches[0]
	v.batches[0], v.batches = evictionBatch{}, v.batches[1:]
	err := b.wait()
	for i, c := range b.chosen {
		if q := &b.requests[i]; q.Err == nil && string(q.Out) == evicted {
			e.evicted.Add(1)
			e.o.OnEvicted(c.key, c.newest)
		}
	}
	if !b.isRepeated && e.needsQuorum(v.ring, err) {
		v.batches = append(v.batches, evictionBatch{batch: v.submit(b.chosen, quorumLevel), chosen: b.chosen, isRepeated: true})
		return
	}
	for _, c := range b.chosen {
		delete(v.taken, c.key.Token)
	}
	v.err = cmp.Or(v.err, err, e.o.Work.Err())
}
