package rpc

import (
	"net"
)

// Loops are event loops that read connections of peers together with those of clients, so that one
// turn covers both. Package resp implements them.
type Loops interface {
	// Watch makes a loop read conn and call s until the connection ends. The caller must not use
	// conn afterwards, even after an error. After an error s is not called.
	Watch(conn net.Conn, s Stream) error
}

// Stream receives the data of a connection. A loop makes all calls, one at a time: Open first,
// Closed last. Open and Receive report whether they began a batch; an error closes the connection.
// EndBatch ends the batches that this stream and others of the loop have begun. The loop may end
// them in another way instead.
type Stream interface {
	Open(c Watched) (began bool, err error)
	Receive(in []byte) (began bool, err error)
	EndBatch()
	Closed(err error)
}

// Watched is a connection as its Stream uses it. Send sends a few bytes without blocking, or
// returns an error. Abort closes the connection soon; it may be called concurrently.
type Watched interface {
	Send(b []byte) error
	Abort()
}

// watch makes a loop read a peer's connection, and waits for its end.
func (t *Transport) watch(in *inbound) error {
	s := &stream{t: t, in: in, ended: make(chan error, 1)}
	if err := t.o.Loops.Watch(in.conn, s); err != nil {
		return err
	}
	return <-s.ended
}

// stream is an accepted connection of a peer on an event loop.
type stream struct {
	t     *Transport
	in    *inbound
	b     batch
	ended chan error // receives one reason
}

// Open also handles the data that arrived right behind the handshake.
func (s *stream) Open(c Watched) (began bool, err error) {
	s.in.setLoop(c)
	return s.batch()
}

func (s *stream) Receive(in []byte) (began bool, err error) {
	s.in.reader.Lend(in)
	return s.batch()
}

func (s *stream) batch() (began bool, err error) {
	n, err := s.t.receiveBatch(s.in, &s.b, nil)
	s.in.reader.Keep()
	s.b.trim()
	return n > 0, err
}

func (s *stream) EndBatch() { s.t.o.Handler.EndBatch() }

func (s *stream) Closed(err error) {
	if err == nil {
		err = net.ErrClosed
	}
	s.ended <- err
}
