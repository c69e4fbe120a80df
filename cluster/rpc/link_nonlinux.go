//go:build unix && !linux

package rpc

import "syscall"

// writeNow writes as much of b as a socket accepts.
func writeNow(fd uintptr, b []byte) (int, error) { return syscall.Write(int(fd), b) }
