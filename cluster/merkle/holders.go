package merkle

import (
	"context"
	"encoding/binary"
	"slices"

	"kvstore/cluster/ring"
)

// askHolders asks the other members that may keep writes of partitions, each about those partitions.
// The answer to op has a flag for each. It returns for each partition whether any member has set the
// flag, and whether any has not answered.
func (k *Keeper) askHolders(ctx context.Context, r *ring.Ring, op byte, ps []ring.Partition, skip func(ring.NodeID) bool) (flagged, unknown []bool) {
	flagged, unknown = make([]bool, len(ps)), make([]bool, len(ps))
	indexes := make(map[ring.NodeID][]int) // in ps
	for i, p := range ps {
		for _, id := range k.o.Holders(r, p) {
			indexes[id] = append(indexes[id], i)
		}
	}
	for m := range r.Members {
		id := r.Members[m].ID
		if id == k.o.Self || len(indexes[id]) == 0 || skip != nil && skip(id) {
			continue
		}
		body := []byte{op}
		for _, i := range indexes[id] {
			body = binary.BigEndian.AppendUint16(body, uint16(ps[i]))
		}
		var answer []byte
		err := errUnreachable
		if k.o.Peers.Connected(id) {
			answer, err = k.ask(ctx, id, body, new(Tally))
		}
		for j, i := range indexes[id] {
			if err != nil || len(answer) != len(indexes[id]) {
				unknown[i] = true
			} else if answer[j] != 0 {
				flagged[i] = true
			}
		}
	}
	return flagged, unknown
}

// checkSteady asks for hints. It must run before the comparison, because a hint that is delivered
// during a round may reach a replica after its comparison.
func (k *Keeper) checkSteady(ctx context.Context, r *ring.Ring, tries []*attempt) {
	if ids := k.abandoned(r); ids != nil {
		k.checkSteadyWithout(ctx, r, tries, ids)
		return
	}
	ps := make([]ring.Partition, len(tries))
	for i, t := range tries {
		ps[i], t.steady = t.p, !k.o.Requests.Unsteady(t.p)
	}
	unsteady, unknown := k.askHolders(ctx, r, opHints, ps, nil)
	for i, t := range tries {
		t.steady = t.steady && !unsteady[i] && !unknown[i]
	}
}

// OnlyAtReplicas reports whether the replicas of a partition can be reached, and no other node may
// have writes of it that they lack.
func (k *Keeper) OnlyAtReplicas(ctx context.Context, r *ring.Ring, p ring.Partition) bool {
	if slices.ContainsFunc(k.o.Holders(r, p), func(id ring.NodeID) bool { return id != k.o.Self && !k.o.Peers.Connected(id) }) {
		return false
	}
	unsteady, unknown := k.askHolders(ctx, r, opHints, []ring.Partition{p}, func(id ring.NodeID) bool { return r.Holds(p, id) })
	return !unsteady[0] && !unknown[0]
}
