package cache

import "golang.org/x/sys/unix"

// hugeSize is the cache size from which huge pages are requested. A read of a cached block touches
// about six distant addresses. With huge pages their translation is cheaper, and the read a fifth
// faster. Each shard then grows by 2 MiB at a time, which is too much for a small cache.
const hugeSize = 64 << 20

// preferHugePages requests huge pages. An error is ignored, because normal pages work too, only
// slower.
func preferHugePages(b []byte) {
	if len(b) >= hugeSize {
		_ = unix.Madvise(b, unix.MADV_HUGEPAGE)
	}
}

// populateMemory makes the system allocate the pages of b, as a write would, and keeps their
// contents.
func populateMemory(b []byte) error { return unix.Madvise(b, unix.MADV_POPULATE_WRITE) }
