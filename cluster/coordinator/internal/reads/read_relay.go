package reads

import (
	"encoding/binary"
	"math/bits"

	"kvstore/cluster/quorum"
	"kvstore/cluster/rpc/wire"
)

// relayRepair sends a repair once to each other data centre in which several replicas are behind. One of them
// passes it on, as for a write. It returns the positions that are served so. The caller holds mu.
func (o *readOp) relayRepair(m wire.Message, behind uint64) (served uint64) {
	place := &o.v.Placements[o.partition]
	if place.NumDCs < 2 || o.merged.Term != 0 {
		return 0
	}
	m.Flags |= wire.Relay
	for _, group := range place.DCs[:min(place.NumDCs, quorum.MaxGroups-1)] { // the last may be several
		if group &= behind &^ place.Local &^ o.assigned.ByFallbacks(); bits.OnesCount64(group) < 2 {
			continue
		}
		m.Relay = nil
		for set := group & (group - 1); set != 0; set &= set - 1 {
			m.Relay = binary.LittleEndian.AppendUint64(m.Relay, uint64(o.v.IDAt(o.partition, bits.TrailingZeros64(set))))
		}
		if o.c.node.Send(o.v.IDAt(o.partition, bits.TrailingZeros64(group)), o.v, &m) == nil {
			served, o.relayed = served|group, o.relayed|group&(group-1)
		}
	}
	return served
}

// unrelayRepair sends the repair to the replicas that a relay may not have passed it on to. The caller holds mu.
func (o *readOp) unrelayRepair() {
	open := o.relayed &^ o.level.OK &^ o.level.Bad
	if o.relayed = 0; open != 0 {
		o.sendRepair(o.repairMessage(), open)
	}
}
