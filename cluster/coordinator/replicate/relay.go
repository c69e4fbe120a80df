package replicate

import (
	"encoding/binary"
	"math/bits"

	"kvstore/cluster/quorum"
	"kvstore/cluster/rpc/wire"
)

// relay sends the object once to each other data centre in which several replicas answer promptly: to
// one of them, the relay, which passes it on to the others. All of them acknowledge to this node. It
// returns the positions that are served so. The caller holds mu.
//
// A relay that refuses or is lost has passed nothing on, as far as this node knows, and one that is
// late may not have. The other replicas get the object directly then (unrelay). A relay that cannot
// reach one of them keeps a hint for it.
func (r *Replication) relay(m *wire.Message) (served uint64) {
	place := &r.to.View.Placements[r.to.Partition]
	_, prompt := r.to.View.Reachable(r.to.Partition)
	prompt &^= r.assigned.ByFallbacks() | r.tally.OK
	for _, group := range place.DCs[:min(place.NumDCs, quorum.MaxGroups-1)] { // the last may be several
		if group &= prompt; group&place.Local != 0 || bits.OnesCount64(group) < 2 {
			continue
		}
		first := bits.TrailingZeros64(group)
		if r.to.OriginPos >= 0 && group>>uint(r.to.OriginPos)&1 != 0 {
			first = r.to.OriginPos
			m.Origin, m.Body = r.to.OriginID, r.payload.Reply
		}
		others := r.others[:0]
		for set := group &^ (1 << uint(first)); set != 0; set &= set - 1 {
			others = binary.LittleEndian.AppendUint64(others, uint64(r.to.View.IDAt(r.to.Partition, bits.TrailingZeros64(set))))
		}
		m.Flags |= wire.Relay
		m.Target, m.Relay, r.others = 0, others, others
		if r.send(m, first) {
			served |= group
			r.relays |= 1 << uint(first)
		}
		m.Flags &^= wire.Relay
		m.Relay, m.Origin, m.Body = nil, 0, nil
	}
	return served
}

// unrelay sends the object to the replicas that a relay was to pass it on to and that have not
// answered. It returns their positions. The caller holds mu.
func (r *Replication) unrelay(relay int) (sent uint64) {
	if r.relays>>uint(relay)&1 == 0 {
		return 0
	}
	r.relays &^= 1 << uint(relay)
	place := &r.to.View.Placements[r.to.Partition]
	for _, group := range place.DCs[:place.NumDCs] {
		if group>>uint(relay)&1 == 0 {
			continue
		}
		for set := group &^ (1 << uint(relay)) & r.unanswered(); set != 0; set &= set - 1 {
			next := bits.TrailingZeros64(set)
			if sent |= 1 << uint(next); !r.resend(next) {
				r.replace(next)
			}
		}
	}
	r.c.node.Metrics.Unrelayed.Add(uint64(bits.OnesCount64(sent)))
	return sent
}
