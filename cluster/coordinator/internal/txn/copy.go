package txn

import (
	"errors"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/judge"
	"kvstore/cluster/coordinator/internal/replicate"
	"kvstore/cluster/coordinator/lineage"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/replica"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/recycle"
)

// errUnprepared says that a key needs the lead, a quorum, or the repair of its record before a step
// can run; see branch.prepare.
var errUnprepared = op.Internal("the key is not ready for the transaction")

// usualOverhead is enough for what most records have beside their value.
const usualOverhead = 128

// workingCopy is a key as a transaction sees it: the stored record, its base, with the effects of the
// steps so far.
type workingCopy struct {
	copyUse
	key    replica.Key
	s      replica.Scratch
	values replicate.Values
	effect []byte // what replicas merge; set by stage

	link, signatures []byte // the parts of its link
	wholeLink        []byte // lies in partitionWrite.links; nil if no later write can overtake it
}

// copyUse is what a run has done with a key.
type copyUse struct {
	p        *partitionWrite
	loaded   bool
	isCold   bool          // the last load has needed the disk
	base     uint64        // the digest of the base; 0 for none
	stoodAt  int64         // when a preview has stood for it, or 0
	stamp    uint64        // of the base; see replica.Group.Stamp
	mark     replica.Mark  // from before the base was read
	horizon  hlc.Timestamp // of the database, before the base was read
	isDead   bool          // the base shows nothing, so it may be collected at any time
	changed  bool          // the stored record is not the base any more
	size     int           // about the bytes of the effect
	edits    int           // of its elements
	newest   vclock.Dot    // of the base
	read     bool          // a step has depended on the base
	replaced bool          // a step has replaced the base
	carried  bool          // it is written only for its signatures
	covering bool          // see wire.Covering
	dot      vclock.Dot    // of the last effect
	record   []byte        // replaces the base; nil until it is encoded

	mayWrite  bool // a step under a claim is a write, even if it has not run
	mayEdit   bool // likewise, a write of elements
	mustCarry bool // see checkInherited
	hasEvents bool // in branchChanges

	mayBeBehind bool // too few replicas have acknowledged that the effect covers what they hold

	strict bool
	holds  bool // see holdCollections
	mixedUse

	probed bool        // a quorum was asked, and held
	agreed uint64      // the record with this digest
	under  owner.Grant // under this lead and tenure
}

func (k *workingCopy) begin(p *partitionWrite, key replica.Key) {
	key.Name = append(k.key.Name[:0], key.Name...)
	k.copyUse, k.key, k.effect, k.signatures = copyUse{p: p, strict: p.asksStrict}, key, k.effect[:0], k.signatures[:0]
}

// recycle passes the larger buffers on, because the next key is unlikely to have the same size.
func (k *workingCopy) recycle() {
	k.s.Recycle()
	k.values.Recycle()
	k.effect, k.signatures = recycle.Release(k.effect), recycle.Release(k.signatures)
}

func (k *workingCopy) wrote() bool { return k.dot.Time != 0 }

// admit asks package owner whether a step may run, and returns errUnprepared if a probe has to come first.
// reads says that the step is the first one that relies on the latest version of the key. Unless the
// branch probes first, the answer for a strict key depends on its record, and is final only once that is loaded.
func (k *workingCopy) admit(s *op.Step) (reads bool, err error) {
	p, b := k.p, k.p.b
	isAnyCopy := b.trust == trustAnyCopy && b.v.Local[p.partition] >= 0
	if isAnyCopy && judge.Judge(judge.BeforeLoad(b.c.node, b.v, k.key.Token), judge.SomeValue) == judge.Answers {
		return false, nil
	}
	depends := !k.read && !k.replaced && s.Op.DependsOnValue(s.Args)
	if k.loaded && !depends || k.isOfLog {
		return depends, nil
	}
	intent := p.rep.Intent(depends)
	if k.strict {
		intent = owner.Intent{Depends: depends, Strict: true, Wary: b.probesFirst()}
	}
	need, err := k.getGrant(intent)
	switch {
	case err != nil:
		return false, err
	case need == owner.Nothing, need == owner.ReadQuorum && k.strict && !b.probesFirst():
		return depends, nil
	case need == owner.ReadQuorum && k.isProbed():
		return depends || !k.strict, nil
	}
	return false, errUnprepared
}

