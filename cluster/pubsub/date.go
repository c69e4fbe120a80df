package pubsub

import (
	"encoding/binary"
	"time"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/ring"
)

// A message can wait for seconds: in the outbox during a cut, or in a socket during a stall. A client that subscribes
// meanwhile must not get it. It may have had the message at another node, and PUBLISH has not counted it. So a message
// carries its date, and a subscription skips those from before its beginning.
//
// The receiver reads the date by its own clock, in two ways. The age covers the wait in the outbox. The sender's uptime
// also covers the way, but only pings on a direct connection tell what it means here. Each result is late rather than
// early, so the earlier one counts, and no subscriber skips a message that it is owed.
//
// A message for a node that is apart has no date. It arrives with the writes before it (delay.go), and counts as published
// there only then. A client there that subscribes and reads an old value would otherwise never hear of the new one.

// readsDates is a part of each noticeBegin. No node reads it, but the field after it has to keep its place.
const readsDates = 16

// Uptimes relates the clocks of the nodes.
type Uptimes interface {
	// Own returns the uptime of this node at a time.
	Own(time.Time) time.Duration
	// Of returns a lower bound of another node's uptime at a time, if one is known.
	Of(ring.NodeID, time.Time) (uptime time.Duration, ok bool)
}

// appendDate appends the date of a message that is sent at a time: uptime ‖ age.
func (h *Hub) appendDate(dst []byte, m *message, now time.Time) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, uint64(max(h.o.Uptimes.Own(m.at), 0))), uint64(now.Sub(m.at)))
}

// readDate returns the latest time at which a node can have published a message.
func (h *Hub) readDate(from ring.NodeID, r *codec.Reader) time.Time {
	published, age, now := time.Duration(r.Uvarint()), time.Duration(r.Uvarint()), time.Now()
	if uptime, ok := h.o.Uptimes.Of(from, now); ok {
		age = max(age, uptime-published)
	}
	return now.Add(-age)
}

// isOwed reports whether the subscription gets a message with a date. The zero date stands for the present.
func (s *Subscription) isOwed(date time.Time) bool { return date.IsZero() || !date.Before(s.began) }
