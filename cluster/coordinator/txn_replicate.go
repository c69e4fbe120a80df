package coordinator

import (
	"bytes"
	"context"
	"encoding/binary"
	"time"

	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/term"
	"kvstore/cluster/version"
	"kvstore/cluster/wire"
)

// partWrite is what a branch does to the keys of one partition. It replicates as one write, whose object
// is a list of entries: the effects, and the digests of the keys that were only read.
type partWrite struct {
	b        *branch
	part     ring.Partition
	w        *writeOp // runs the steps, and then replicates; nil from then on
	keys     []*workingCopy
	reads    bool         // a step has depended on a stored record, at the lead count of w
	counted  bool         // in copyState.claims
	strict   bool         // the client asks for that; else each record decides
	tenure   *term.Tenure // under which steps on strict keys have run; nil if none has
	shortcut *writeOp     // the request whose reply travels with the effects

	pinned bool // in copyState.branches

	// Positions that have stored the effects with a reservation; guarded by the write's mu.
	differs uint64 // they hold another version of a key that was only read
	stale   uint64 // they hold a version that an effect does not cover
}

// noteRead notes that the branch relies on the partition's lead.
func (p *partWrite) noteRead() {
	p.reads = true
	p.count()
}

// noteTurn notes under which lead a step runs that does not depend on the value.
func (p *partWrite) noteTurn() {
	if p.reads || p.counted {
		return
	}
	needs := p.b.v.states[p.part].needs.Load()
	if p.w.leadCount = needs &^ needsMask; needs&needsLead == 0 {
		p.count()
	}
}

// awaitsTurn reports whether even such a step needs the lead or a quorum first.
func (p *partWrite) awaitsTurn() bool {
	return p.w.awaitsTurn(needsLead|needsCatchUp) && p.b.v.local[p.part] >= 0 && len(p.b.v.lists[p.part]) > 1
}

// count makes the next holder of the lead wait for the branch, if that has a claim.
func (p *partWrite) count() {
	if !p.counted && p.b.claim != nil {
		p.counted = true
		p.b.v.states[p.part].claims.Add(1)
	}
}

func (p *partWrite) end() {
	p.unpin()
	if p.counted {
		p.counted = false
		p.b.v.states[p.part].claims.Add(-1)
	}
	if p.w != nil {
		p.b.c.putWrite(p.w)
		p.w = nil
	}
}

// validate is branch.validate for the ring and the lead.
func (p *partWrite) validate(force bool) error {
	w := p.w
	if w.op = opReplace; p.reads {
		w.op = opProbe
	}
	if p.pinned && !p.b.shared && p.isLost() {
		return errMoved
	}
	if v := w.c.view.Load(); v.changed(w.part, w.v) {
		if !p.b.shared || !v.stores(w.part) {
			return errMoved
		}
		w.v = v
		w.tally, _ = w.tallyBy(v)
		w.reassign()
	}
	switch {
	case p.tenure != nil && !w.c.o.Terms.At(p.part).Holds(p.tenure):
		return errConflict
	case !w.lostLead(), w.isAwaited():
	case force:
		p.b.unsure = p.b.unsure || p.reads
	default:
		return errConflict
	}
	return nil
}

// isAwaited reports whether the write belongs to a claim for which the next holder of the lead waits.
func (w *writeOp) isAwaited() bool {
	s := &w.v.states[w.part]
	return w.group != nil && w.group.b.claim != nil && s.handovers.Load() > 0 && s.needs.Load()&^needsMask == w.leadCount+leadUnit
}

// noteHandover adds to the number of calls that give away the leads of partitions.
func (v *view) noteHandover(ps []ring.Partition, delta int32) {
	for _, p := range ps {
		if int(p) < len(v.states) {
			v.states[p].handovers.Add(delta)
		}
	}
}

// awaitClaims lets transactions commit that have read under leads which this node has just given up.
// Those with branches at other nodes could not run again.
func (v *view) awaitClaims(ctx context.Context, led map[ring.Partition]bool) {
	until := time.Now().Add(scriptLease)
	for p := range led {
		for v.states[p].claims.Load() > 0 && ctx.Err() == nil && time.Now().Before(until) {
			time.Sleep(leadPoll)
		}
	}
}

