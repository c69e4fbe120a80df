package listen

import (
	"net"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// HasBacklog reports whether connections wait in the kernel for Accept of a listener of this package.
func HasBacklog(l net.Listener) (waiting bool) {
	switch l := l.(type) {
	case *multiListener:
		return slices.ContainsFunc(l.all, HasBacklog)
	case syscall.Conn:
		if raw, err := l.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { // a closed listener has no backlog
				n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
				waiting = n > 0 || err != nil
			})
		}
	}
	return waiting
}
