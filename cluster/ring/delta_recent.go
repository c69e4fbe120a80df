package ring

import (
	"slices"
	"sync"
)

// keepRecent is the number of rings in a Recent. A join takes about so many changes.
const keepRecent = 8

// Recent keeps the last rings that a node has seen, as the bases of deltas. The zero value is ready,
// and all methods may be called concurrently.
type Recent struct {
	mu    sync.Mutex
	rings []*Ring // guarded by mu; the last one was added last
	// The last delta is kept, because many nodes ask for the same one. Guarded by mu.
	of, base *Ring
	delta    []byte
}

// Add keeps a ring, and forgets the oldest one.
func (h *Recent) Add(r *Ring) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.rings = slices.DeleteFunc(h.rings, func(kept *Ring) bool { return kept.hash == r.hash })
	if h.rings = append(h.rings, r); len(h.rings) > keepRecent {
		h.rings = slices.Delete(h.rings, 0, 1)
	}
}

// Find returns the ring with a hash, or nil.
func (h *Recent) Find(hash uint64) *Ring {
	return h.last(func(kept *Ring) bool { return kept.hash == hash })
}

// Before returns the last ring that is older than r, or nil.
func (h *Recent) Before(r *Ring) *Ring { return h.last(r.NewerThan) }

func (h *Recent) last(meets func(*Ring) bool) *Ring {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, r := range slices.Backward(h.rings) {
		if meets(r) {
			return r
		}
	}
	return nil
}

// Delta is r.Delta(base). The caller must not modify the result.
func (h *Recent) Delta(r, base *Ring) []byte {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.of != r || h.base != base {
		h.of, h.base, h.delta = r, base, r.Delta(base)
	}
	return h.delta
}
