package replicate

import (
	"math/bits"

	"kvstore/cluster/quorum"
	"kvstore/cluster/rpc/wire"
)

// relay sends the object to one of the usable replicas of another data centre, the relay, which passes it on to
// the others and keeps hints for those that are down. All of them acknowledge to this node. It returns the
// positions that are served so. The caller holds mu.
//
// A relay that refuses or is lost has passed nothing on, as far as this node knows, and one that is
// late may not have. The other replicas get the object directly then (unrelay).
func (r *Replication) relay(m *wire.Message, usable, prompt, down uint64) (served uint64) {
	group := usable | down
	if usable == 0 || bits.OnesCount64(group) < 2 {
		return 0
	}
	first := quorum.First(usable, prompt)
	if r.to.OriginPos >= 0 && usable>>uint(r.to.OriginPos)&1 != 0 {
		first = r.to.OriginPos
		m.Origin, m.Body = r.to.OriginID, r.payload.Reply
	}
	m.Flags |= wire.Relay
	m.Target, m.Relay = 0, r.idsAt(group&^(1<<uint(first)))
	if r.send(m, first) {
		served = group
		r.relays |= 1 << uint(first)
		r.tally.Bad |= down
	}
	if down != 0 {
		r.c.node.NoteBypass(r.to.View, r.to.Partition)
	}
	m.Flags &^= wire.Relay
	m.Relay, m.Origin, m.Body = nil, 0, nil
	return served
}

// unrelay sends the object to the replicas that a relay was to pass it on to and that have not
// answered. It returns their positions. The caller holds mu.
func (r *Replication) unrelay(relay int) (sent uint64) {
	if r.relays>>uint(relay)&1 == 0 {
		return 0
	}
	r.relays &^= 1 << uint(relay)
	for _, group := range r.distantGroups {
		if group>>uint(relay)&1 == 0 {
			continue
		}
		for set := group &^ (1 << uint(relay)) & r.unanswered(); set != 0; set &= set - 1 {
			next := bits.TrailingZeros64(set)
			if sent |= 1 << uint(next); !r.resend(next) {
				r.replace(next)
			}
		}
		for set := group & r.tally.Bad &^ r.tally.OK &^ r.stale; set != 0; set &= set - 1 {
			r.addHint(bits.TrailingZeros64(set)) // in place of the relay
		}
	}
	r.c.node.Metrics.Unrelayed.Add(uint64(bits.OnesCount64(sent)))
	return sent
}
