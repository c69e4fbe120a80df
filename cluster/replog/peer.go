package replog

import (
	"bytes"
	"encoding/binary"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/raft"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// A message of the kind wire.Log has the partition as its id, and the sender's clock. Its body begins with the editions
// of two processes, 8 bytes each, big endian: that of the sender, and that of the receiver as far as the sender knows.
//
// A process takes only the messages that name it, and answers any other with a hello. So none reaches a later process of
// its receiver. The transport delivers those of an earlier sender first, so a new edition means raft.Node.Reconnected.
//
// The method says what follows the editions. Numbers are uvarints.
const (
	methodHello    = 0 // nothing
	methodMessage  = 1 // a raft.Message (message.go)
	methodFragment = 2 // serial number ‖ size ‖ offset ‖ bytes: a part of a long message with its method (peer_fragment.go)
	methodReceipt  = 3 // serial number ‖ how many bytes of that message have arrived
	methodRelay    = 4 // see relay.go
	methodRelayed  = 5
)

// peer is another node.
type peer struct {
	id    ring.NodeID
	space space

	// Log.mu guards these.
	contact
	incoming incoming
	passing  []parcel   // from a leader, until the next round; see relay.go
	stored   raft.Index // by its last acknowledgement
	holds    holding
	flags    wire.Flags // of its last message
	epoch    ring.Epoch // likewise
	// briskUntil is the tick of the Set from which its last flagBrisk counts no more.
	briskUntil uint64

	// These belong to the driver. seen is the contact at the beginning of the round.
	seen     contact
	outgoing outgoing
	interest interest
	route    route
}

// contact is what the driver has to know of a peer.
type contact struct {
	// edition names the peer's process; 0 before its first message. losses counts how often messages may have been lost.
	edition, losses uint64
	// heard counts its messages.
	ticks, heard uint64
	// receipt is the peer's last one, and owed one that it has not got yet.
	receipt, owed receipt
	isHelloOwed   bool
}

// beginRound binds the messages of a round to the peer's present process. The caller holds Log.mu.
func (p *peer) beginRound() {
	if p.losses != p.seen.losses {
		p.outgoing.abandon()
		p.interest.dropNews()
	}
	if p.ticks != p.seen.ticks {
		p.interest.isNewsDue = true
	}
	p.seen, p.owed, p.isHelloOwed = p.contact, receipt{}, false
	for _, m := range p.passing {
		p.outgoing.add(m, p.ticks)
	}
	p.passing = nil
}

// sendAll sends the messages of a round, behind all that their receivers are still owed.
func (l *Log) sendAll(messages []raft.Message) {
	isBusy := l.set.applier.isBusy()
	for _, p := range l.driver.peers {
		if !l.o.Transport.Reaches(p.id) {
			p.outgoing.abandon()
			p.interest.dropNews()
			continue
		}
		if p.seen.isHelloOwed {
			l.send(p, methodHello, 0, l.address(p))
		}
		if r := p.seen.owed; r != (receipt{}) {
			l.send(p, methodReceipt, 0, appendNumbers(l.address(p), r.serial, r.bytes))
		}
		for i := range messages {
			if m := &messages[i]; m.To == p.id && !p.interest.keepsNews(m, isBusy) {
				l.sendMessage(p, m, p.interest.mayWait(m, p == l.driver.spared))
			}
		}
		if m := p.interest.takeNews(); m != nil {
			l.sendMessage(p, m, false)
		}
	}
	l.queueForRelays()
	for _, p := range l.driver.peers {
		l.sendQueued(p)
	}
}

// address begins the body of a message, in the driver's memory.
func (l *Log) address(p *peer) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(l.driver.encoded[:0], l.edition), p.seen.edition)
}

func (l *Log) sendMessage(p *peer, m *raft.Message, mayWait bool) {
	if sizeOf(m.Entries) >= preparedFrom*l.o.Limits.Piece {
		m = l.withReferences(p.id, m)
	}
	if m.Type == raft.MsgAppend && l.sharesRelay(p) {
		p.route.queue = append(p.route.queue, relayedAppend{m, mayWait})
		return
	}
	flags := wire.Flags(bit(mayWait, byte(wire.Later)))
	if m.Type == raft.MsgAppendReply {
		flags |= l.paceFlags(p)
	}
	l.driver.head = appendHead(l.driver.head[:0], m)
	l.sendInOrder(p, parcel{methodMessage, flags, l.driver.head, m.Entries})
}

// send takes a body that address has begun. A message that the transport refuses is lost, and a tick makes up for it.
func (l *Log) send(p *peer, method uint8, flags wire.Flags, body []byte) (isSent bool) {
	d := &l.driver
	d.message = wire.Message{Kind: wire.Log, ID: uint64(l.o.Partition), Method: method, Flags: flags | l.spaceFlags(), Now: int64(l.o.Clock.Last()), Body: body}
	d.encoded = body
	return l.o.Transport.Send(p.id, &d.message) == nil
}

