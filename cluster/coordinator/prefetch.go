package coordinator

import (
	"unsafe"

	"kvstore/cluster/ring"
	"kvstore/storage/prefetch"
)

// Prefetch has the processor load the scattered memory of a request, so that the waits overlap.
func (n *nodeState) Prefetch(v *view, p ring.Partition, t ring.Token) {
	v.Prefetch(p)
	prefetch.Line(unsafe.Pointer(n.copyStates.At(v, p)))
	n.Options.Replica.PrefetchOne(t)
}

// Prefetch announces messages of other nodes about keys with these tokens, and their answers to the
// writes with these ids; see replica.Prefetch.
func (c *writeCoordinator) Prefetch(tokens, ids []uint64) {
	if len(ids) > 0 {
		c.node.Waiters.Prefetch(ids, prefetchWrite)
	}
	if len(tokens) == 0 {
		return
	}
	if v := c.node.View(); v != nil {
		for _, t := range tokens {
			v.Prefetch(v.Ring.PartitionOf(ring.Token(t)))
		}
	}
	c.node.Options.Replica.Prefetch(tokens)
}

func (v *view) Prefetch(p ring.Partition) {
	prefetch.Line(unsafe.Pointer(&v.Placements[p]))
	prefetch.Line(unsafe.Pointer(&v.Lists[p]))
}

func prefetchWrite(memory any) {
	switch w := memory.(type) {
	case *writeOp:
		prefetch.Value(w)
	case *forwardOp:
		prefetch.Value(w)
	}
}
