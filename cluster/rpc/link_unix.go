//go:build unix

package rpc

import "syscall"

// canTryWrite reports whether this system supports non-blocking writes to sockets.
const canTryWrite = true

// tryWrite writes as much of rest as the socket accepts now. It always returns true, so that
// RawConn.Write does not wait.
func (l *link) tryWrite(fd uintptr) bool {
	l.tryErr = nil
	for len(l.rest) > 0 {
		n, err := writeNow(fd, l.rest)
		switch {
		case n > 0:
			l.rest = l.rest[n:]
		case err == syscall.EINTR:
		case err == syscall.EAGAIN:
			return true
		case err != nil:
			l.tryErr = err
			return true
		}
	}
	return true
}