// envelope is what a message says of its sender, and of the process for which it is meant.
type envelope struct {
	from             ring.NodeID
	sender, receiver uint64 // editions
	epoch            ring.Epoch
	flags            wire.Flags
	isRelayed        bool
}

// Receive takes a message of the kind wire.Log, whose clock the node has observed. A turn has to end afterwards.
func (l *Log) Receive(from ring.NodeID, m *wire.Message) error {
	in := codec.NewReader(m.Body)
	e, body := envelope{from: from, sender: in.Uint64(), receiver: in.Uint64(), epoch: m.Epoch, flags: m.Flags}, in.Rest()
	if in.Failed() || m.Method > methodRelayed {
		return errMessage
	}
	if m.Method >= methodRelay || m.Method == methodMessage && mayHaveEntries(body) {
		body = bytes.Clone(body) // the tail keeps the entries
	}
	relayed, err := l.take(e, m.Method, body)
	if relayed != nil {
		err = l.takeRelayed(relayed)
	}
	return err
}

// take is Receive for a body that the log may keep. It returns that of a message with methodRelayed.
func (l *Log) take(e envelope, method uint8, body []byte) (relayed []byte, err error) {
	if !l.o.Transport.Reaches(e.from) || l.Status().AwaitsOrigin {
		return nil, nil
	}
	p := l.roster.Load().find(e.from)
	if p == nil {
		l.mu.Lock()
		p = l.meet(e.from)
		l.mu.Unlock()
	}
	l.noteSpaceOf(p, e.flags)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.disk.refusesWrite || !l.hear(p, e) && method != methodRelayed { // that has an envelope of its own
		return nil, nil
	}
	switch method {
	case methodHello:
		return nil, nil
	case methodReceipt:
		return nil, p.takeReceipt(body)
	case methodFragment:
		if body, err = p.takeFragment(body); len(body) == 0 {
			return nil, err
		}
		method, body = body[0], body[1:]
	}
	switch method {
	case methodMessage:
		return nil, l.step(p, body)
	case methodRelay:
		return nil, l.passOn(p, body)
	case methodRelayed:
		return body, nil
	}
	return nil, errMessage
}

// hear notes a message of a peer, and reports whether it is meant for this process. The caller holds mu.
func (l *Log) hear(p *peer, e envelope) bool {
	if l.markDue(); e.isRelayed && e.sender != p.edition { // it may be late, and of an earlier process
		p.isHelloOwed = true
		return false
	}
	if p.flags, p.epoch, p.heard = e.flags, e.epoch, p.heard+1; e.sender != p.edition {
		p.edition = e.sender
		l.forget(p)
		l.node.Repeat() // asks again what the peer has dropped
	}
	p.isHelloOwed = p.isHelloOwed || e.receiver != l.edition
	return e.receiver == l.edition
}

// step gives the node an encoded message. The caller holds mu.
func (l *Log) step(from *peer, encoded []byte) error {
	m := &l.received
	err := decode(m, encoded)
	isWhole := err == nil && l.resolve(m)
	if isWhole && !l.ignores(m, from) && !l.set.isFenced(m, from.epoch) {
		m.From, m.To = from.id, l.o.Self
		if m.Type == raft.MsgAppendReply {
			l.noteStored(from, m.Stored)
		} else {
			l.pace.isHurried = true
		}
		if m.IsJump {
			l.jumped = Beginning{l.o.Clock.Last(), max(l.jumped.After, m.Prev.Index)}
			l.forgetMissed()
		}
		if len(m.Entries) > 0 {
			l.o.Replica.Holds().Pause.NoteWriter(from.id)
		}
		l.node.Step(m)
		if m.Type == raft.MsgAppendReply && m.Term == l.campaignTerm() {
			from.holds.note(min(m.Stored, l.node.Commit()), m.Whole == 0)
		}
		l.noteChange()
	}
	clear(m.Entries)
	return err
}

// Disconnected says that the connection to a node has ended. A turn has to end afterwards.
func (l *Log) Disconnected(id ring.NodeID) {
	p := l.roster.Load().find(id)
	if p == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.forget(p)
	if l.campaignTerm() != 0 && l.node.Leader() != l.o.Self { // it may be fetching that node's log, and other voters need a new term
		l.resign()
	}
}

// forget drops all that is under way to a peer, and from it. The caller holds mu.
func (l *Log) forget(p *peer) {
	p.losses++
	p.incoming, p.owed = incoming{}, receipt{}
	l.node.Reconnected(p.id)
	l.markDue()
}
