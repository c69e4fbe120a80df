package txn

import (
	"slices"

	"kvstore/cluster/ring"
	"kvstore/storage/invariant"
)

// Transactions wait in the same group if they have a common tie, directly or by way of others. So clients of other
// keys keep their event loops, and share no delay. groupCommits.mu guards all that this file has.

// tie is a key, or the slot or the partition of a first key.
type tie uint64

func tieOfKey(t ring.Token) tie { return tie(t) }

// tieOfSlot ties scripts whose common key is not declared. Those that stay at the node of their clients have ties of
// their own.
func tieOfSlot(t ring.Token, routed bool) tie {
	if routed {
		return tie(ring.TokenEnd) + tie(t.Slot())
	}
	return tie(ring.TokenEnd) + ring.Slots + tie(t.Slot())
}

// tieOfWide ties the wide transactions whose first keys are in one partition.
func tieOfWide(p ring.Partition) tie { return tie(ring.TokenEnd) + 2*ring.Slots + tie(p) }

// tieUse says which group has transactions with a tie, and how many.
type tieUse struct {
	group *groupCommit
	count int
}

// groupOf returns the open group of a tie, or nil.
func (s *groupCommits) groupOf(t tie) *groupCommit {
	g := s.ties[t].group
	for g != nil && g.successor != nil {
		g = g.successor
	}
	if g == nil || g.hasEnded {
		return nil
	}
	return g
}

// unite returns one open group for all those of some ties, or nil. The one with the most transactions takes those
// that wait in the others.
func (s *groupCommits) unite(ties []tie) (kept *groupCommit) {
	for _, t := range ties {
		switch g := s.groupOf(t); {
		case g == nil, g == kept:
		case kept == nil:
			kept = g
		default:
			if g.taken+len(g.waiting) > kept.taken+len(kept.waiting) {
				g, kept = kept, g
			}
			kept.waiting, g.waiting, g.successor = slices.Concat(g.waiting, kept.waiting), nil, kept
		}
	}
	return kept
}

func (s *groupCommits) tie(ties []tie, g *groupCommit) {
	for _, t := range ties {
		s.ties[t] = tieUse{g, s.ties[t].count + 1}
	}
}

// untie reverses tie for transactions that have left their group.
func (s *groupCommits) untie(txns []*groupedTxn) {
	for _, m := range txns {
		for _, t := range m.ties {
			use := s.ties[t]
			invariant.Check(use.count > 0, "txn: a transaction leaves its group twice")
			if use.count--; use.count == 0 {
				delete(s.ties, t)
			} else {
				s.ties[t] = use
			}
		}
	}
}
