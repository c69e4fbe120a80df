package cache

import (
	"os"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// TestPopulatedMemoryIsResident checks that all pages of the rings are resident after Populate,
// including those at the boundaries between shards, if the system supports it.
func TestPopulatedMemoryIsResident(t *testing.T) {
	c := New(offHeapSize)
	defer c.Close()
	all := c.region.bytes
	resident := func() (n, pages int) {
		page := os.Getpagesize()
		states := make([]byte, (len(all)+page-1)/page)
		_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(unsafe.SliceData(all))), uintptr(len(all)),
			uintptr(unsafe.Pointer(unsafe.SliceData(states))))
		if errno != 0 {
			t.Fatal(errno)
		}
		for _, s := range states {
			n += int(s & 1)
		}
		return n, len(states)
	}
	if n, pages := resident(); n > pages/2 {
		t.Fatalf("%d of %d pages are resident before", n, pages)
	}
	whole := c.Populate(func(time.Duration) bool { return true })
	if n, pages := resident(); whole && n != pages {
		t.Errorf("%d of %d pages are resident", n, pages)
	}
}
