package txn

import (
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// An entry can be committed by a later leader, which has only what a majority had. So the records on which
// an entry builds must be decided before it is added. The effects of earlier entries are. Any other record of
// the present term is, unless its write is under way or has failed.

// isDoubtful reports whether the key's entry would build on a record that may be undecided. An effect that is
// a whole object needs no base. The key is held, so no write of it begins meanwhile.
func (k *workingCopy) isDoubtful() bool {
	needsBase := k.read && (!k.wrote() || k.s.Object.Paged())
	isDecided := k.isAgreed() || k.p.b.isLogged // the vote follows that record in the log
	if !needsBase || isDecided || !k.p.c.node.KeepsRule(term.Base) {
		return false
	}
	return k.p.c.replicas.MayBeUnacked(k.key.Token) || k.p.hasFailedWrite()
}

func (p *partitionWrite) hasFailedWrite() bool {
	return p.c.replicas.HasFailedIn(p.to.View, p.to.Partition, p.tenure.Term)
}

// decideBases probes the doubtful keys of a branch with a claim. After a failed write all keys of the partition
// are doubtful. So the tenure ends, and the next one asks about each key.
func (b *branch) decideBases() error {
	var doubtful []*workingCopy
	for _, k := range b.keys {
		if !k.isDoubtful() {
			continue
		}
		if p := k.p; p.hasFailedWrite() {
			b.c.node.Options.Terms.At(p.to.Partition).Resign(p.tenure)
			return message.ErrConflict
		}
		doubtful = append(doubtful, k)
	}
	return b.prepare(doubtful)
}

// MayLackMajority reports whether a strict record of a term, which this node has stored as its leader, may not have
// reached a majority.
func (c *Coordinator) MayLackMajority(v *quorum.View, p ring.Partition, t ring.Token, of vclock.Term) bool {
	return c.replicas.MayBeUnacked(t) || of != 0 && c.replicas.HasFailedIn(v, p, of)
}
