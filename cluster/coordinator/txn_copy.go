package coordinator

import (
	"errors"

	"kvstore/cluster/replica"
	"kvstore/cluster/version"
	"kvstore/storage/pieces"
)

// errUnprepared says that a key needs the lead, a quorum, or the repair of its record before a step
// can run; see branch.prepare.
var errUnprepared = errors.New("the key is not ready for the transaction")

// workingCopy is a key as a transaction sees it: the stored record, its base, with the effects of the
// steps so far.
type workingCopy struct {
	copyUse
	key    replica.Key
	s      replica.Scratch
	effect []byte // what replicas merge; empty if no step has had an effect
	spare  []byte // the effect before, to which s may refer
}

// copyUse is what a run has done with a key.
type copyUse struct {
	p        *partWrite
	loaded   bool
	base     uint64      // the digest of the base; 0 for none
	newest   version.Dot // of the base
	read     bool        // a step has depended on the base
	replaced bool        // a step has replaced the base
	covering bool        // see wire.Covering
	dot      version.Dot // of the last effect

	hasEvents bool // in branchChanges

	probed bool   // a quorum was asked, and held
	agreed uint64 // the record with this digest
	term   uint32 // in this term of the lead

	stale version.Object // what stale replicas hold
}

func (k *workingCopy) begin(p *partWrite, key replica.Key) {
	key.Name = append(k.key.Name[:0], key.Name...)
	k.copyUse, k.key, k.effect = copyUse{p: p}, key, k.effect[:0]
}

func (k *workingCopy) wrote() bool { return len(k.effect) > 0 }

// dependsOnBase reports whether a step is the first whose outcome depends on the stored record.
func (k *workingCopy) dependsOnBase(s *Step) bool {
	return !k.read && !k.replaced && (s.Op.Depends == nil || s.Op.Depends(s.Args))
}

// isPrepared reports whether a step may depend on the local record, by the rules of writeOp.admit.
func (k *workingCopy) isPrepared() bool {
	w := k.p.w
	w.op = opProbe
	needs := w.v.states[w.part].needs.Load()
	if !k.p.reads {
		w.term = needs &^ needsMask
	}
	return (needs&needsLead == 0 || !w.mustLead()) && (k.probed && k.term == w.term || !w.mustRead())
}

// isUnconfirmed reports whether the reply may tell of a value that too few replicas hold, and that no
// effect brings there.
func (k *workingCopy) isUnconfirmed() bool {
	return k.read && !k.wrote() && (!k.probed || k.agreed != k.base)
}

// load reads the stored record into s.
func (k *workingCopy) load() error {
	b := k.p.b
	ready, err := b.group.Load(&k.s, k.key, b.claim != nil)
	switch {
	case !ready, isDamage(err) && !k.probed && !k.loaded:
		return errUnprepared
	case err != nil:
		return storeError(err)
	}
	if b.v.ignoreForeign(k.p.part, &k.s) && !k.loaded {
		b.c.NoteLostRecords(k.p.part)
	}
	return nil
}

// open makes s the base with all effects so far.
func (k *workingCopy) open() error {
	if k.wrote() {
		return k.s.Object.Decode(k.effect) // the last value may refer to borrowed memory
	}
	if k.loaded {
		return nil
	}
	if err := k.load(); err != nil {
		return err
	}
	b := k.p.b
	k.loaded, b.loaded = true, b.loaded+len(k.key.Name)+len(k.s.Stored())
	if b.claim != nil || k.read && !k.p.w.isAlone() {
		k.base, k.newest = recordDigest(&k.s), newestDot(&k.s.Object)
	}
	return nil
}

// run runs a step.
func (k *workingCopy) run(s *Step) error {
	b, w := k.p.b, k.p.w
	if k.dependsOnBase(s) {
		if !k.isPrepared() {
			return errUnprepared
		}
		k.read, k.loaded = true, k.wrote()
		k.p.noteRead()
	}
	if err := k.open(); err != nil {
		return err
	}
	args, o := w.args, &k.s.Object
	w.op, w.key, w.args, w.proto, w.began, w.kept = s.Op, k.key, s.Args, s.Proto, b.now, b.claim != nil
	err := w.run(&k.s, o)
	if w.args, s.Found = args, w.call.Exists; err != nil {
		return storeError(err)
	}
	if o.Collection.Used {
		return errors.New("transactions do not support collections")
	}
	if w.call.effect != effectNone {
		if err := k.takeEffect(w); err != nil {
			return storeError(err)
		}
	}
	s.Out = pieces.Append(s.Out, w.call.Out)
	if b.replied += len(w.call.Out); max(b.written, b.replied) > MaxTxnBytes || b.loaded > maxTxnLoaded {
		return ErrTxnTooLarge
	}
	return nil
}

// takeEffect adds the effect of the step that w has run.
func (k *workingCopy) takeEffect(w *writeOp) error {
	b, c, o := k.p.b, &w.call, &k.s.Object
	if err := w.makeEvent(o); err != nil {
		return err
	}
	if w.op.After != nil {
		w.op.After(c)
	}
	if !k.wrote() {
		b.written += len(k.key.Name) + entryOverhead
	}
	b.noteEvents(k, c)
	k.effect, k.spare = o.Append(k.spare[:0]), k.effect
	k.dot, b.wrote, b.written = w.dot, true, b.written+len(k.effect)-len(k.spare)
	if c.context == nil && c.effect != effectAdd {
		k.covering, k.replaced = true, true
	}
	return nil
}

// reload reads the stored record again, and reports whether it is still the base. The steps are over.
func (k *workingCopy) reload() (same bool, err error) {
	if err := k.load(); err != nil {
		return false, err
	}
	return recordDigest(&k.s) == k.base, nil
}

// stage adds the effect to the branch's batch. Under a claim, s is the record as reload has found it.
func (k *workingCopy) stage() (err error) {
	b, w, write := k.p.b, k.p.w, k.effect
	if b.claim != nil {
		merge := mergeTask{c: b.c, key: k.key, object: k.effect}
		if write, err = merge.merge(&k.s); err != nil {
			return err
		}
	}
	if w.hinted != 0 {
		enc := w.enc
		w.key, w.enc = k.key, k.effect
		err = w.addHints(&k.s)
		w.enc = enc
	}
	k.s.Reported = true
	k.s.InOrder = b.c.enterGate(k.p.w.v, k.p.part, &b.pass)
	b.group.Stage(&k.s, k.key, write)
	return err
}

// recordDigest returns a hash of a loaded record that is equal on equal replicas; 0 if there is none.
func recordDigest(s *replica.Scratch) uint64 {
	if s.Object.Empty() {
		return 0
	}
	return pieces.Hash(record(s))
}

// Digest returns a hash of all versions of the key, which every write changes. It is equal on equal
// replicas, and 0 if nothing is stored. It uses Buf.
func (c *Call) Digest() uint64 {
	if c.Object.Empty() {
		return 0
	}
	c.Buf = c.Object.Append(c.Buf[:0])
	return pieces.Hash(c.Buf)
}

func newestDot(o *version.Object) version.Dot {
	if s := o.Newest(); s != nil {
		return s.Dot
	}
	return version.Dot{}
}
