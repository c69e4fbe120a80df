package pubsub

import (
	"encoding/binary"
	"math"
	"sync/atomic"
	"time"

	"kvstore/cluster/internal/codec"
)

// A subscriber that may have missed a message is closed. There are two ways to miss one:
//
//   - It was lost or dropped. A sender keeps the interest of a node without a connection, and notes where in the stream
//     each topic's last message lies. When the stream begins anew, the receiver compares that with what has arrived.
//   - Its sender did not know the topic, because Sync has not waited for that node. The receiver doubts such topics, and
//     closes their subscribers once the sender has caught up, unless that has published nothing meanwhile.
//
// A process that has ended tells nothing, and its successor has met this node before it served. So a death closes nobody.

// cutOffFor is how long a node must be cut off before it closes all its subscribers. After a pause it is so for a moment.
const cutOffFor = 2 * time.Second

// stillMeets stands in a noticeBegin for a sender that has not served yet.
const stillMeets = 1

// hearing is what has arrived from another process. peer.mu guards it.
type hearing struct {
	process   uint64    // see Hub.started
	begun     uint64    // the offset of its last noticeBegin
	upTo      uint64    // each message before this offset has arrived, or its subscribers are closed
	published time.Time // it has published nothing from then to its last noticeAck; zero if it never has
	isWarned  bool      // it has told that it has served without knowing this process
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
	since       time.Time // of the first of them; zero if any time counts
	ends        uint64    // the other node has them all once it has acknowledged this offset
}

// beginning returns the body of a noticeBegin. The caller holds the hub's lock.
func (s *stream) beginning() []byte {
	h := s.hub
	body := binary.AppendUvarint(nil, h.started)
	switch {
	case !h.o.IsFinal():
		return body
	case h.Acquaintance() != Met:
		return binary.AppendUvarint(body, stillMeets)
	}
	return binary.AppendUvarint(body, s.met)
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
	if process != p.heard.process {
		p.heard, s.doubt = hearing{process: process, published: p.heard.published}, doubt{known: h.serial}
	}
	if p.heard.begun = offset; !r.More() { // before the upgrade is final it tells nothing, and afterwards nothing new
		p.heard.isWarned = true
	} else if met := r.Uvarint(); met != stillMeets && met != h.started && !p.heard.isWarned {
		p.heard.isWarned, s.doubt = true, doubt{upTo: h.serial, ends: s.sent}
	}
}

// lastMessages returns the body of a noticeLastMessages. The caller holds mu and the hub's lock.
func (s *stream) lastMessages() (body []byte) {
	for _, topics := range s.hub.topics[:Shard+1] {
		for _, t := range topics {
			if r := t.interestOf(s); r != nil && r.lastMessage > 0 {
				body = binary.AppendUvarint(appendField(append(body, byte(t.kind)), []byte(t.name)), r.lastMessage)
			}
		}
	}
	return body
}

// closeBehind takes a noticeLastMessages. The caller holds p.mu.
func (h *Hub) closeBehind(p *peer, body []byte) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	for r := codec.NewReader(body); r.More(); {
		kind, name, last := r.Uvarint(), r.Bytes(), r.Uvarint()
		if r.Failed() || kind > uint64(Shard) {
			return
		}
		if t := h.topics[kind][string(name)]; t != nil && last > p.heard.upTo {
			t.closeSubscribers()
		}
	}
}

// noteSync follows the end of a Sync. The caller holds mu.
func (s *stream) noteSync(ended *pendingSync) {
	d, isAcknowledged := &s.doubt, s.state == streamOpen && ended.offset <= s.acked
	switch isFirst := d.upTo <= d.known; {
	case ended.serial <= max(d.known, d.upTo):
	case isAcknowledged && isFirst:
		d.known = ended.serial
	case isFirst:
		d.upTo, d.ends, d.since = ended.serial, s.sent, ended.began
	case !isAcknowledged:
		d.upTo, d.ends = ended.serial, s.sent
	}
}

// publishing tells about when this node has last published anything. A message pays no clock for that.
type publishing struct {
	isRecent atomic.Bool  // since the last look
	seen     atomic.Int64 // when a look has last found that, in nanoseconds after the hub's start; 0 if none has
}

func (p *publishing) note() {
	if !p.isRecent.Load() {
		p.isRecent.Store(true)
	}
}

// lookAtPublishing is called at each check.
func (h *Hub) lookAtPublishing() {
	if p := &h.publishing; p.isRecent.Load() {
		p.seen.Store(math.MaxInt64) // for those who ask meanwhile
		p.isRecent.Store(false)
		p.seen.Store(int64(time.Since(h.made)) + 1)
	}
}

// quiet returns the body of a noticeAck: 0 if this node has never published, or 1 + the nanoseconds for which it has not.
func (h *Hub) quiet() []byte {
	p, quiet := &h.publishing, int64(0)
	if !h.o.IsFinal() {
		return nil
	}
	if p.isRecent.Load() {
		quiet = 1
	} else if seen := p.seen.Load(); seen > 0 {
		quiet = 1 + max(int64(time.Since(h.made))-seen, 0)
	}
	return binary.AppendUvarint(nil, uint64(quiet))
}

// hearQuiet takes the body of a noticeAck.
func (g *hearing) hearQuiet(body []byte) {
	r := codec.NewReader(body)
	switch quiet := r.Uvarint(); {
	case r.Failed():
		g.published = time.Now()
	case quiet == 0:
		g.published = time.Time{}
	default:
		g.published = time.Now().Add(-time.Duration(quiet - 1))
	}
}

// takeDoubt returns the doubt and ends it, if the other node has caught up.
func (s *stream) takeDoubt() (d doubt) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state == streamOpen && s.acked >= max(s.doubt.ends, s.begun) {
		d, s.doubt.known = s.doubt, max(s.doubt.known, s.doubt.upTo)
	}
	return d
}

// closeDoubted closes the subscribers of the topics that a node has just learnt too late. The caller holds p.mu and mu.
func (h *Hub) closeDoubted(p *peer) {
	if !p.known { // it may be a new process
		return
	}
	d := p.out.takeDoubt()
	if d.upTo <= d.known {
		return
	}
	hasPublished := !p.heard.published.IsZero() && !p.heard.published.Before(d.since)
	h.closeIf(func(t *topic) bool { // a node that knows of no listener makes no events
		isDoubted := t.serial > d.known && t.serial <= d.upTo
		return isDoubted && (hasPublished || t.mayGetEvents())
	})
}

// closeIf closes the subscribers of some topics. The caller holds mu.
func (h *Hub) closeIf(matches func(*topic) bool) {
	for _, topics := range h.topics[:Shard+1] {
		for _, t := range topics {
			if matches(t) {
				t.closeSubscribers()
			}
		}
	}
}

func (t *topic) closeSubscribers() {
	for _, s := range t.subscriptions {
		s.to.Missed()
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
		h.closeIf(func(*topic) bool { return true })
	}
}
