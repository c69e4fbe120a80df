//go:build !amd64 && !arm64

package prefetch

import "unsafe"

// Line does nothing on this processor.
func Line(unsafe.Pointer) {}

// LineAt does nothing on this processor.
func LineAt(unsafe.Pointer, int) {}

// Value does nothing on this processor.
func Value[T any](*T) {}
