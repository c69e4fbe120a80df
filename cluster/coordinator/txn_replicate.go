package coordinator

import (
	"encoding/binary"

	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/owner/journal"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// partWrite is what a branch does to the keys of one partition. It replicates as one object, a list of
// entries: the effects, and the digests of the keys that were only read.
type partWrite struct {
	replication
	runner
	keys []*workingCopy
	partUse
}

// partUse is what a run has done with a partition.
type partUse struct {
	b          *branch
	tenure     *term.Tenure // under which steps on strict keys have run; nil if none has
	shortcut   *writeOp     // the request whose reply travels with the effects
	journal    *openJournal // has entry; nil before the vote
	entry      journal.Entry
	isSpread   bool // a majority has the effects already
	asksStrict bool // the client asks for strict keys; else each record decides
	pinned     bool // in copyState.branches
	sent       bool // the replication has started, and has the grant
}

// begin prepares the partition of a token.
func (p *partWrite) begin(b *branch, token ring.Token) error {
	p.reset()
	p.c, p.of, p.to, p.keys, p.partUse = b.c, p, &p.replication, p.keys[:0], partUse{b: b}
	p.v, p.key.Token, p.part, p.levels = b.v, token, b.v.ring.PartitionOf(token), b.levels
	p.origin, p.originPos, p.many = b.client, -1, true
	p.asksStrict = !b.anyCopy && b.c.makesStrict(b.v, p.part, b.levels)
	p.strict, p.fenced = p.asksStrict, p.asksStrict
	return b.chooseFor(&p.replication)
}

// Keep implements replicator. The entries are a copy already.
func (p *partWrite) Keep() {}

// Size implements replicator.
func (p *partWrite) Size() int { return 0 }

func (p *partWrite) end() {
	p.unpin()
	if p.call.Reset(); cap(p.call.Out)+cap(p.call.Buf) > maxKept {
		p.call = op.Run{}
	}
	if p.args, p.scratch = nil, nil; !p.sent {
		p.c.own.Release(&p.grant)
	}
}

// validate is branch.validate for the ring and the lead.
func (p *partWrite) validate(force bool) error {
	if p.pinned && !p.b.shared && p.isLost() {
		return errMoved
	}
	if v := p.c.view.Load(); v.changed(p.part, p.v) {
		if !p.b.shared || !v.stores(p.part) {
			return errMoved
		}
		p.v = v
		p.reassign()
	}
	switch {
	case p.tenure != nil && !p.c.o.Terms.At(p.part).Holds(p.tenure):
		return errConflict
	case p.c.own.Check(&p.grant) != owner.Lost:
	case force:
		p.b.unsure = p.b.unsure || p.depends
	default:
		return errConflict
	}
	return nil
}

// replicate starts the write, unless other nodes have nothing to store or to confirm.
func (p *partWrite) replicate(shortcut *writeOp) {
	if p.isAlone() || p.isSpread {
		return
	}
	for _, k := range p.keys {
		switch {
		case k.wrote() && k.covering:
			p.enc = appendEntry(p.enc, wire.Covering, k.key, k.effect)
		case k.wrote():
			p.enc = appendEntry(p.enc, 0, k.key, k.effect)
		case k.isUnconfirmed():
			digest := binary.LittleEndian.AppendUint64(make([]byte, 0, 16), k.base)
			if k.strict {
				digest = binary.AppendUvarint(digest, uint64(p.tenure.Term))
			}
			p.enc, p.confirms = appendEntry(p.enc, wire.DigestOnly, k.key, digest), true
		}
	}
	if len(p.enc) == 0 {
		return
	}
	if p.shortcut = shortcut; shortcut != nil && p.levels.W == shortcut.levels.W { // a strict key may have raised it
		p.originID, p.originPos, p.reply = shortcut.originID, shortcut.originPos, shortcut.call.Out
	}
	if p.levels.W == p.b.levels.W {
		p.replies = p.b.replies
	}
	p.key.Name, p.sent = nil, true
	p.allowTransfer()
	p.b.expect()
	p.start(p.b.now)
}

// replicated implements replicator. If too few replicas have acknowledged without a reservation, the keys
// in question are completed one by one.
func (p *partWrite) replicated(err error) {
	defer func() { p.b.arrive(err) }()
	defer p.c.own.Release(&p.grant)
	p.land(!p.tally.met())
	suffice := func(positions uint64) bool { return !p.recounts && p.tally.metBy(positions) }
	switch {
	case p.leadLost:
		err = errConflict
		return
	case err == nil && (p.differs == 0 || suffice(p.tally.ok&^p.differs)):
		if p.shortcut != nil && p.originPos >= 0 {
			p.shortcut.outcome = runStored // its client has the reply
		}
		return
	case err != nil && (p.stale == 0 || !suffice(p.tally.ok|p.stale)):
		return
	}
	unseen := make(map[*workingCopy][][]byte)
	for _, answer := range p.unseen {
		for key, held := range objectsIn(p.key, answer, true) {
			k := p.b.find(key.DB, key.Name)
			unseen[k] = append(unseen[k], held)
		}
	}
	for _, k := range p.keys {
		if k.isUnconfirmed() {
			k.confirm()
		} else if err != nil && unseen[k] != nil {
			k.cover(mergeAll(unseen[k]))
		}
	}
	err = nil
}
