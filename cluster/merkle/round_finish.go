package merkle

import (
	"context"
	"encoding/binary"
	"slices"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
)

// finishRound finishes the round for partitions that ended equal. Every replica durably agrees
// first. Only after all have agreed may dead records be removed.
func (k *Keeper) finishRound(ctx context.Context, r *ring.Ring, tries []*attempt) {
	age := k.tombstoneAge()
	horizons := make(map[*attempt]hlc.Timestamp, len(tries)) // one for each partition, so that all replicas get the same
	var complete, partial []*attempt
	for _, t := range tries {
		l, horizon := leavesOf(r, t.p), t.onSide(r, min(before(k.notAhead(t.begun), age), t.most))
		if t.steady && horizon >= t.least && k.o.Store.Sum(l.lo, l.hi) != 0 { // otherwise there is nothing to remove
			if !k.defersHorizon(r, t, horizon) && (t.failed() || k.logsAgree(ctx, r, t, horizon)) {
				horizons[t] = horizon
			}
		}
		if !t.failed() && countHolders(r, t.p, t.absent) > 0 {
			partial = append(partial, t)
		} else {
			complete = append(complete, t)
		}
	}
	agreement := func(t *attempt, id ring.NodeID, body []byte) []byte {
		body = binary.BigEndian.AppendUint16(body, uint16(t.p))
		body = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(body, t.editions[id]), t.disturbances[id])
		return binary.BigEndian.AppendUint64(body, uint64(horizons[t]))
	}
	k.tellAll(ctx, r, complete, true, agreement, opAgree)
	if len(partial) > 0 && partial[0].isApart {
		k.tellAll(ctx, r, partial, true, func(t *attempt, id ring.NodeID, body []byte) []byte {
			return binary.BigEndian.AppendUint64(agreement(t, id, body), uint64(t.least))
		}, opAgreeApart)
	} else {
		k.tellAll(ctx, r, partial, true, agreement, opAgreeWithout)
	}
	for _, t := range complete {
		if !t.failed() {
			k.o.Requests.SyncPartition(t.p, t.disturbances[k.o.Self])
		}
	}
	collect := slices.DeleteFunc(slices.Clone(tries), func(t *attempt) bool { return t.failed() || horizons[t] == 0 })
	// A replica that misses this message collects after the next round.
	k.tellAll(ctx, r, collect, false, func(t *attempt, _ ring.NodeID, body []byte) []byte {
		body = binary.BigEndian.AppendUint16(body, uint16(t.p))
		return binary.BigEndian.AppendUint64(body, uint64(horizons[t]))
	}, opCollect)
	for _, t := range partial {
		t.exclude(t.absent[0], k.o.Peers.Name(t.absent[0]), errUnreachable)
	}
}

// tellAll sends one message to each replica, including this one. With counts, a failure fails the
// round.
func (k *Keeper) tellAll(ctx context.Context, r *ring.Ring, tries []*attempt, counts bool, item func(*attempt, ring.NodeID, []byte) []byte, op byte) {
	for _, id := range append(k.others(r, tries), k.o.Self) {
		var with []*attempt
		body := []byte{op}
		for _, t := range tries {
			if !t.failed() && r.Holds(t.p, id) {
				with = append(with, t)
				body = item(t, id, body)
			}
		}
		if len(with) == 0 {
			continue
		}
		var moved Tally
		_, err := k.askAny(ctx, id, body, &moved)
		with[0].mu.Lock()
		with[0].tally.add(&moved)
		with[0].mu.Unlock()
		for _, t := range with {
			if err != nil && counts {
				t.exclude(id, k.o.Peers.Name(id), err)
			}
		}
	}
}

// askAny is ask for a member that may be this node.
func (k *Keeper) askAny(ctx context.Context, id ring.NodeID, body []byte, t *Tally) ([]byte, error) {
	if id == k.o.Self {
		return k.send(ctx, id, body)
	}
	return k.ask(ctx, id, body, t)
}
