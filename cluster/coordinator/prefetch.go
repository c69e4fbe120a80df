package coordinator

import (
	"unsafe"

	"kvstore/cluster/ring"
	"kvstore/storage/prefetch"
)

// prefetch has the processor load the scattered memory of a request, so that the waits overlap.
func (c *Coordinator) prefetch(v *view, p ring.Partition, t ring.Token) {
	v.prefetch(p)
	c.o.Replica.PrefetchOne(t)
}

// Prefetch announces messages of other nodes about keys with these tokens, and their answers to the
// writes with these ids; see replica.Prefetch.
func (c *Coordinator) Prefetch(tokens, ids []uint64) {
	if len(ids) > 0 {
		c.pending.prefetch(ids)
	}
	if len(tokens) == 0 {
		return
	}
	if v := c.view.Load(); v != nil {
		for _, t := range tokens {
			v.prefetch(v.ring.PartitionOf(ring.Token(t)))
		}
	}
	c.o.Replica.Prefetch(tokens)
}

func (v *view) prefetch(p ring.Partition) {
	prefetch.Line(unsafe.Pointer(&v.placements[p]))
	prefetch.Line(unsafe.Pointer(&v.states[p]))
	prefetch.Line(unsafe.Pointer(&v.lists[p]))
}
