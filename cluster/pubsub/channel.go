package pubsub

import (
	"iter"
	"slices"
	"time"

	"kvstore/resp"
)

// MaxMessage is the largest size of a channel's name and a payload together.
const MaxMessage = 32 << 20

// Subscriber takes the messages of one subscription.
type Subscriber interface {
	// Encode returns a message in the form that Deliver takes. All subscribers of a topic share the
	// result of one of them.
	Encode(channel, payload []byte) []byte
	// Wants reports whether the subscriber takes a message. It must take no lock.
	Wants(channel, payload []byte) bool
	Deliver(encoded []byte)
	// Missed reports that a message may be lost. The subscriber must lose its connection.
	Missed()
}

// Subscription is a subscriber's interest in a channel or a pattern.
type Subscription struct {
	to    Subscriber
	topic *topic
	index int // in topic.subscriptions
	began time.Time
}

// Subscribe adds a subscriber to a Channel, a Pattern or a Shard channel. held is the SizeOf the
// client's other subscriptions. The error is ErrTooMany.
func (h *Hub) Subscribe(kind Kind, name string, to Subscriber, held int) (*Subscription, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := h.open(kind, name)
	if t.local.clients == 0 && !h.admits(held, SizeOf(name), maxSubscribed) {
		h.closeIfUnused(t)
		return nil, ErrTooMany
	}
	if len(t.subscriptions) == 0 {
		h.serial, h.subscribed = h.serial+1, h.subscribed+1
		t.serial = h.serial
	}
	s := &Subscription{to, t, len(t.subscriptions), time.Now()}
	t.subscriptions = append(t.subscriptions, s)
	h.setLocal(t, interest{clients: len(t.subscriptions)})
	return s, nil
}

// Unsubscribe ends a subscription.
func (h *Hub) Unsubscribe(s *Subscription) {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := s.topic
	n := len(t.subscriptions) - 1
	last := t.subscriptions[n]
	t.subscriptions[s.index], last.index = last, s.index
	if t.subscriptions = slices.Delete(t.subscriptions, n, n+1); n == 0 {
		h.subscribed--
	}
	h.setLocal(t, interest{clients: n})
}

// Publish sends a message to the subscribers of a Channel or a Shard channel on all nodes, and
// returns their number.
func (h *Hub) Publish(kind Kind, channel, payload []byte) int {
	receivers, _ := h.publishExcept(nil, kind, channel, payload)
	return receivers
}

// publishHere gives a message to the subscribers of this node that are owed it.
func (h *Hub) publishHere(kind Kind, channel, payload []byte, date time.Time) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	for t := range h.matching(kind, channel) {
		h.deliverTo(t, channel, payload, date)
	}
}

// deliverTo is publishHere for one topic. The caller holds mu.
func (h *Hub) deliverTo(t *topic, channel, payload []byte, date time.Time) {
	if len(t.subscriptions) == 0 {
		return
	}
	encoded, delivered := t.subscriptions[0].to.Encode(channel, payload), uint64(0)
	for _, s := range t.subscriptions {
		if s.isOwed(date) && s.to.Wants(channel, payload) {
			s.to.Deliver(encoded)
			delivered++
		}
	}
	h.Metrics.Delivered.Add(delivered)
}

// publishExcept leaves out the nodes of an envelope. sent says that another node gets the message.
func (h *Hub) publishExcept(e Envelope, kind Kind, channel, payload []byte) (receivers int, sent bool) {
	interests := make([]*remoteInterest, 0, 16)
	h.mu.RLock()
	defer h.mu.RUnlock()
	for t := range h.matching(kind, channel) {
		if receivers += t.clients(true); !e.has(h.o.Self) {
			h.deliverTo(t, channel, payload, time.Time{})
		}
		interests = t.appendRemote(interests)
	}
	to := make([]*stream, 0, 16)
	for _, r := range interests {
		if s := &r.peer.out; !slices.Contains(to, s) && !e.has(s.to) {
			to, sent = append(to, s), sent || r.peer.connected
		}
	}
	h.spread(message{envelope: e, kind: kind, channel: channel, payload: payload}, to)
	return receivers, sent
}

// appendInterests appends the interests of other nodes that get the messages of a channel. The caller holds mu, and
// they are valid until it unlocks.
func (h *Hub) appendInterests(dst []*remoteInterest, kind Kind, channel []byte) []*remoteInterest {
	for t := range h.matching(kind, channel) {
		dst = t.appendRemote(dst)
	}
	return dst
}

// matching yields the topics that get the messages of a channel. The caller holds mu.
func (h *Hub) matching(kind Kind, channel []byte) iter.Seq[*topic] {
	return func(yield func(*topic) bool) {
		if t := h.topics[kind][string(channel)]; t != nil && !yield(t) || kind != Channel {
			return
		}
		for _, t := range h.topics[Pattern] {
			if resp.Match(t.glob, channel) && !yield(t) {
				return
			}
		}
	}
}

// Receivers returns what Publish would return.
func (h *Hub) Receivers(kind Kind, channel []byte) (n int) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	for t := range h.matching(kind, channel) {
		n += t.clients(true)
	}
	return n
}

// Subscribers returns the number of subscribers of a topic, on this node or on all.
func (h *Hub) Subscribers(kind Kind, name []byte, everywhere bool) int {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if t := h.topics[kind][string(name)]; t != nil {
		return t.clients(everywhere)
	}
	return 0
}

// Names returns the topics that have subscribers, on this node or on any.
func (h *Hub) Names(kind Kind, everywhere bool) (names []string) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	for name, t := range h.topics[kind] {
		if t.clients(everywhere) > 0 {
			names = append(names, name)
		}
	}
	return names
}