// getGrant is owner.Table.Admit for a step. All steps of a partition have to run under one lead and one tenure.
func (k *workingCopy) getGrant(i owner.Intent) (owner.Need, error) {
	p := k.p
	was := p.to.Grant
	need := p.c.node.Owner.Admit(&p.to.Grant, p.to.Lead(), i)
	otherLead := was.IsHeld() && p.to.Grant.Lead != was.Lead
	if otherLead || p.tenure != nil && p.to.Grant.Tenure != p.tenure {
		return need, message.ErrConflict
	}
	if p.b.isLogged {
		return p.admitToLog(need, i), nil
	}
	return need, nil
}

// isProbed reports whether the key's probe has read a quorum under the present grant.
func (k *workingCopy) isProbed() bool {
	g := &k.p.to.Grant
	sameTerm := !k.strict || k.under.Tenure == g.Tenure
	return k.probed && k.under.Lead == g.Lead && sameTerm
}

// isUnconfirmed reports whether the reply may tell of a value that too few replicas hold, and that no
// effect brings there.
func (k *workingCopy) isUnconfirmed() bool {
	b := k.p.b
	// A probe has confirmed the term before the other partitions were read.
	hasOthers := b.company != alone || len(b.partitions) > 1
	needsTerm := k.strict && !b.wrote() && hasOthers
	isConfirmed := b.state >= voted || k.isAgreed() && !needsTerm
	return k.read && !k.wrote() && !isConfirmed
}

// isAgreed reports whether the key's probe has found the base at a quorum.
func (k *workingCopy) isAgreed() bool { return k.probed && k.agreed == k.base }

// load reads the stored record. Unless whole is set, it may leave the value out; see replica.Replacer.
func (k *workingCopy) load(s *replica.Scratch, whole bool) error {
	b := k.p.b
	ready, err := b.group.LoadFor(s, k.key, b.claim != nil, whole)
	if b.isLogged && ready {
		k.p.inLog.See(s.Pending())
	}
	switch k.isCold = !ready; {
	case !ready, message.IsDamage(err) && !k.probed && !k.loaded:
		return errUnprepared
	case err != nil:
		return message.StoreError(err)
	}
	if b.c.node.IgnoreForeign(b.v, k.p.partition, s) && !k.loaded {
		b.c.node.NoteLostRecord(k.key.Token)
	}
	return nil
}

// open loads the base. A step that replaces it under its lock needs no value, unless replicas have to confirm what
// it has read.
func (k *workingCopy) open(replaces bool) error {
	b := k.p.b
	k.mark = b.c.node.Options.Replica.MarkOf(k.key)
	k.horizon = b.c.node.Options.Replica.Horizon(k.key.DB)
	needsDigest := b.claim != nil || k.read && !k.p.to.IsAlone()
	if err := k.load(&k.s, needsDigest || !replaces); err != nil {
		return err
	}
	k.s.IsBrief = b.isShared
	k.loaded, b.loaded = true, b.loaded+len(k.key.Name)+len(k.s.Stored())
	if b.claim != nil {
		k.stamp, k.isDead = b.group.Stamp(&k.s, k.key), replica.Dead(&k.s.Object, hlc.FromTime(b.now))
		if err := k.checkTime(); err != nil {
			return err
		}
	}
	if k.mustCarry && k.newest != k.s.Object.NewestDot() { // earlier steps have seen another value
		return message.ErrConflict
	}
	if needsDigest {
		digest := message.RecordDigest(&k.s)
		if k.stoodAt != 0 && digest != k.base { // likewise
			return message.ErrConflict
		}
		k.base, k.newest = digest, k.s.Object.NewestDot()
	}
	return k.beginLink()
}

