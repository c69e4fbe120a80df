package reads

import (
	"bytes"
	"slices"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/internal/codec"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
	"kvstore/storage/vary"
)

var errWouldBlock = op.Internal("the merge has to wait, which an event loop cannot")

// The memory of a groupMerge is kept up to these bounds. A busy journal sends the effects of many runs at a time.
const (
	maxKeptEntries = 32 * inflight.FewKeys
	maxKeptBytes   = 16 * inflight.MaxKept
)

// maxBriefBytes bounds a merge that keeps the locks of all stripes of its keys.
const maxBriefBytes = 4 << 20

// groupMerge merges the entries of a wire.ReplicateMany in one batch: all of them or none.
type groupMerge struct {
	c       *Coordinator
	group   *replica.Group
	whole   *mergeTask      // has the list of entries as its object, and answers the message
	entries []*entryMerge   // the elements behind the length are reused
	merging replica.Merging // of all entries without a collection
	loaded  int             // bytes
}

type entryMerge struct {
	mergeTask
	s       replica.Scratch
	merging *replica.Merging // nil before the first collection
}

func (e *entryMerge) lacksProof() bool {
	proof, _ := e.Proof()
	return len(proof) == 0
}

// MergeEntries merges a list of entries of k's partition into the local copy, and waits for that. After
// replica.ErrGap, gap is the key that lacks an earlier part.
func (c *Coordinator) MergeEntries(v *quorum.View, k replica.Key, entries []byte) (gap replica.Key, err error) {
	done := make(chan error, 1)
	t := &mergeTask{c: c, v: v, key: k, object: entries, many: true, kept: true}
	t.finished = func(err error) { gap = t.key; done <- err }
	c.mergeGroup(t)
	err = <-done
	return gap, err
}

// mergeGroup runs a task whose object is a list of entries: at once if memory has the keys, else on a
// goroutine.
func (c *Coordinator) mergeGroup(t *mergeTask) {
	g := c.groupMerges.Get().(*groupMerge)
	g.whole = t
	t.repaired = true // a damaged record fails the merge; done has it replaced
	err := errWouldBlock
	if !c.node.Options.Replica.Pressed() && !g.isHuge() {
		err = g.merge(false)
	}
	if err != errWouldBlock {
		g.done(err)
		return
	}
	t.Keep()
	if !c.node.Tasks.Go(t.Size(), func() { c.node.Options.Replica.AwaitStore(); g.done(g.mergeCold()) }) {
		g.done(replica.ErrBusy)
	}
}

// mergeCold is merge on a goroutine. It reads the records at the same time, and no value that an entry replaces.
func (g *groupMerge) mergeCold() error {
	if g.isHuge() {
		g.whole.beginSigns()
		return g.merge(true)
	}
	if g.decode() != nil || g.isLong() || len(g.entries) > maxKeptEntries {
		return g.merge(true)
	}
	cold := make([]replica.Wanted, 0, len(g.keyed()))
	for _, e := range g.keyed() {
		if g.group.NeedsRecord(&e.s, e.key, e) {
			cold = append(cold, replica.Wanted{Key: e.key, Whole: !e.MayReplace()})
		}
	}
	g.c.node.Options.Replica.Warm(cold)
	if err := g.merge(false); err != errWouldBlock {
		return err
	}
	return g.merge(true)
}

// merge stores the entries. It returns errWouldBlock if it would have to wait and block is false.
func (g *groupMerge) merge(block bool) error {
	if err := replica.ReserveWrite(g.whole.Size()); err != nil {
		return err
	}
	if err := g.decode(); err != nil {
		return err
	}
	if !block && g.isLong() {
		return errWouldBlock
	}
	keyed := g.keyed()
	token := func(i int) ring.Token { return keyed[i].key.Token }
	if slices.ContainsFunc(keyed, (*entryMerge).lacksProof) {
		g.group.Prefetch(len(keyed), token)
	} else {
		g.group.PrefetchWrites(len(keyed), token)
	}
	if block && (g.isLong() || !g.warm()) {
		g.whole.beginSigns()
		g.group.LockLong(len(keyed), token)
	} else if !g.group.Lock(len(keyed), token, block) {
		return errWouldBlock
	}
	defer g.group.Unlock()
	for _, e := range keyed {
		if g.group.LoadProved(&e.s, e.key, e, block) {
			continue
		}
		ready, err := g.group.LoadFor(&e.s, e.key, block, block || !e.MayReplace())
		if g.loaded += len(e.s.Stored()); !ready {
			return errWouldBlock
		} else if err != nil {
			g.whole.key = replica.Key{Token: e.key.Token, DB: e.key.DB, Name: bytes.Clone(e.key.Name)}
			return err
		}
	}
	g.group.Expect(len(keyed))
	for _, e := range g.entries {
		err := g.apply(e)
		if _, waits := err.(*replica.Wait); waits || err == vclock.ErrOutline {
			if e.target != 0 {
				g.c.node.Options.Hints.Undo(e.target)
			}
			return errWouldBlock
		} else if err != nil {
			return g.group.Check(e.key, err)
		}
	}
	return g.group.Store()
}

