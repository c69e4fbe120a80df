package replicate

import (
	"slices"
	"sync"

	"kvstore/cluster/ring"
)

// A write sends its version after it has unlocked its key, so the next write of the key can overtake it. If this node
// fails between the two messages, the replicas lack a link, and cannot tell whether any earlier write has run. So a
// write also sends the links of the key's earlier versions that have not left yet.

// unsentLinks has those links, for each class of tokens.
type unsentLinks [256]linkStripe

type linkStripe struct {
	mu    sync.Mutex
	links []unsentLink // guarded by mu
}

type unsentLink struct {
	of    *Replication
	token ring.Token
	link  []byte
}

func (u *unsentLinks) of(t ring.Token) *linkStripe { return &u[uint64(t)%uint64(len(u))] }

// OfferLink takes the unsent links of a key, and offers that of the next version, which is borrowed. The caller holds
// the key's lock. Start or EndUnacked must follow.
func (r *Replication) OfferLink(t ring.Token, link []byte) {
	if len(link) == 0 {
		return
	}
	r.offered, r.offeredFor = append(r.offered, link...), append(r.offeredFor, t)
	s := r.c.unsent.of(t)
	s.mu.Lock()
	defer s.mu.Unlock()
	r.overtaken = s.appendLocked(r.overtaken, t)
	s.links = append(s.links, unsentLink{r, t, r.offered[len(r.offered)-len(link):]})
}

// AppendUnsentLinks appends the unsent links of a key, for a write that holds the key until it has sent its own. The
// caller holds the key's lock.
func (c *Coordinator) AppendUnsentLinks(dst []byte, t ring.Token) []byte {
	s := c.unsent.of(t)
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.appendLocked(dst, t)
}

// appendLocked appends the links of a key. The caller holds mu.
func (s *linkStripe) appendLocked(dst []byte, t ring.Token) []byte {
	for _, earlier := range s.links {
		if earlier.token == t {
			dst = append(dst, earlier.link...)
		}
	}
	return dst
}

// withdrawLinks reverses all calls of OfferLink, once the messages have left or none will.
func (r *Replication) withdrawLinks() {
	for _, t := range r.offeredFor {
		s := r.c.unsent.of(t)
		s.mu.Lock()
		s.links = slices.DeleteFunc(s.links, func(l unsentLink) bool { return l.of == r })
		s.mu.Unlock()
	}
	r.offered, r.offeredFor, r.overtaken = r.offered[:0], r.offeredFor[:0], nil
}