// ready admits a step, and loads the base for it.
func (k *workingCopy) ready(s *op.Step) error {
	b, p := k.p.b, k.p
	if k.refusesWrite(s) {
		return message.ErrStrict
	}
	reads, err := k.admit(s)
	if err != nil {
		return err
	}
	if reads {
		k.read, k.loaded, p.depends = true, k.wrote(), true
	}
	if k.loaded {
		return nil
	}
	isPending := k.isPending()
	switch err = k.open(s.Op.Write && s.Op.MayReplace(s.Args)); {
	case err != nil:
	case k.strict:
		err = k.checkStrict()
	case b.trust == trustAnyCopy:
	case b.isMixed:
		if isPending = isPending || b.c.IsInJournal(p.to.View, p.to.Partition, k.key.Token); isPending || k.s.Object.Term != 0 {
			err = k.meetLog(s, isPending)
		}
	case k.s.Object.Term != 0, b.c.IsInJournal(p.to.View, p.to.Partition, k.key.Token):
		err = k.becomeStrict(s)
	}
	return err
}

// run runs a step.
func (k *workingCopy) run(s *op.Step) error {
	b, p := k.p.b, k.p
	err := b.c.node.CheckProtocol(s.Op)
	if err == nil {
		err = k.ready(s)
	}
	if err != nil {
		return err
	}
	if b.runs == batchOfWrites && replicate.IsCostly(&k.s, s.Op, s.Args) {
		return errDetach // a single write runs on a worker
	}
	o := &k.s.Object
	p.cmd.Op, p.to.Key, p.cmd.Args, p.cmd.Proto, p.cmd.Began, p.cmd.Kept = s.Op, k.key, s.Args, s.Proto, b.now, b.claim != nil
	p.cmd.Reserve, p.cmd.Blocks = s.Reserve, b.claim != nil
	began := s.StartTiming(o, len(k.s.Stored()))
	var inherited int64
	if k.strict {
		if inherited, err = k.runStrict(); err == nil {
			err = k.checkInherited(s)
		}
	} else {
		err = p.runner.Run(&k.s, o)
	}
	if s.Found = p.call.Exists; err == nil && p.call.Does() != op.NoEffect {
		err = k.takeEffect(inherited)
	}
	if err == nil && s.Op == lineage.Sign {
		err = k.sign(s, inherited)
	}
	if s.EndTiming(began); err != nil {
		s.IsUnwanted = err == op.ErrUnwanted
		return k.failure(err)
	}
	s.Out = recycle.Append(s.Out, k.replyOf(s))
	b.replied += len(p.call.Out)
	return b.checkLimits()
}

// failure returns the error of a run in which the key could not be read or edited.
func (k *workingCopy) failure(err error) error {
	b := k.p.b
	if _, waits := err.(*replica.Wait); waits && k.s.IsBrief {
		return errLeaves
	} else if waits || err == vclock.ErrOutline {
		return errDetach
	}
	if b.claim != nil && errors.Is(err, collection.ErrPage) { // pages are read without the lock
		b.group.TryLock(k.key.Token)
		defer b.group.Unlock()
		if _, err := k.reload(); err == nil && k.changed {
			return message.ErrConflict
		}
	}
	return message.StoreError(b.group.Check(k.key, err))
}

// takeEffect adds the effect of the step that has just run.
func (k *workingCopy) takeEffect(inherited int64) (err error) {
	p := k.p
	b, c, size := k.p.b, &p.call, k.size
	switch {
	case c.Does() == op.Edits:
		edits := c.Opened().Edits()
		size = max(size+inflight.SizeOf(nil, c.Args), c.Opened().EditBytes())
		k.edits, b.edits = edits, b.edits+edits-k.edits
	case c.Does() == op.Removes: // a tombstone has no value
	case c.Does() != op.Puts:
		size = max(size, len(c.Value))
	case c.Context() != nil: // earlier values may remain
		size += len(*c.NewValue())
	default:
		size = len(*c.NewValue())
	}
	if k.values.Keep(c); k.strict {
		err = p.runner.MakeVersion(&k.s.Object, inherited)
	} else if err = p.runner.MakeEvent(&k.s.Object); err == nil && p.cmd.Op.After != nil {
		p.cmd.Op.After(&c.Call)
	}
	if err != nil {
		return err
	}
	if !c.IsImplied() {
		b.noteEvents(k, c)
	}
	if b.writingSteps++; b.claim != nil {
		b.claim.NoteEffect()
	}
	b.longestKey, b.effect = max(b.longestKey, len(k.key.Name)), max(b.effect, plainEffect)
	if k.strict {
		b.effect = strictEffect
	}
	k.dot, k.carried, k.size, b.written = p.cmd.Dot, false, size, b.written+size-k.size
	if c.Covers() {
		k.covering, k.replaced = true, k.replaced || c.Does() != op.Edits
	}
	return nil
}

