package replica

import (
	"sync/atomic"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage"
)

// pagedLeaves knows where a collection may have pages. A Sum covers only the head, and a collection that has shrunk
// may have pages at one replica, and one record at another. A proof from the second replica would leave the pages of
// the first behind for ever.
type pagedLeaves struct {
	// unknownUpTo is Options.StoredUpTo. This process has stored each later record, and has seen whether it has pages.
	unknownUpTo hlc.Timestamp
	// bits has the leaves in which this process has stored a collection with pages.
	bits [storage.SumLeaves / 64]atomic.Uint64
}

func (p *pagedLeaves) place(t ring.Token) (word *atomic.Uint64, bit uint64) {
	leaf := uint64(t) >> storage.SumShift
	return &p.bits[leaf/64], 1 << (leaf % 64)
}

// note comes before a record with pages is stored.
func (p *pagedLeaves) note(t ring.Token) {
	if word, bit := p.place(t); word.Load()&bit == 0 {
		word.Or(bit)
	}
}

// mayHave reports whether the local record with a head may have pages.
func (p *pagedLeaves) mayHave(t ring.Token, h *Head) bool {
	if !h.Collection {
		return false
	}
	word, bit := p.place(t)
	return h.Newest.Time <= p.unknownUpTo || word.Load()&bit != 0
}
