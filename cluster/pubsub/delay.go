package pubsub

import (
	"context"
	"maps"
	"slices"
	"time"

	"kvstore/cluster/internal/codec"
)

// The writes of a data centre with its own primaries reach the others late, and by other ways than notices. So a
// message for a node that is apart is delayed here, until that node can read all that was written before it.

// delayedMessage is the body of a noticeMessage that waits for the writes before it.
type delayedMessage struct {
	at   time.Time
	body []byte
}

func (m *delayedMessage) size() uint64 { return uint64(len(m.body)) + messageSize }

const (
	// lookAfter, for each other node, is the shortest pause between two calls of Options.Readable, which asks them.
	// A pause is a lookShare of the delay so far, up to checkEvery.
	lookAfter = time.Millisecond
	lookShare = 4
)

// sendMessage is putMessage for a noticeMessage, which it may delay. The caller holds the hub's lock.
func (s *stream) sendMessage(interests []*remoteInterest, fields ...[]byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state == streamClosed || len(s.delayed) == 0 && !s.hub.o.IsApart(s.to) {
		s.putMessage(noticeMessage, interests, fields...)
		return
	}
	m := delayedMessage{time.Now(), slices.Concat(fields...)}
	if s.sent-s.acked+s.delayedSize+m.size() > maxBehind {
		s.drop()
		s.noteMessage(interests)
		return
	}
	s.delayed, s.delayedSize = append(s.delayed, m), s.delayedSize+m.size()
	select {
	case s.hub.delays <- struct{}{}:
	default:
	}
}

// release sends the delayed messages from before a time.
func (s *stream) release(before time.Time) {
	s.hub.mu.RLock()
	defer s.hub.mu.RUnlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	n, _ := slices.BinarySearchFunc(s.delayed, before, func(m delayedMessage, t time.Time) int { return m.at.Compare(t) })
	if n > 0 && s.state == streamBroken && s.sent-s.acked <= window { // it was only the backlog that had no room
		s.restart()
	}
	s.sendDelayed(n)
}

// sendDelayed sends the first n delayed messages. The caller holds mu and the hub's lock.
func (s *stream) sendDelayed(n int) {
	for _, m := range s.delayed[:n] {
		r := codec.NewReader(m.body)
		s.putMessage(noticeMessage, s.hub.interestsIn(Kind(r.Uvarint()), r.Bytes()), m.body)
		s.delayedSize -= m.size()
	}
	clear(s.delayed[:n])
	s.delayed = s.delayed[n:]
}

// longestDelay returns how long the oldest delayed message has waited, and whether there is one.
func (h *Hub) longestDelay() (longest time.Duration, isAny bool) {
	for _, s := range h.streams() {
		s.mu.Lock()
		if len(s.delayed) > 0 {
			longest, isAny = max(longest, time.Since(s.delayed[0].at)), true
		}
		s.mu.Unlock()
	}
	return longest, isAny
}

// streams returns the streams to all nodes, in the order of their ids.
func (h *Hub) streams() (all []*stream) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	for _, id := range slices.Sorted(maps.Keys(h.peers)) {
		all = append(all, &h.peers[id].out)
	}
	return all
}

// SendDelayed sends the messages for nodes that are apart, until ctx ends.
func (h *Hub) SendDelayed(ctx context.Context) {
	for {
		var due <-chan time.Time
		delays := h.delays
		if longest, isAny := h.longestDelay(); isAny {
			least := lookAfter * time.Duration(len(h.streams()))
			due, delays = time.After(min(max(longest/lookShare, least), checkEvery)), nil
		}
		select {
		case <-ctx.Done():
			return
		case <-delays:
		case <-due:
			upTo := h.o.Readable(ctx)
			for _, s := range h.streams() {
				s.release(upTo(s.to))
			}
			h.o.EndTurn()
		}
	}
}

// AwaitDelayed waits until no message is delayed, but no longer than some time.
func (h *Hub) AwaitDelayed(atMost time.Duration) {
	const again = 10 * time.Millisecond
	for end := time.Now().Add(atMost); time.Now().Before(end); time.Sleep(again) {
		if _, isAny := h.longestDelay(); !isAny {
			return
		}
	}
}
