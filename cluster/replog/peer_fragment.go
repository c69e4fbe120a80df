package replog

import (
	"slices"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/raft"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage"
	"kvstore/storage/budget"
	"kvstore/storage/pieces"
)

// A long message travels in fragments, and later messages of the log wait behind it. As one message of the transport it
// could be overtaken, exceed wire.MaxMessage, and hold up pings and the requests on other keys.

const (
	// fragmentSize keeps a fragment below the size from which the transport lets others overtake it.
	fragmentSize = wire.PacketTarget * 3 / 4
	// maxQueued bounds the messages that wait behind a long one. Further ones are lost.
	maxQueued = 1024
	// stalledAfter is the number of ticks without a receipt after which a long message counts as lost.
	stalledAfter = 20
)

// parcel is the body of a message behind its editions: a head, and the data of some entries.
type parcel struct {
	method  uint8
	flags   wire.Flags
	head    []byte
	entries []raft.Entry
}

func (m *parcel) isLong() bool { return len(m.head)+sizeOf(m.entries) > fragmentSize }

// sendInOrder sends a message, or queues it. Its head need not outlive the call.
func (l *Log) sendInOrder(p *peer, m parcel) {
	if len(p.outgoing.queue) == 0 && !m.isLong() {
		l.sendWhole(p, &m)
		p.outgoing.passed++
		return
	}
	m.head, m.flags = slices.Clone(m.head), m.flags&^wire.Later
	p.outgoing.add(m, p.seen.ticks)
}

func (l *Log) sendWhole(p *peer, m *parcel) {
	body := append(l.address(p), m.head...)
	for i := range m.entries {
		body = append(body, m.entries[i].Data...)
	}
	l.send(p, m.method, m.flags, body)
}

// receipt says how many bytes of a long message have arrived.
type receipt struct{ serial, bytes uint64 }

// outgoing is the messages for a peer that begin with a long one.
type outgoing struct {
	queue []parcel
	// serial numbers the first message, once it has begun. unsent is then the rest of its size bytes.
	serial              uint64
	unsent              [][]byte
	size, sent, arrived uint64
	// movedAt is the tick of the last progress.
	movedAt uint64
	// passed counts the messages that were sent or dropped.
	passed uint64
}

// nextNumber returns what passed will be after the next message.
func (o *outgoing) nextNumber() uint64 { return o.passed + uint64(len(o.queue)) + 1 }

func (o *outgoing) add(m parcel, tick uint64) {
	if len(o.queue) == 0 {
		o.movedAt = tick
	}
	if len(o.queue) < maxQueued {
		o.queue = append(o.queue, m)
	}
}

func (o *outgoing) abandon() { *o = outgoing{serial: o.serial, passed: o.nextNumber()} }

// begin makes the first message the one whose fragments are sent.
func (o *outgoing) begin() {
	m := &o.queue[0]
	o.serial, o.unsent, o.size, o.sent, o.arrived = o.serial+1, [][]byte{{m.method}, m.head}, 0, 0, 0
	for i := range m.entries {
		o.unsent = append(o.unsent, m.entries[i].Data)
	}
	for _, part := range o.unsent {
		o.size += uint64(len(part))
	}
}

// appendFragment appends the next fragment.
func (o *outgoing) appendFragment(dst []byte) []byte {
	dst = appendNumbers(dst, o.serial, o.size, o.sent)
	for room := fragmentSize; room > 0 && len(o.unsent) > 0; {
		n := min(room, len(o.unsent[0]))
		dst, room, o.sent = append(dst, o.unsent[0][:n]...), room-n, o.sent+uint64(n)
		if o.unsent[0] = o.unsent[0][n:]; len(o.unsent[0]) == 0 {
			o.unsent = o.unsent[1:]
		}
	}
	return dst
}

// sendQueued sends as much of the queue as the receipts allow.
func (l *Log) sendQueued(p *peer) {
	// An event loop copies that much in one turn, and the transport keeps a buffer for it.
	const inFlight = 3 * fragmentSize
	o := &p.outgoing
	if r := p.seen.receipt; r.serial == o.serial && r.bytes > o.arrived {
		o.arrived, o.movedAt = min(r.bytes, o.sent), p.seen.ticks
	}
	for ; len(o.queue) > 0; o.queue, o.passed = slices.Delete(o.queue, 0, 1), o.passed+1 {
		if !o.queue[0].isLong() {
			l.sendWhole(p, &o.queue[0])
			continue
		}
		if len(o.unsent) == 0 {
			o.begin()
		}
		isLost := p.seen.ticks-o.movedAt > stalledAfter
		for len(o.unsent) > 0 && o.sent-o.arrived < inFlight && !isLost {
			isLost = !l.send(p, methodFragment, 0, o.appendFragment(l.address(p)))
		}
		if isLost {
			o.abandon()
		}
		if isLost || len(o.unsent) > 0 {
			return
		}
		o.unsent = nil
	}
}

func (p *peer) takeReceipt(body []byte) error {
	in := codec.NewReader(body)
	r := receipt{in.Uvarint(), in.Uvarint()}
	if in.Failed() || in.More() {
		return errMessage
	}
	p.receipt = r
	return nil
}

// incoming is the beginning of a long message of a peer. The capacity of arrived is its size.
type incoming struct {
	serial  uint64
	arrived []byte
}

// fragment is the bytes from an offset on, of a message with a serial number and a size.
type fragment struct {
	serial, size, offset uint64
	bytes                []byte
}

func parseFragment(body []byte) (fragment, error) {
	in := codec.NewReader(body)
	f := fragment{in.Uvarint(), readAtMost(&in, storage.MaxBatchSize), in.Uvarint(), in.Rest()}
	if in.Failed() || f.offset > f.size || uint64(len(f.bytes)) > f.size-f.offset {
		return fragment{}, errMessage
	}
	return f, nil
}

// add returns the message once it is whole. A message is lost if one of its fragments is, or if memory is short.
func (m *incoming) add(f fragment) (whole []byte) {
	if f.offset == 0 && budget.Poll(int(f.size)) == nil {
		*m = incoming{f.serial, pieces.Grow(nil, int(f.size))[:0:f.size]}
	}
	if f.serial != m.serial || f.offset != uint64(len(m.arrived)) || f.size != uint64(cap(m.arrived)) {
		*m = incoming{}
		return nil
	}
	if m.arrived = append(m.arrived, f.bytes...); len(m.arrived) == cap(m.arrived) {
		whole, *m = m.arrived, incoming{}
	}
	return whole
}

// takeFragment returns a message that is whole, and otherwise owes a receipt. The caller holds Log.mu.
func (p *peer) takeFragment(body []byte) (whole []byte, _ error) {
	f, err := parseFragment(body)
	if err != nil {
		return nil, err
	}
	if whole = p.incoming.add(f); whole == nil {
		p.owed = receipt{p.incoming.serial, uint64(len(p.incoming.arrived))}
	}
	return whole, nil
}