// keyed returns the entries whose keys the merge locks. Decided effects leave their journal free for other runs. The locks
// of their own keys keep a later term from missing them.
func (g *groupMerge) keyed() []*entryMerge {
	if len(g.entries) > 1 && g.entries[1].decided {
		return g.entries[1:]
	}
	return g.entries
}

// isHuge reports whether even the decoding of the entries may take too long for an event loop.
func (g *groupMerge) isHuge() bool { return len(g.whole.object) > maxBriefBytes }

// isLong reports whether the entries are too large for a brief merge. With a collection they are so earlier.
func (g *groupMerge) isLong() bool {
	if g.isHuge() {
		return true
	}
	return len(g.whole.object) > vary.LoopMerge.Or(op.Large) && slices.ContainsFunc(g.entries, func(e *entryMerge) bool { return vclock.HasCollection(e.object) })
}

// warm does the slow part of the merge without the locks: a merge that is not stored fills the cache. It gives up
// if the merge is not brief, as after a trim.
func (g *groupMerge) warm() (isBrief bool) {
	for _, e := range g.keyed() {
		if !g.group.NeedsRecord(&e.s, e.key, e) {
			continue
		}
		if _, err := g.group.Load(&e.s, e.key, true); err != nil || e.flags&wire.DigestOnly != 0 {
			continue
		}
		e.s.IsBrief = true
		g.equip(e)
		_, err := e.merge(&e.s) // a lasting error comes again
		e.stale = false
		if _, waits := err.(*replica.Wait); waits {
			return false
		}
	}
	return true
}

func (g *groupMerge) decode() error {
	t := g.whole
	g.entries, g.loaded, t.enc, t.stale = g.entries[:0], len(t.object), t.enc[:0], false
	partition, proofs := t.v.Ring.PartitionOf(t.key.Token), t.proofs
	for r := codec.NewReader(t.object); r.More(); {
		e := inflight.AppendReused(&g.entries)
		e.flags, e.key, e.object = message.ReadEntry(&r)
		if e.proofs = nil; e.flags&wire.DigestOnly == 0 {
			e.proofs = proofs
			_, proofs = replica.CutProof(proofs)
		}
		e.c, e.v, e.from, e.target, e.stale = g.c, t.v, t.from, t.target, false
		e.holder, e.epoch, e.uncounted, e.isShipped = t.holder, t.epoch, false, t.isShipped
		e.flags |= t.flags &^ wire.Flush // which is Covering for an entry
		if r.Failed() || !t.v.Together(partition, t.v.Ring.PartitionOf(e.key.Token)) {
			return wire.ErrMalformed
		}
		first := g.entries[0]
		e.decided = first.key.DB == replica.Journals && e != first
		if e.decided && first.flags&wire.DigestOnly == 0 { // nothing follows the record of a journal
			return wire.ErrMalformed
		}
	}
	return nil
}

// equip gives a loaded entry the memory for its merge. The working copy of a collection needs that until it is stored.
func (g *groupMerge) equip(e *entryMerge) {
	if e.s.Merging = &g.merging; e.s.Object.Collection.Used || vclock.HasCollection(e.object) {
		if e.merging == nil {
			e.merging = new(replica.Merging)
		}
		e.s.Merging = e.merging
	}
}

// apply stages an effect, or compares a digest.
func (g *groupMerge) apply(e *entryMerge) error {
	t := g.whole
	if e.flags&wire.DigestOnly != 0 {
		digest := codec.NewReader(e.object)
		if version := digest.LittleUint64(); e.key.DB != replica.Journals { // a journal has only its term here
			t.differs = t.differs || version != message.RecordDigest(&e.s)
		}
		if digest.More() {
			err := e.obey(vclock.Term(digest.Uvarint()))
			t.uncounted = t.uncounted || e.uncounted
			return err
		}
		return nil
	}
	g.equip(e)
	write, err := e.Apply(&e.s)
	if t.uncounted = t.uncounted || e.uncounted; err == replica.ErrGap && (t.key.Token != e.key.Token || t.pulls == 0) {
		t.key, t.pulls = replica.Key{Token: e.key.Token, DB: e.key.DB, Name: bytes.Clone(e.key.Name)}, 0
	}
	if err != nil {
		return err
	}
	if e.stale {
		t.stale, t.enc = true, message.AppendEntry(t.enc, 0, e.key, e.enc)
	}
	e.s.Borrows = e.decided || e.s.Borrows
	g.group.Stage(&e.s, e.key, write)
	return nil
}

func (g *groupMerge) done(err error) {
	c, t := g.c, g.whole
	for _, e := range g.entries {
		e.v, e.key.Name, e.object, e.proofs = nil, nil, nil, nil
		e.s.Recycle()
	}
	if g.whole = nil; len(g.entries) <= maxKeptEntries && g.loaded <= maxKeptBytes {
		c.groupMerges.Put(g)
	}
	if message.IsDamage(err) {
		c.node.Metrics.CorruptReads.Add(1)
		c.RepairRecord(t.v, t.key, 0, nil)
		c.node.Options.Missed(t.v.Ring.PartitionOf(t.key.Token))
	}
	t.Done(err)
}
