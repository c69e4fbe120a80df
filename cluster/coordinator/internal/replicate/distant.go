package replicate

import (
	"encoding/binary"
	"math/bits"
	"time"

	"kvstore/cluster/coordinator/internal/outbox"
	"kvstore/cluster/quorum"
	"kvstore/cluster/rpc/wire"
)

// distantGroups iterates over the other data centres of the partition, with the positions of their replicas.
func (r *Replication) distantGroups(yield func(dc string, group uint64) bool) {
	v, place := r.to.View, &r.to.View.Placements[r.to.Partition]
	dcAt := func(set uint64) string { return v.Ring.Members[v.Lists[r.to.Partition][bits.TrailingZeros64(set)]].DC }
	for rest := place.All() &^ place.Local; rest != 0; {
		dc, group := dcAt(rest), uint64(0)
		for set := rest; set != 0; set &= set - 1 {
			if dcAt(set) == dc {
				group |= set & -set
			}
		}
		if rest &^= group; !yield(dc, group) {
			return
		}
	}
}

// uncounted returns the positions in other data centres that the level of the write does not count.
func (r *Replication) uncounted() uint64 {
	place := &r.to.View.Placements[r.to.Partition]
	if place.Local == place.All() || !r.to.Levels.W.IsNearby() {
		return 0
	}
	counted := place.Local
	if r.to.View.Ring.AreDistant(r.to.View.Self, r.to.Origin) {
		counted |= r.to.View.PlacementFor(r.to.Partition, r.to.Origin).Local
	}
	return place.All() &^ counted
}

// hintedOf returns the position that needs a hint if a whole data centre misses a write. That replica passes the
// hint on; see package handoff.
func hintedOf(group uint64) uint64 { return group & -group }

// shareHints leaves out the hints that other data centres do not need of this node. The relay keeps those of a
// data centre that can be reached. One hint stands for all replicas of another one.
func (r *Replication) shareHints(usable uint64) {
	for _, group := range r.distantGroups {
		switch {
		case r.hinted&group == 0:
		case group&usable == 0:
			r.hinted = r.hinted&^group | hintedOf(group)
		case r.to.View.Local[r.to.Partition] >= 0: // a foreign record needs its hints
			r.hinted &^= group
		}
	}
}

// sendDistant sends the object once to each other data centre, and has the outbox watch that it arrives. It
// returns the positions that need nothing more. The caller holds mu.
func (r *Replication) sendDistant(m *wire.Message) (served uint64) {
	usable, prompt, unknown := r.to.View.Survey(r.to.Partition)
	unawaited := r.uncounted() &^ r.passedOver()
	if r.id == 0 {
		unawaited = ^uint64(0)
	}
	fallbacks := r.assigned.ByFallbacks()
	for dc, group := range r.distantGroups {
		needed, open := hintedOf(group), group&^fallbacks&^r.tally.OK
		isHinted := group&usable == 0 && r.hinted&needed == needed
		if isHinted {
			r.c.node.NoteBypass(r.to.View, r.to.Partition)
		}
		switch {
		case open&unawaited == group:
			if !isHinted {
				r.ship(*m, dc, group, group&usable, group&prompt)
			}
			served, r.tally.Bad = served|group, r.tally.Bad|group
		case isHinted:
			r.hinted |= group
		default:
			if group&r.tally.OK == 0 {
				r.addShipment(outbox.Shipment{ID: r.id, DC: dc}, group)
			}
			served |= r.relay(m, open&usable, open&prompt, open&^usable&^unknown&^r.hinted)
		}
	}
	return served
}

// addShipment adds the object to the outbox. The caller holds mu.
func (r *Replication) addShipment(s outbox.Shipment, group uint64) {
	s.HintsFor = append(s.HintsFor, r.to.View.IDAt(r.to.Partition, bits.TrailingZeros64(hintedOf(group))))
	r.c.node.Outbox.Add(s, r.objects)
}

// ship sends the object to a data centre for which the write does not wait, by way of one of its usable replicas.
// It becomes a hint if there is none, or if the line is full. The caller holds mu.
func (r *Replication) ship(m wire.Message, dc string, group, usable, prompt uint64) {
	if !r.hasEffects() {
		return
	}
	n, v, via := r.c.node, r.to.View, quorum.First(usable, prompt)
	canSend := via >= 0 && !n.Outbox.IsFull(dc)
	if !canSend {
		via = bits.TrailingZeros64(group)
	}
	s := outbox.Shipment{ID: n.Outbox.NewID(), DC: dc, Via: v.IDAt(r.to.Partition, via)}
	s.Replicas = max(bits.OnesCount64(usable), bits.OnesCount64(group)/2+1) // the relay may reach more than this node
	r.addShipment(s, group)
	// Without Covering, a replica that has a concurrent write does not send it back.
	m.ID, m.Flags = s.ID, m.Flags&^(wire.NoAck|wire.Covering|wire.Flush)|wire.Later
	m.Background = r.to.IsApart()
	if others := group &^ (1 << uint(via)); others != 0 {
		m.Flags |= wire.Relay
		m.Relay = r.idsAt(others)
	}
	if !canSend || n.Send(s.Via, v, &m) != nil {
		n.NoteBypass(v, r.to.Partition)
		n.Outbox.Refused(dc, s.ID)
	} else if m.Background && r.to.Place().Ordered&group != 0 { // a Sync may overtake it
		n.NoteBypass(v, r.to.Partition)
	}
}

// hasEffects reports whether the payload has more than digests of keys that were only read.
func (r *Replication) hasEffects() bool {
	for range r.objects {
		return true
	}
	return false
}

// idsAt encodes the nodes at some positions for wire.Message.Relay. The result is valid until the next call.
func (r *Replication) idsAt(positions uint64) []byte {
	r.others = r.others[:0]
	for set := positions; set != 0; set &= set - 1 {
		id := r.to.View.IDAt(r.to.Partition, bits.TrailingZeros64(set))
		r.others = binary.LittleEndian.AppendUint64(r.others, uint64(id))
	}
	return r.others
}

// distance returns the time that other data centres add to the acknowledgements which the write needs. Without it
// the write would take every relay for late. The caller holds mu.
func (r *Replication) distance() time.Duration {
	if place := &r.to.View.Placements[r.to.Partition]; place.NumDCs > 1 && r.unanswered()&place.All()&^place.Local != 0 {
		return 3 * r.to.View.RoundTrip() / 2
	}
	return 0
}
