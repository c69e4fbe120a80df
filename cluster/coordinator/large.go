package coordinator

import (
	"math/bits"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// transferRate is the rate in bytes per second for which a large request gets time on top of its
// timeout. A node that is slower, with three copies to make, has other problems.
const transferRate = 8 << 20

// transferTime returns the additional time for a request of a size.
func transferTime(size int) time.Duration {
	if size <= op.Large {
		return 0
	}
	return time.Duration(size) * time.Second / transferRate
}

// elementTime returns the additional time for a write of n elements. Each may cost every replica a
// page, which takes far longer than the transfer of its bytes.
func elementTime(n int) time.Duration {
	const few = 1024
	return time.Duration(max(n-few, 0)) * timePerKey
}

// arrivingWait is how long a request waits after its deadline for more of an answer that is
// arriving.
const arrivingWait = 100 * time.Millisecond

// loadingWait is how long a request waits after its deadline for the local copy. The size of the
// copy is known only once it is read. If the disk is slow, the other replicas have answered long
// before.
const loadingWait = 5 * time.Second

// IsArriving reports whether a large message from a node is arriving. The size of such a message is
// not known in advance, so a request waits for it as long as more of it arrives.
func (n *nodeState) IsArriving(id ring.NodeID) bool {
	return n.Options.Arriving != nil && n.Options.Arriving(id)
}

// arrives reports whether an answer to the read is arriving. The caller holds mu.
func (o *readOp) arrives() bool {
	if o.c.node.Options.Arriving == nil {
		return false
	}
	for set := o.asked &^ o.tally.OK &^ o.tally.Bad; set != 0; set &= set - 1 {
		if pos := bits.TrailingZeros64(set); pos != o.local && o.c.node.IsArriving(o.v.NodeAt(o.partition, pos, &o.assigned).ID) {
			return true
		}
	}
	return false
}

// timePerKey is added to leases and to timeouts, for transactions with very many keys.
const timePerKey = 50 * time.Microsecond
