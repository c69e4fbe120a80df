package txn

import (
	"encoding/binary"
	"slices"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/logged"
	"kvstore/cluster/coordinator/internal/replicate"
	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/coordinator/lineage"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/owner/journal"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// partitionWrite is what a branch does to the keys of one partition. It replicates as one object, a list of
// entries: the effects, and the digests of the keys that were only read.
type partitionWrite struct {
	c      *Coordinator
	to     replicate.Target
	cmd    replicate.Command
	call   op.Run
	runner replicate.Runner
	rep    replicate.Replication
	inLog  logged.Run
	enc    []byte // the entries
	links  []byte // of the effects, unless a journal has taken them
	proofs []byte // of the effects
	keys   []*workingCopy
	partitionUse
}

// partitionUse is what a run has done with a partition.
type partitionUse struct {
	b          *branch
	partition  ring.Partition // by the view of b; the replication takes to.Partition along into a doubled ring
	pinned     *yieldState    // counts this write among its branches; nil if none does
	tenure     *term.Tenure   // under which steps on strict keys have run; nil if none has
	shortcut   *writes.Job    // the request whose reply travels with the effects
	journal    *openJournal   // has entry; nil before the vote
	entry      journal.Entry
	effects    []byte // of the entry, even if that has only their stamps
	depends    bool   // a step has depended on a value
	confirms   bool   // the entries have digests
	asksStrict bool   // the client asks for strict keys; else each record decides
	isProving  bool   // the effects get proofs
	sent       bool   // the replication has started, and has the grant
}

// begin prepares the partition of a token.
func (p *partitionWrite) begin(b *branch, token ring.Token) error {
	if p.c == nil {
		p.c = b.c
		p.rep.Init(b.c.replicas, p, &p.to)
		p.runner.Init(b.c.replicas, &p.to, &p.cmd, &p.call)
	}
	p.rep.Reset()
	p.to, p.enc, p.keys, p.partitionUse = replicate.Target{Origin: b.client}, p.enc[:0], p.keys[:0], partitionUse{b: b}
	p.links, p.proofs, p.cmd.Attempt = p.links[:0], p.proofs[:0], lineage.Attempt{}
	p.to.Aim(b.v, replica.Key{Token: token}, b.levels)
	p.partition = p.to.Partition
	p.asksStrict = b.trust != trustAnyCopy && b.c.node.MakesStrict(b.v, p.partition, b.levels)
	p.to.Strict = p.asksStrict
	if err := b.checkPlace(b.v, p.partition); err != nil {
		return err
	}
	if err := p.beginInLog(); err != nil {
		return err
	}
	err := p.rep.Choose()
	if err == nil && b.claim != nil {
		b.c.node.Unstored.Begin(p, token, b.now)
	}
	return err
}

// Keep implements replicate.Write. The entries are a copy already.
func (p *partitionWrite) Keep() {}

// Size implements replicate.Write.
func (p *partitionWrite) Size() int { return 0 }

func (p *partitionWrite) end() {
	if p.unpin(); p.b.claim != nil {
		p.c.node.Unstored.End(p)
	}
	if p.runner.Reset(); cap(p.call.Out)+cap(p.call.Buf) > op.Large {
		p.call = op.Run{}
	}
	if p.cmd.Args = nil; !p.sent {
		p.c.node.Owner.Release(&p.to.Grant)
	}
}

// validate is branch.validate for the ring and the lead.
func (p *partitionWrite) validate(force bool) error {
	if p.pinned != nil && p.b.company == alone && p.isLost() {
		return message.ErrMoved
	}
	if v := p.c.node.View(); v.Changed(p.to.Partition, p.to.View) {
		isApart := func(k *workingCopy) bool { return !v.Together(p.to.Partition, v.Ring.PartitionOf(k.key.Token)) }
		if p.b.company == alone || !v.Stores(p.to.Partition) || slices.ContainsFunc(p.keys, isApart) {
			return message.ErrMoved
		}
		p.to.View = v.WithLogFrom(p.to.View.LogFrom)
		p.rep.Reassign()
	}
	switch {
	case p.tenure != nil && !p.c.node.Options.Terms.At(p.to.Partition).Holds(p.tenure):
		return message.ErrConflict
	case p.c.node.Owner.Check(&p.to.Grant) != owner.Lost:
	case force:
		if p.depends {
			p.b.company = forced
		}
	default:
		return message.ErrConflict
	}
	return nil
}

// listEntries encodes what other nodes have to store or to confirm.
func (p *partitionWrite) listEntries() {
	if p.to.IsAlone() {
		return
	}
	for _, k := range p.keys {
		switch {
		case k.wrote() && k.covering:
			p.enc = message.AppendEntry(p.enc, wire.Covering, k.key, k.effect)
		case k.wrote():
			p.enc = message.AppendEntry(p.enc, 0, k.key, k.effect)
		case k.isUnconfirmed():
			digest := binary.LittleEndian.AppendUint64(make([]byte, 0, 16), k.base)
			if k.strict {
				digest = binary.AppendUvarint(digest, uint64(p.tenure.Term))
			}
			p.enc, p.confirms = message.AppendEntry(p.enc, wire.DigestOnly, k.key, digest), true
		}
	}
}

// replicate starts the write of the entries.
func (p *partitionWrite) replicate(shortcut *writes.Job, rider inflight.Rider) {
	m := replicate.Payload{Links: p.links, Proofs: p.proofs, IsList: true, Fenced: p.asksStrict, Depends: p.depends, Confirms: p.confirms}
	if p.shortcut = shortcut; shortcut != nil && p.to.Levels.W == shortcut.To.Levels.W { // a strict key may have raised it
		p.to.OriginID, p.to.OriginPos, m.Reply = shortcut.To.OriginID, shortcut.To.OriginPos, shortcut.Reply()
	}
	if p.to.Levels.W == p.b.levels.W {
		m.Replies = p.b.replies
	}
	p.to.Key.Name, p.sent, m.Object, m.Replies = nil, true, p.enc, p.rep.AddRider(m.Replies, rider)
	p.to.AllowTransfer(len(p.enc))
	p.b.expect()
	p.rep.Start(&m, p.b.now)
}

// Replicated implements replicate.Write. If too few replicas have acknowledged without a reservation, the keys
// in question are completed one by one.
func (p *partitionWrite) Replicated(o replicate.Outcome) {
	err := o.Err
	defer func() { p.b.arrive(err) }()
	defer p.c.node.Owner.Release(&p.to.Grant)
	p.rep.EndUnacked(!o.Met)
	unseen := p.unseenByKey(o.Unseen)
	if err != nil {
		for _, k := range p.keys {
			k.mayBeBehind = !o.StoredStale || unseen[k] != nil
		}
	}
	switch {
	case o.LeadLost:
		err = message.ErrConflict
		return
	case err == nil && o.Confirmed:
		if p.shortcut != nil && p.to.OriginPos >= 0 {
			p.shortcut.NoteReplySent()
		}
		return
	case err != nil && !o.StoredStale:
		return
	}
	for _, k := range p.keys {
		if k.isUnconfirmed() {
			k.confirm()
		} else if err != nil && unseen[k] != nil {
			k.cover(writes.MergeAll(unseen[k]))
		}
	}
	err = nil
}

// unseenByKey returns the objects in the answers of stale replicas.
func (p *partitionWrite) unseenByKey(answers [][]byte) map[*workingCopy][][]byte {
	if len(answers) == 0 {
		return nil
	}
	unseen := make(map[*workingCopy][][]byte)
	for _, answer := range answers {
		for key, held := range message.ObjectsIn(p.to.Key, answer, true) {
			k := p.b.find(key.DB, key.Name)
			unseen[k] = append(unseen[k], held)
		}
	}
	return unseen
}
