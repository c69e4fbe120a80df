package rpc

import (
	"bytes"
	"runtime/trace"
	"syscall"
	"testing"
)

// A trace has the stack of each system call that the scheduler was told of.
func TestWriteToAPeerBypassesTheScheduler(t *testing.T) {
	ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(ends[0])
	defer syscall.Close(ends[1])
	const size = 8 << 20 // more than the socket accepts
	var events bytes.Buffer
	l := &link{rest: make([]byte, size)}
	if err := trace.Start(&events); err != nil {
		t.Fatal(err)
	}
	l.tryWrite(uintptr(ends[0]))
	trace.Stop()
	if l.tryErr != nil || len(l.rest) == 0 || len(l.rest) == size {
		t.Errorf("%d bytes are left: %v", len(l.rest), l.tryErr)
	}
	if bytes.Contains(events.Bytes(), []byte("syscall.Write")) {
		t.Error("the scheduler was told of the write")
	}
}
