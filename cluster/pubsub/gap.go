package pubsub

import (
	"encoding/binary"
	"time"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/ring"
)

// A subscriber is closed if it may have missed a message that cannot be sent again. There are two ways to miss one:
//
//   - It was lost or dropped. A sender keeps the interest of a node without a connection, and notes each topic's last
//     message that it no longer has. When the stream resumes, the receiver learns of those that have not arrived.
//   - Its sender did not know the topic, because Sync has not waited for that node. The receiver doubts such topics, and
//     closes their subscribers if the sender has given up any message from that time, or has not made the events.
//
// A process that has ended tells nothing, and its successor has met this node before it served. So a death closes nobody,
// unless the process has left a debt (debt.go).

// cutOffFor is how long a node must be cut off before it closes all its subscribers. It outlasts a cut of ten
// seconds, and the dials after it.
const cutOffFor = 15 * time.Second

// stillMeets stands in a noticeBegin for a sender that has not served yet.
const stillMeets = 1

// hearing is what has arrived from another process. peer.mu guards it.
type hearing struct {
	process  uint64 // see Hub.started
	begun    uint64 // the offset of its last noticeBegin
	isWarned bool   // it has told that it has served without knowing this process
}

// isOvertaken reports whether a message of the process belongs to a stream before its last one. A new connection is
// quicker than a detour.
func (g *hearing) isOvertaken(what notice, offset uint64, body []byte) bool {
	r := codec.NewReader(body)
	return offset < g.begun && (what != noticeBegin || r.Uvarint() == g.process)
}

// doubt has the topics of this node that another one may have learnt too late: those with a serial in (known, upTo].
type doubt struct {
	known, upTo uint64
	since       time.Time // of the first of them
}

// end returns the doubt, and ends it.
func (d *doubt) end() (was doubt) {
	was, d.known = *d, max(d.known, d.upTo)
	return was
}

// beginning returns the body of a noticeBegin. The caller holds mu and the hub's lock.
func (s *stream) beginning() []byte {
	h, met := s.hub, s.met
	if h.Acquaintance() != Met {
		met = stillMeets
	}
	body := binary.AppendUvarint(binary.AppendUvarint(binary.AppendUvarint(nil, h.started), met), h.outbox.last.Load())
	if body = binary.AppendUvarint(body, readsDates); s.debt.inherited != 0 {
		body = binary.AppendUvarint(body, s.debt.inherited)
	}
	return body
}

// hearBeginning takes a noticeBegin at an offset. The caller holds p.mu.
func (h *Hub) hearBeginning(p *peer, offset uint64, body []byte) {
	r := codec.NewReader(body)
	process := r.Uvarint()
	h.mu.RLock()
	defer h.mu.RUnlock()
	s := &p.out
	s.mu.Lock()
	defer s.mu.Unlock()
	isNew := process != p.heard.process
	if isNew {
		p.heard, s.doubt = hearing{process: process}, doubt{known: h.serial}
	}
	p.heard.begun = offset
	if met := r.Uvarint(); met != stillMeets && met != h.started && !p.heard.isWarned {
		p.heard.isWarned, s.doubt = true, doubt{upTo: h.serial, since: h.made}
	}
	s.beginIntake(process, r.Uvarint())
	if _, creditor := r.Uvarint(), r.Uvarint(); isNew && creditor == h.started {
		h.closeIf(s.to, func(*topic) bool { return true })
	}
}

// listLosses returns kind ‖ name ‖ ordinal for the other node's topics that have lost a message after an ordinal. The
// caller holds mu and the hub's lock.
func (s *stream) listLosses(after uint64) (list []byte) {
	for _, topics := range s.hub.topics[:Shard+1] {
		for _, t := range topics {
			if r := t.interestOf(s); r != nil && r.lastGone > after {
				list = binary.AppendUvarint(appendField(append(list, byte(t.kind)), []byte(t.name)), r.lastGone)
			}
		}
	}
	return list
}

// closeBehind closes the topics in a result of listLosses. The caller holds mu.
func (h *Hub) closeBehind(p *peer, list []byte) {
	isBehind := make(map[*topic]bool)
	for r := codec.NewReader(list); r.More(); {
		if kind, name, _ := r.Uvarint(), r.Bytes(), r.Uvarint(); kind <= uint64(Shard) && !r.Failed() {
			isBehind[h.topics[kind][string(name)]] = true
		}
	}
	h.closeIf(p.out.to, func(t *topic) bool { return isBehind[t] })
}

// noteSync follows the end of a Sync. The caller holds mu.
func (s *stream) noteSync(ended *pendingSync) {
	d, isAcknowledged := &s.doubt, s.state == streamOpen && ended.offset <= s.acked
	switch isFirst := d.upTo <= d.known; {
	case ended.serial <= max(d.known, d.upTo):
	case isAcknowledged && isFirst:
		d.known = ended.serial
	case isFirst:
		d.upTo, d.since = ended.serial, ended.began
		s.intake.suspend()
	case !isAcknowledged:
		d.upTo = ended.serial
		s.intake.suspend()
	}
}

// closeDoubted closes the subscribers of the topics that a node has learnt too late. That node cannot send its messages
// up to one time, and may not have made the events up to another. The caller holds mu.
func (h *Hub) closeDoubted(p *peer, d doubt, messagesLost, eventsLost time.Time) {
	if d.upTo <= d.known {
		return
	}
	lacksMessages, lacksEvents := !messagesLost.Before(d.since), !eventsLost.Before(d.since)
	h.closeIf(p.out.to, func(t *topic) bool {
		isDoubted := t.serial > d.known && t.serial <= d.upTo
		mayLackSome := lacksMessages || lacksEvents && t.mayGetEvents()
		return isDoubted && mayLackSome
	})
}

// closeIf closes the subscribers of some topics; see Options.Closed. The caller holds mu.
func (h *Hub) closeIf(from ring.NodeID, matches func(*topic) bool) {
	closed := 0
	for _, topics := range h.topics[:Shard+1] {
		for _, t := range topics {
			if matches(t) {
				closed += len(t.subscriptions)
				for _, s := range t.subscriptions {
					s.to.Missed()
				}
			}
		}
	}
	if closed > 0 && h.o.Closed != nil {
		h.o.Closed(from, closed)
	}
}

// checkCutOff closes all subscribers once if the others probably serve without this node, so that they can go to those.
// Behind a single lost node there is nobody.
func (h *Hub) checkCutOff() {
	h.mu.RLock()
	lost := 0
	for _, p := range h.peers {
		if !p.connected && !p.hasLeft {
			lost++
		}
	}
	h.mu.RUnlock()
	if h.cutOff += checkEvery; lost < 2 || !h.o.IsCutOff() {
		h.cutOff = 0
	}
	if h.cutOff == cutOffFor {
		h.mu.RLock()
		defer h.mu.RUnlock()
		h.closeIf(0, func(*topic) bool { return true })
	}
}
