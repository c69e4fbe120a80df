package blocking

import (
	"time"

	"kvstore/cluster/op"
	"kvstore/server/command"
)

// A pop that finds its element within a series of package pipeline has no waiter. Its element still has a delivery.

// Popped takes the elements that a strict program has removed, which began at some time. Delivered has to follow each
// of their replies. If the client has left, Popped returns the elements to their keys, ends the connection, and returns false.
func (s *Client) Popped(undos []command.Undo, levels op.Levels, began time.Time) bool {
	q := &s.deliveries
	for _, undo := range undos {
		q.unreplied = append(q.unreplied, delivery{undo: undo, raised: levels.Raised})
	}
	hasGivenUp := s.host.HasInputEnded() && (s.host.IsClosing() || s.inputEnded.Sub(began) > halfCloseWithin)
	if !s.host.IsClosed() && !s.host.IsGone() && !hasGivenUp {
		return true
	}
	if q.close(&s.server.returns); !s.host.IsClosed() {
		s.host.Drop()
	}
	return false
}

// Delivered follows the reply with the oldest elements of Popped.
func (s *Client) Delivered() {
	q := &s.deliveries
	q.add(q.unreplied[0], s.conn)
	q.unreplied = q.unreplied[1:]
}
