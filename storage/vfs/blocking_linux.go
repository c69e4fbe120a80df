package vfs

import (
	"syscall"
	_ "unsafe" // for go:linkname
)

// In an ordinary system call a goroutine keeps its processor, so Go's monitor thread wakes every 20 µs to see whether it
// should take that away. Beside the flushes of a node that is otherwise idle, this costs as much as the flushes themselves.
// The runtime has a variant for calls that are known to block, and keeps it available (go.dev/issue/67401).

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()

// fdatasync gives up the goroutine's processor for the time of the call. The stack must not grow meanwhile.
//
//go:nosplit
//go:norace
func fdatasync(fd uintptr) syscall.Errno {
	entersyscallblock()
	_, _, errno := syscall.RawSyscall6(syscall.SYS_FDATASYNC, fd, 0, 0, 0, 0, 0)
	exitsyscall()
	return errno
}
