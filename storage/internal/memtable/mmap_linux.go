package memtable

import "golang.org/x/sys/unix"

// preferHugePages requests huge pages for the pages of a large table, which makes address
// translation cheaper. An error is ignored, because normal pages work too.
func preferHugePages(b []byte) {
	if len(b) >= maxPage {
		_ = unix.Madvise(b, unix.MADV_HUGEPAGE)
	}
}
