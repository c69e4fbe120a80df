package rpc

import (
	"syscall"
	"unsafe"
)

// writeNow writes as much of b as a socket accepts. b must not be empty. The call never blocks, so it bypasses Go's
// scheduler, which would wake its monitor thread.
func writeNow(fd uintptr, b []byte) (int, error) {
	n, _, errno := syscall.RawSyscall(syscall.SYS_WRITE, fd, uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)))
	if errno != 0 {
		return -1, errno
	}
	return int(n), nil
}
