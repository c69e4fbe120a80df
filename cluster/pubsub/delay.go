package pubsub

import (
	"context"
	"maps"
	"slices"
	"time"
)

// The writes of a data centre with its own primaries reach the others late, and by other ways than notices. So a
// message for a node that is apart waits in the outbox, until that node can read all that was written before it.

const (
	// lookAfter, for each other node, is the shortest pause between two calls of Options.Readable, which asks them.
	// A pause is a lookShare of the delay so far, up to checkEvery.
	lookAfter = time.Millisecond
	lookShare = 4
)

// delays reports whether a message has to wait for the writes before it, and wakes SendDelayed if so. The caller holds mu.
func (s *stream) delays(m *message) bool {
	if s.state == streamClosed || !s.hub.o.IsApart(s.to) || m.at.Before(s.feed.readable) {
		return false
	}
	select {
	case s.hub.delays <- struct{}{}:
	default:
	}
	return true
}

// release sends the delayed messages from before a time.
func (s *stream) release(before time.Time) {
	s.hub.mu.RLock()
	defer s.hub.mu.RUnlock()
	defer s.lockWithOutbox()()
	if s.feed.next != 0 {
		s.feed.readable = before
		s.catchUp()
	}
}

// longestDelay returns how long the oldest message for a connected node that is apart has waited, and whether there is one.
func (h *Hub) longestDelay() (longest time.Duration, isAny bool) {
	for _, s := range h.streams() {
		unlock := s.lockWithOutbox()
		if fed := s.fed(); fed < h.outbox.last.Load() && h.o.IsApart(s.to) {
			longest, isAny = max(longest, time.Since(h.outbox.at(fed+1).at)), true
		}
		unlock()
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