// isUntouched reports whether the stored record is known to be the base.
func (k *workingCopy) isUntouched() bool {
	return k.loaded && k.p.b.v.Stores(k.p.partition) && k.p.b.group.IsUnchanged(k.key, k.mark)
}

// check sets changed, and reports whether clients would see no change.
func (k *workingCopy) check() (same bool, err error) {
	if k.isOnlyPreviewed() {
		return true, k.checkPreviewed()
	}
	if k.isUntouched() {
		return true, nil
	}
	return k.reload()
}

// reload is check by the stored record.
func (k *workingCopy) reload() (same bool, err error) {
	b := k.p.b
	if err := k.load(&b.stored, true); err != nil {
		return false, err
	}
	k.changed = b.group.Stamp(&b.stored, k.key) != k.stamp
	isCollected := k.isDead && b.stored.Object.Empty()
	return !k.changed || isCollected || message.RecordDigest(&b.stored) == k.base, nil
}

// isChangedFromAfar reports whether the change that check has found is a concurrent write of another data centre.
// The writes of this one have waited for the claim, or for the lead.
func (k *workingCopy) isChangedFromAfar() bool {
	b, stored := k.p.b, &k.p.b.stored.Object
	isPlain := stored.Term == 0 && !stored.Empty() && k.horizon == b.c.node.Options.Replica.Horizon(k.key.DB)
	return k.p.to.IsApart() && !b.reclaimed && isPlain
}

// encode sets effect, and returns the record that replaces the base.
func (k *workingCopy) encode() (write []byte, err error) {
	if k.endLink(); !k.s.Object.Collection.Used {
		k.effect = k.s.Object.Append(recycle.Grow(k.effect, k.size+usualOverhead))
		return k.effect, nil
	}
	needsEffect := k.changed || k.p.sendsEffects() || k.p.journal != nil
	local, isLogged := k.p.c.node.Options.Replica, k.p.b.isLogged
	encode := local.Encode
	if isLogged {
		encode = local.EncodeLogged
	}
	switch write, err = encode(&k.s, k.key, &k.s.Object); {
	case err != nil, !needsEffect:
	case isLogged && k.s.Object.Paged():
		var part []byte
		part, err = k.s.LoggedPart()
		k.effect = append(k.effect, part...)
	default:
		k.effect = k.s.Opened().AppendPart(k.effect)
	}
	return write, err
}

// stage adds the key to the branch's batch. If the base is gone, it merges the effect as replicas do.
func (k *workingCopy) stage() (err error) {
	b, p, write := k.p.b, k.p, k.record
	if write == nil {
		write, err = k.encode()
	}
	if err == nil && k.changed {
		if err = k.load(&k.s, true); err == nil {
			k.s.Merging = new(replica.Merging)
			write, err = b.c.reads.MergeLoaded(&k.s, k.key, k.effect)
		}
	}
	if _, waits := err.(*replica.Wait); waits {
		return errDetach
	} else if err != nil {
		return b.group.Check(k.key, err)
	}
	if b.written += len(k.key.Name) + len(k.effect) + message.EntryOverhead - k.size; b.written > op.MaxTxnBytes {
		return op.ErrTxnTooLarge
	}
	if p.to.Key = k.key; !b.isLogged {
		err = p.rep.AddHints(&k.s, len(k.effect))
	}
	if k.s.Reported, k.s.ProofTo = true, nil; p.isProving {
		k.s.ProofTo = &p.proofs
	}
	b.group.Stage(&k.s, k.key, write)
	return err
}
