package resp

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"kvstore/resp/listen"
)

// Prober is a Conn that can ask the kernel about its client, without reading the input.
type Prober interface {
	// Probe costs two system calls, or three. Any goroutine may call it, even after the connection has closed.
	Probe() Peer
}

// Peer is what the kernel knows of the other end of a connection.
type Peer struct {
	Closed bool // the connection has ended, or the client has closed its half
	Unread int  // bytes of input in the socket
	// Opaque says that a close may show only when all input is read. TLS has a message for it.
	Opaque bool
	// Waited is how long a client that has closed went without a reply after its last byte, or 0 if that is unknown.
	Waited time.Duration
}

// CloseHinter is a Prober that knows when a close may wait in the kernel.
type CloseHinter interface {
	// MayHaveClosed reports whether Probe is worth its cost. Only the connection's event loop may call it.
	MayHaveClosed(now time.Time) bool
}

// probe returns the state of an open socket.
func probe(fd int) Peer {
	polled := []unix.PollFd{{Fd: int32(fd), Events: pollClosed}}
	_, err := unix.Poll(polled, 0)
	for err == unix.EINTR {
		_, err = unix.Poll(polled, 0)
	}
	unread, failure := unix.IoctlGetInt(fd, ioctlUnread)
	p := Peer{Closed: polled[0].Revents != 0, Unread: unread, Opaque: !pollShowsClose || err != nil || failure != nil}
	if p.Closed {
		p.Waited = waitBeforeClose(fd)
	}
	return p
}

// Probe implements Prober.
func (c *portableConn) Probe() Peer {
	socket, ok := c.socket.(syscall.Conn)
	if !ok {
		return Peer{Opaque: true}
	}
	var p Peer
	if raw, err := socket.SyscallConn(); err != nil || raw.Control(func(fd uintptr) { p = probe(int(fd)) }) != nil {
		return Peer{Closed: true}
	}
	p.Opaque = p.Opaque || c.nc != c.socket
	return p
}

// HasBacklog reports whether connections wait in the kernel to be accepted. s may be nil.
func (s *Sockets) HasBacklog() bool { return s != nil && listen.HasBacklog(s.listener) }
