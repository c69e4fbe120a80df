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
//	methodRelay    count ‖ (id ‖ edition ‖ size ‖ the head of its message) for each receiver, the relay last ‖ the data of their common entries
//	methodRelayed  the leader's id ‖ its edition ‖ that of the receiver ‖ the leader's epoch ‖ its flags ‖ the message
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
	// That message waits for the relay until its outgoing.passed is leavesAt. The time until then is not the peer's silence.
	relay    *peer
	leavesAt uint64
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
	if r.askedAt != 0 && r.relay != p && r.relay.outgoing.passed < r.leavesAt {
		r.askedAt = max(p.seen.ticks, 1)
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

// queueForRelays passes on the appends that wait in the routes.
func (l *Log) queueForRelays() {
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
	isAlike := func(p *peer) bool { return len(p.route.queue) > 0 && p.route.queue[0].hasEntriesOf(m.Message) }
	count, mayWait := 0, true
	for _, p := range group {
		count += int(bit(isAlike(p), 1))
	}
	d := &l.driver
	d.heads = appendNumbers(d.heads[:0], uint64(count))
	for _, p := range slices.Backward(group) {
		if !isAlike(p) {
			continue
		}
		r, next := &p.route, p.route.queue[0]
		if r.queue = slices.Delete(r.queue, 0, 1); r.askedAt == 0 && (next.WantsReply || len(next.Entries) > 0) {
			r.askedAt, r.relay, r.leavesAt = max(p.seen.ticks, 1), group[0], group[0].outgoing.nextNumber()
		}
		d.head = appendHead(d.head[:0], next.Message)
		d.heads = appendSized(appendWords(d.heads, uint64(p.id), p.seen.edition), d.head)
		mayWait = mayWait && next.mayWait
	}
	l.sendInOrder(group[0], parcel{methodRelay, wire.Flags(bit(mayWait, byte(wire.Later))), d.heads, m.Entries})
}

// hasEntriesOf reports whether two appends of one round have the same entries, and the same ones as references.
func (a relayedAppend) hasEntriesOf(b *raft.Message) bool {
	return a.Prev == b.Prev && slices.EqualFunc(a.Entries, b.Entries, func(x, y raft.Entry) bool { return len(x.Data) == len(y.Data) })
}

func appendWords(dst []byte, words ...uint64) []byte {
	for _, word := range words {
		dst = binary.BigEndian.AppendUint64(dst, word)
	}
	return dst
}

// passOn takes a message with methodRelay. The caller holds mu.
func (l *Log) passOn(leader *peer, body []byte) error {
	in := codec.NewReader(body)
	count := readAtMost(&in, ring.MaxReplicas+1)
	receivers := in
	for range count {
		in.Take(2 * 8)
		in.Bytes()
	}
	data := in.Rest()
	if in.Failed() {
		return errMessage
	}
	for left := count; left > 0; left-- {
		to, edition, head := ring.NodeID(receivers.Uint64()), receivers.Uint64(), receivers.Bytes()
		switch {
		case to == l.o.Self && left == 1:
			return l.step(leader, body[len(body)-len(data)-len(head):])
		case to == l.o.Self:
			return errMessage
		case l.o.Transport.Reaches(to):
			front := appendNumbers(appendWords(nil, uint64(leader.id), leader.edition, edition), uint64(leader.epoch), uint64(leader.flags))
			if p := l.meet(to); len(p.passing) < maxQueued { // the leader notices a loss
				p.passing = append(p.passing, parcel{method: methodRelayed, head: append(front, head...), entries: []raft.Entry{{Data: data}}})
			}
		}
	}
	return nil
}

// takeRelayed takes a message with methodRelayed.
func (l *Log) takeRelayed(body []byte) error {
	in := codec.NewReader(body)
	e := envelope{ring.NodeID(in.Uint64()), in.Uint64(), in.Uint64(), ring.Epoch(in.Uvarint()), wire.Flags(in.Uvarint()), true}
	if in.Failed() || e.from == l.o.Self {
		return errMessage
	}
	_, err := l.take(e, methodMessage, in.Rest())
	return err
}
