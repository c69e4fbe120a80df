package member

import (
	"sync/atomic"

	"kvstore/cluster/ring"
)

// planned counts the transfers that the last plan gave this node, so that the node can say how many
// of them are done. The ring has only those that are left.
type planned struct {
	*shared
	epoch     ring.Epoch // of the plan; changes only while the ring is adopted
	transfers atomic.Int64
}

// follow takes note of a ring that is adopted, and stores the count for the next start.
func (p *planned) follow(r *ring.Ring) {
	if r.Planned == p.epoch && p.epoch != 0 {
		return
	}
	p.count(r)
	if err := p.dir.SavePlanned(p.epoch, p.transfers.Load()); err != nil {
		p.log.Info().Err(err).Msg("after a start it will not be known how much was moved before")
	}
}

func (p *planned) count(r *ring.Ring) {
	own := int64(0)
	for _, t := range r.Transfers {
		if t.Driver() == p.self {
			own++
		}
	}
	p.epoch = r.Planned
	p.transfers.Store(own)
}

// load reads what follow has stored. If that is of another plan, it counts the transfers that are
// left.
func (p *planned) load(known *ring.Ring) {
	transfers, found := p.dir.Planned(known.Planned)
	if !found {
		p.count(known)
		return
	}
	p.epoch = known.Planned
	p.transfers.Store(transfers)
}
