package cache

import (
	"sync"
	"unsafe"
)

// region is the memory of all rings.
type region struct {
	bytes  []byte
	mapped bool
	once   sync.Once
}

// newRegion returns n bytes. They lie outside the Go heap if offHeap is set and the system supports
// it.
func newRegion(n int, offHeap bool) *region {
	if offHeap {
		if b, err := mapMemory(n); err == nil {
			return &region{bytes: b, mapped: true}
		}
	}
	words := make([]uint64, n/8)
	return &region{bytes: unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(words))), n)}
}

// free unmaps the memory. Later calls do nothing.
func (r *region) free() {
	r.once.Do(func() {
		if r.mapped {
			unmapMemory(r.bytes)
		}
		r.bytes = nil
	})
}
