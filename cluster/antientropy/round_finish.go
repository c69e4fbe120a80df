package antientropy

import (
	"context"
	"encoding/binary"

	"kvstore/cluster/hlc"
	"kvstore/cluster/ring"
)

// finishRound finishes the round for partitions that ended equal. Every replica durably agrees
// first. Only after all have agreed may dead records be removed.
func (k *Keeper) finishRound(ctx context.Context, r *ring.Ring, tries []*attempt) {
	delay := hlc.Timestamp(k.tombstoneAge().Milliseconds()) << 16
	horizons := make(map[*attempt]hlc.Timestamp, len(tries)) // one for each partition, so that all replicas get the same
	for _, t := range tries {
		l := leavesOf(r.Q, t.p)
		if t.steady && t.begun > delay && k.o.Store.Sum(l.lo, l.hi) != 0 { // otherwise there is nothing to remove
			horizons[t] = t.begun - delay
		}
	}
	k.tellAll(ctx, r, tries, true, func(t *attempt, id ring.NodeID, body []byte) []byte {
		body = binary.BigEndian.AppendUint16(body, uint16(t.p))
		body = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(body, t.editions[id]), t.disturbances[id])
		return binary.BigEndian.AppendUint64(body, uint64(horizons[t]))
	}, opAgree)
	var collect []*attempt
	for _, t := range tries {
		if t.failed() {
			continue
		}
		k.o.Requests.SyncPartition(t.p, t.disturbances[k.o.Self])
		if horizons[t] != 0 {
			collect = append(collect, t)
		}
	}
	// A replica that misses this message collects after the next round.
	k.tellAll(ctx, r, collect, false, func(t *attempt, _ ring.NodeID, body []byte) []byte {
		body = binary.BigEndian.AppendUint16(body, uint16(t.p))
		return binary.BigEndian.AppendUint64(body, uint64(horizons[t]))
	}, opCollect)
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
		var err error
		if id == k.o.Self {
			_, err = k.Serve(ctx, id, body)
		} else {
			_, err = k.ask(ctx, id, body, &moved)
		}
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
