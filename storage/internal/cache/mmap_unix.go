//go:build unix

package cache

import "golang.org/x/sys/unix"

func mapMemory(n int) ([]byte, error) {
	b, err := unix.Mmap(-1, 0, n, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err == nil {
		preferHugePages(b)
	}
	return b, err
}

// unmapMemory panics on an error, because Munmap fails only for a wrong address, which is a bug in
// this package.
func unmapMemory(b []byte) {
	if err := unix.Munmap(b); err != nil {
		panic("cache: unmap: " + err.Error())
	}
}
