package txn

import (
	"time"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/storage/invariant"
)

// The read of a pipeline may come with a preview. If the replica knows that the key has that version, the preview
// stands: the key is claimed and counts as read, but its record is not loaded. So the goroutine of a group loads only
// the keys that are being written. The commit asks again under the key's lock, and loads the record in any doubt.

// stands reports whether a step under a claim needs no run.
func (k *workingCopy) stands(s *op.Step, now time.Time) bool {
	p, version := k.p, s.Preview.Version
	if version == 0 || !p.isLed() || !k.mayHave(version) {
		return false
	}
	at := p.tenure.Millis(now)
	if !p.c.node.Options.Replica.HasVersion(k.key, version, p.tenure.Term, at) {
		return false
	}
	need, err := k.getGrant(owner.Intent{Depends: true, Strict: true, Record: p.tenure.Term})
	if err != nil || need != owner.Nothing || !p.c.JournalAdmits(&p.to, k.key) {
		return false
	}
	if p.c.checksPreviews() {
		k.compareReply(s)
	}
	k.read, k.base, k.stoodAt, s.Found = true, version, at, true
	return true
}

// mayHave reports whether the steps so far leave a strict key at a version, if that is the stored one.
func (k *workingCopy) mayHave(version uint64) bool {
	switch {
	case !k.strict, k.probed, k.mayWrite, k.wrote():
		return false
	case k.loaded, k.stoodAt != 0:
		return k.read && k.base == version
	}
	return true
}

// isLed reports whether an earlier step has run under a tenure, and the records of its term need no probe. A preview
// does not see the overlay of a log.
func (p *partitionWrite) isLed() bool {
	return p.tenure != nil && !p.b.probesFirst() && !p.b.isLogged
}

func (c *Coordinator) checksPreviews() bool {
	return invariant.Enabled && !c.node.Options.TrustsPreviews
}

// compareReply runs a step whose preview stands.
func (k *workingCopy) compareReply(s *op.Step) {
	r := op.Request{Op: s.Op, DB: s.DB, Proto: s.Proto, Key: s.Key, Args: s.Args, Sight: new(op.Sight)}
	if k.p.c.reads.Preview(k.p.b.v, &r); r.Sight.Version == s.Preview.Version {
		s.Preview.Check(r.Out)
	}
}

// isOnlyPreviewed reports whether the run relies on a base that it has not loaded.
func (k *workingCopy) isOnlyPreviewed() bool { return k.stoodAt != 0 && !k.loaded }

func (k *workingCopy) hasPreviewedVersion() bool {
	return k.p.c.node.Options.Replica.HasVersion(k.key, k.base, k.p.tenure.Term, k.stoodAt)
}

// checkPreviewed is check for such a key.
func (k *workingCopy) checkPreviewed() error {
	if !k.hasPreviewedVersion() {
		return k.openPreviewed()
	}
	if b, r := k.p.b, k.p.c.node.Options.Replica; k.p.c.checksPreviews() {
		mark := r.MarkOf(k.key)
		isStale := k.load(&b.stored, true) == nil && message.RecordDigest(&b.stored) != k.base
		invariant.Check(!isStale || !b.group.IsUnchanged(k.key, mark) || !k.hasPreviewedVersion(), "txn: a stale preview stands")
	}
	return nil
}

// openPreviewed loads the base of such a key after the last step.
func (k *workingCopy) openPreviewed() error {
	if err := k.open(false); err != errUnprepared {
		return err
	}
	return message.ErrConflict
}

// loadPreviewed precedes a commit without a journal, which may have to compare the events of each key.
func (b *branch) loadPreviewed() error {
	for _, k := range b.keys {
		if !k.isOnlyPreviewed() {
			continue
		}
		if err := k.openPreviewed(); err != nil {
			return err
		}
	}
	return nil
}

// replyOf returns the reply of a step that has just run, unless its client has that already.
func (k *workingCopy) replyOf(s *op.Step) []byte {
	isBase := s.Found && !k.wrote()
	if !isBase || s.Preview.Version == 0 || s.Preview.Version != k.base {
		return k.p.call.Out
	}
	s.Preview.Check(k.p.call.Out)
	return nil
}

// appendStep appends a step for another node. A guess has to be compared with the whole reply.
func (d *detached) appendStep(dst []byte, s *op.Step) []byte {
	mayBeGuessed := d.guesser != nil && !d.defers
	if s.Preview.Version == 0 || mayBeGuessed {
		return message.AppendStep(dst, s)
	}
	return message.AppendPreviewedStep(dst, s)
}

// HasGroups reports whether transactions share runs at this node.
func (c *Coordinator) HasGroups() bool { return c.groups.open.Load() > 0 }
