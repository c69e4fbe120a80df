package pubsub

import (
	"encoding/binary"
	"time"

	"kvstore/cluster/internal/codec"
)

// tellEvery is how often a publishing node asks the others for their ordinals, so that its outbox can shrink.
const tellEvery = time.Second

// feed is how far the messages of the outbox have entered a stream. Unless a method says otherwise, its caller holds
// the locks of the hub and of the outbox.
type feed struct {
	next     uint64    // the ordinal at which the stream has to catch up; 0 while it takes each message at once
	taken    uint64    // the other node will not ask for the messages up to here
	readable time.Time // a node that is apart may get the messages from before this time
	told     time.Time // of the last noticeOrdinal
}

// fed returns the ordinal up to which the stream has dealt with all messages. The caller also holds mu.
func (s *stream) fed() uint64 {
	if s.feed.next == 0 {
		return s.hub.outbox.last.Load()
	}
	return max(s.feed.next-1, s.hub.outbox.gone)
}

// offer sends the newest message, unless that has to wait.
func (s *stream) offer(m *message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.feed.next != 0:
	case s.delays(m):
		s.feed.next = m.ordinal
	default:
		s.putMessage(m, m.at)
	}
}

// catchUp sends waiting messages, as far as the other node has room. The caller also holds mu.
func (s *stream) catchUp() {
	b, room := &s.hub.outbox, make([]*remoteInterest, 0, 16)
	for s.fed() < b.last.Load() {
		m := b.at(s.fed() + 1)
		if interests := s.hub.appendInterests(room, m.kind, m.channel); m.isFor(s, interests) {
			if s.delays(m) || s.lacksRoom(m) {
				return
			}
			s.putMessage(m, time.Now())
		}
		s.feed.next = m.ordinal + 1
	}
	s.feed.next = 0
}

// lacksRoom reports whether catchUp has to wait for an acknowledgement. It goes beyond the window, so that publishers
// wait until it has ended. The caller holds mu.
func (s *stream) lacksRoom(m *message) bool {
	switch {
	case s.state != streamOpen:
		return s.state == streamBroken
	case s.hub.o.IsApart(s.to):
		return s.sent-s.acked+uint64(m.size()) > maxBehind
	}
	return s.sent-s.acked > 2*window
}

// putMessage sends a message. The caller also holds mu.
func (s *stream) putMessage(m *message, now time.Time) {
	what, head := noticeKept, make([]byte, 0, 64)
	if !s.hub.o.IsApart(s.to) {
		what, head = noticeDated, s.hub.appendDate(head, m, now)
	}
	if head = binary.AppendUvarint(head, m.ordinal); m.isNumbered {
		head = append(append(head, byte(noticeNumbered)), m.envelope[:numberSize]...)
	} else {
		head = append(head, byte(noticeMessage))
	}
	head = binary.AppendUvarint(append(head, byte(m.kind)), uint64(len(m.channel)))
	s.sendLocked(what, head, m.channel, m.payload)
}

// giveUp notes that the outbox loses a message in which the other node has an interest.
func (s *stream) giveUp(ordinal uint64, r *remoteInterest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.lastGone = ordinal; ordinal > s.fed() {
		s.drop() // the next beginning tells the other node
	}
}

// tellOrdinal lets the other node pass the messages that were not for it. The caller also holds mu.
func (s *stream) tellOrdinal() {
	f := &s.feed
	if isDue := f.taken < s.fed() && time.Since(f.told) >= tellEvery; isDue && s.state == streamOpen {
		f.told = time.Now()
		s.put(noticeOrdinal, binary.AppendUvarint(nil, s.fed()))
		s.probe()
	}
}

// advance continues after an acknowledgement. The caller holds only the hub's lock.
func (s *stream) advance() {
	defer s.lockWithOutbox()()
	s.catchUp()
	if s.intake.state == intakeSuspended {
		s.askToResume()
	}
}

// lockWithOutbox takes the outbox's lock and mu.
func (s *stream) lockWithOutbox() (unlock func()) {
	s.hub.outbox.mu.Lock()
	s.mu.Lock()
	return func() {
		s.mu.Unlock()
		s.hub.outbox.mu.Unlock()
	}
}

// resume answers a noticeResume. The caller holds no lock of the hub.
func (s *stream) resume(request []byte) {
	r, h := codec.NewReader(request), s.hub
	number, process, ordinal := r.Uvarint(), r.Uvarint(), r.Uvarint()
	h.mu.RLock()
	defer h.mu.RUnlock()
	defer s.lockWithOutbox()()
	if process != h.started || ordinal > h.outbox.last.Load() || s.state != streamOpen {
		return // the other node asks again when this stream begins
	}
	ordinal = max(ordinal, s.feed.taken) // a new process needs nothing that its predecessor has had
	var lostAt time.Time
	if ordinal < h.outbox.gone {
		lostAt = h.outbox.goneAt
	}
	s.feed.next = ordinal + 1
	head := binary.AppendUvarint(binary.AppendUvarint(nil, number), s.fed())
	s.putParts(noticeResumed, appendAge(appendAge(head, lostAt), h.eventsGrew), s.listLosses(ordinal))
	s.catchUp()
	s.probe()
}

// appendAge appends a time for a node with another clock: 0 for none, or 1 + the nanoseconds since then.
func appendAge(dst []byte, t time.Time) []byte {
	if t.IsZero() {
		return append(dst, 0)
	}
	return binary.AppendUvarint(dst, 1+uint64(max(time.Since(t), 0)))
}

// timeOfAge reverses appendAge. The result is late by the time that the notice has taken.
func timeOfAge(age uint64) time.Time {
	if age == 0 {
		return time.Time{}
	}
	return time.Now().Add(-time.Duration(age - 1))
}
