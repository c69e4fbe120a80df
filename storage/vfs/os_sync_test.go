//go:build linux

package vfs

import (
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// Only a loss of power shows that a sync of a file has worked. But the kernel refuses to sync a pipe, so its
// error shows that a sync reaches the kernel.
func TestSyncsReachTheKernel(t *testing.T) {
	r, w, err := os.Pipe()
	must(t, err)
	defer r.Close()
	defer w.Close()
	for name, sync := range map[string]func() error{"file": (&osFile{w}).Sync, "directory": osDir{w}.Sync} {
		err := sync()
		if _, isSync := errors.AsType[*SyncError](err); !isSync || !errors.Is(err, unix.EINVAL) {
			t.Errorf("%s: %v, want a SyncError with EINVAL", name, err)
		}
	}
}