// replicate starts the write, unless other nodes have nothing to store or to confirm.
func (p *partWrite) replicate(shortcut *writeOp) {
	w := p.w
	if w.isAlone() {
		return
	}
	for _, k := range p.keys {
		switch {
		case k.wrote() && k.covering:
			w.enc = appendEntry(w.enc, wire.Covering, k.key, k.effect)
		case k.wrote():
			w.enc = appendEntry(w.enc, 0, k.key, k.effect)
		case k.isUnconfirmed():
			digest := binary.LittleEndian.AppendUint64(make([]byte, 0, 16), k.base)
			if k.strict {
				digest = binary.AppendUvarint(digest, uint64(p.tenure.Term))
			}
			w.enc = appendEntry(w.enc, wire.DigestOnly, k.key, digest)
		}
	}
	if len(w.enc) == 0 {
		return
	}
	if p.shortcut = shortcut; shortcut != nil && w.levels.W == shortcut.levels.W { // a strict key may have raised it
		w.originID, w.originPos = shortcut.originID, shortcut.originPos
		w.call.Out = append(w.call.Out[:0], shortcut.call.Out...)
	}
	w.key.Name, w.kept, w.state, w.outcome, w.wrote = nil, true, writeApplying, runStored, true
	w.countAnew()
	p.w = nil
	p.b.expect()
	w.enter(writeReplicating)
}

// noteStale notes the entries with which a replica has answered Stale. The caller holds the write's mu.
func (p *partWrite) noteStale(position uint64, entries []byte) {
	p.stale |= position
	for r := (fields{rest: entries}); r.more(); {
		_, key, held := r.entry()
		var o, merged version.Object
		k := p.b.find(key.DB, key.Name)
		if k == nil || k.p != p || o.Decode(held) != nil {
			p.stale &^= position
			return
		}
		version.Merge(&merged, &k.stale, o.Clone())
		k.stale = merged
	}
}

// awaitsAnswers reports whether a write that has met stale replicas needs further answers to know that
// enough replicas have its other keys. The caller holds the write's mu.
func (p *partWrite) awaitsAnswers(w *writeOp) bool {
	stored := w.tally.ok | p.stale
	return !w.tally.metBy(stored) && w.tally.metBy(stored|w.unanswered())
}

// written implements writeOwner. If too few replicas have acknowledged without a reservation, the keys
// in question are settled one by one.
func (p *partWrite) written(w *writeOp, err error) {
	defer func() { p.b.arrive(err) }()
	switch {
	case w.leadLost:
		err = errConflict
		return
	case err == nil && (p.differs == 0 || !w.recounts && w.tally.metBy(w.tally.ok&^p.differs)):
		if p.shortcut != nil && w.originPos >= 0 {
			p.shortcut.outcome = runStored // its client has the reply
		}
		return
	case err != nil && (p.stale == 0 || w.recounts || !w.tally.metBy(w.tally.ok|p.stale)):
		return
	}
	for _, k := range p.keys {
		if k.isUnconfirmed() {
			k.confirm()
		} else if err != nil && !k.stale.Empty() {
			w.v.unsettle(p.part)
			k.cover()
		}
	}
	err = nil
}

// appendUnfinished appends the effects, for the next holder of the lead.
func (p *partWrite) appendUnfinished(begun []UnfinishedWrite) []UnfinishedWrite {
	for _, k := range p.keys {
		if k.wrote() {
			begun = append(begun, UnfinishedWrite{k.key.DB, bytes.Clone(k.key.Name), bytes.Clone(k.effect)})
		}
	}
	return begun
}

// hintObject keeps a hint of an object, or of each effect if the object is a list of entries.
func (c *Coordinator) hintObject(target ring.NodeID, k replica.Key, object []byte, entries bool) {
	if !entries {
		c.hintLater(target, k, len(object))
		return
	}
	for r := (fields{rest: object}); r.more(); {
		if flags, key, effect := r.entry(); flags&wire.DigestOnly == 0 && !r.bad {
			c.hintLater(target, key, len(effect))
		}
	}
}
