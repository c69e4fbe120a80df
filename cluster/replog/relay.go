package replog

import (
	"encoding/binary"
	"slices"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/raft"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// An entry crosses to another data centre once. The leader sends all its appends for the replicas there to one of them, the relay,
// which passes them on in their order. Each replica answers the leader itself. One that does not gets its messages directly for a while.
//
//	methodRelay    count ‖ (id ‖ edition ‖ size ‖ the head of its message) for each receiver ‖ the data of their common entries
//	methodRelayed  the leader's id ‖ its epoch ‖ the message; the editions in front are those of the leader and the receiver
//
// Ids and editions have 8 bytes, big endian. The other numbers are uvarints.

const (
	// silentAfter is the number of ticks, beside two round trips, after which a replica should have answered.
	silentAfter = 3
	// directFor is the number of ticks for which it then has no relay.
	directFor = 100
)

// route is how the leader reaches a distant peer. It belongs to the driver.
type route struct {
	// askedAt is the tick of the first message that needs an answer since contact.heard was last this one, or 0.
	askedAt, heard uint64
	directUntil    uint64
	// queue has the appends of this round for its relay.
	queue []relayedAppend
}

type relayedAppend struct {
	*raft.Message
	mayWait bool
}

// isSilent reports whether a peer has not answered in time.
func (l *Log) isSilent(p *peer) bool {
	r := &p.route
	if r.heard != p.seen.heard {
		r.askedAt, r.heard = 0, p.seen.heard
	}
	return r.askedAt != 0 && p.seen.ticks-r.askedAt > silentAfter+uint64(2*l.o.Transport.Distance(p.id)/tickEvery)
}

// sharesRelay reports whether the appends for a peer go with those for the others of its data centre.
func (l *Log) sharesRelay(p *peer) bool {
	if l.o.Transport.DistantCentre(p.id) == "" || p.seen.edition == 0 {
		return false
	}
	if l.isSilent(p) {
		p.route.directUntil = p.seen.ticks + directFor
	}
	return p.seen.ticks >= p.route.directUntil
}

// sendRelayed sends the appends that wait in the routes.
func (l *Log) sendRelayed() {
	d := &l.driver
	for _, p := range d.peers {
		if len(p.route.queue) == 0 {
			continue
		}
		centre, group := l.o.Transport.DistantCentre(p.id), d.group[:0]
		for _, other := range d.peers {
			if l.o.Transport.DistantCentre(other.id) == centre && l.o.Transport.Reaches(other.id) && l.sharesRelay(other) {
				group = append(group, other)
			}
		}
		if !slices.Contains(group, p) { // it has been lost meanwhile
			group = append(group, p)
		}
		for _, first := range group {
			for len(first.route.queue) > 0 {
				l.sendThrough(group, first.route.queue[0])
			}
		}
		d.group = group
	}
}

// sendThrough sends an append to the first peer of a group, with the next one of each other peer that has the same entries.
func (l *Log) sendThrough(group []*peer, m relayedAppend) {
	isAlike := func(p *peer) bool {
		return len(p.route.queue) > 0 && len(p.route.queue[0].Entries) == len(m.Entries) && p.route.queue[0].Prev == m.Prev
	}
	count, mayWait := 0, true
	for _, p := range group {
		count += int(bit(isAlike(p), 1))
	}
	body := appendNumbers(l.address(group[0]), uint64(count))
	for _, p := range group {
		if !isAlike(p) {
			continue
		}
		next := p.route.queue[0]
		if p.route.queue = slices.Delete(p.route.queue, 0, 1); p.route.askedAt == 0 && (next.WantsReply || len(next.Entries) > 0) {
			p.route.askedAt = max(p.seen.ticks, 1)
		}
		l.driver.head = appendHead(l.driver.head[:0], next.Message)
		body = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(body, uint64(p.id)), p.seen.edition)
		body, mayWait = appendSized(body, l.driver.head), mayWait && next.mayWait
	}
	for i := range m.Entries {
		body = append(body, m.Entries[i].Data...)
	}
	l.send(group[0], methodRelay, wire.Flags(bit(mayWait, byte(wire.Later))), body)
}

// passOn takes a message with methodRelay.
func (l *Log) passOn(leader ring.NodeID, edition uint64, m *wire.Message, in *codec.Reader) error {
	count := readAtMost(in, ring.MaxReplicas+1)
	receivers := *in
	for range count {
		in.Take(2 * 8)
		in.Bytes()
	}
	data := in.Rest()
	if in.Failed() {
		return errMessage
	}
	var failure error
	for range count {
		to, receiver, head := ring.NodeID(receivers.Uint64()), receivers.Uint64(), receivers.Bytes()
		next := wire.Message{Kind: wire.Log, ID: m.ID, Method: methodMessage, Flags: m.Flags &^ wire.Later, Epoch: m.Epoch, Now: m.Now}
		body := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(make([]byte, 0, 64+len(head)+len(data)), edition), receiver)
		if to != l.o.Self {
			next.Method, body = methodRelayed, appendNumbers(binary.BigEndian.AppendUint64(body, uint64(leader)), uint64(m.Epoch))
		}
		if next.Body = append(append(body, head...), data...); to == l.o.Self {
			failure = l.Receive(leader, &next)
		} else if l.o.Transport.Reaches(to) {
			_ = l.o.Transport.Send(to, &next) // the leader notices the loss
		}
	}
	return failure
}
