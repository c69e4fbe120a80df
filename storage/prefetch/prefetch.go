//go:build amd64 || arm64

package prefetch

import "unsafe"

// Line prefetches the cache line at p.
//
//go:noescape
func Line(p unsafe.Pointer)

// LineAt prefetches the cache line n bytes after p. The address may lie outside the object that p
// points to, because no Go pointer is made of it.
//
//go:noescape
func LineAt(p unsafe.Pointer, n int)

// lines prefetches the n bytes at p.
//
//go:noescape
func lines(p unsafe.Pointer, n int)

// Value prefetches all of a value.
func Value[T any](v *T) { lines(unsafe.Pointer(v), int(unsafe.Sizeof(*v))) }
