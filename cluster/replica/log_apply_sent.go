package replica

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/invariant"
	"kvstore/storage/key"
)

// The applier knows the entries of another leader only by their payloads. It stores a finished effect as it is if the
// proof holds, and merges any other effect: the later of two strict records remains.

// MissingBase stops Apply before an entry with a part of a large collection, because this copy lacks the version on
// which the part builds, or cannot read it. The part must not be skipped: this replica may be one of its two disks.
//
// The caller gets the collection from another replica with Replica.Pull, and MergeRule.Whole if it is damaged here.
// If it learns that the key is absent, it calls Log.LeaveOut.
type MissingBase struct {
	Index uint64
	Key   Key
	// Err is ErrGap, or the error of the damaged record or page.
	Err error
}

func (e *MissingBase) Error() string {
	return fmt.Sprintf("apply entry %d to key %q in database %d: %v", e.Index, e.Key.Name, e.Key.DB, e.Err)
}

func (e *MissingBase) Unwrap() error { return e.Err }

// omission is a call of LeaveOut.
type omission struct {
	key  Key
	upTo uint64
}

// LeaveOut lets Apply go on without those parts of a key, up to an index, whose base is missing. The caller knows that
// the key is absent at that index: a copy that lacks no effect has applied the index, and has no record of the key.
func (l *Log) LeaveOut(k Key, upTo uint64) {
	a := &l.applier
	a.mu.Lock()
	defer a.mu.Unlock()
	k.Name = bytes.Clone(k.Name)
	a.omissions = slices.DeleteFunc(a.omissions, func(o omission) bool { return o.upTo <= l.Applied() })
	a.omissions = append(a.omissions, omission{k, upTo})
}

func (a *applier) leavesOut(k Key, index uint64) bool {
	return slices.ContainsFunc(a.omissions, func(o omission) bool { return index <= o.upTo && o.key.equals(k) })
}

// errInBatch says that a merge has to read a key which the batch is about to store.
var errInBatch = errors.New("the batch has an earlier effect on the key")

// stageSent makes f of an effect of a payload, and adds it to the batch unless the stored record stays. earlier are the
// effects of the earlier entries in the batch.
func (a *applier) stageSent(p *plannedEntry, sent *sentEffect, f *effect, earlier []*effect, block bool) error {
	if *f = (effect{key: sent.key}); sent.isContinued {
		return nil
	}
	earlier = a.leaves.near(sent.key.Token, earlier)
	if a.holdsProof(sent, f, earlier) && (!invariant.Enabled || a.checkProof(f, earlier)) {
		f.Value, f.Delta, f.Tally = sent.record, sent.delta, sent.tally
		f.expiry, f.isProved = a.r.countedExpiry(f.key.DB, &f.before), true
	} else if indexOfLast(earlier, sent.key) >= 0 {
		return errInBatch
	} else if err := a.merge(p.Index, sent, f, block); err != nil || f.Value == nil {
		return err
	}
	if f.Reported = !p.IsInherited; &f.Value[0] == &sent.record[0] {
		f.recordAt = sent.recordAt
	}
	a.addToBatch(p, f, earlier)
	return nil
}

// holdsProof is Replica.holdsProof without a hash or a decoded object. It sets the engine key and the heads of f.
func (a *applier) holdsProof(sent *sentEffect, f *effect, earlier []*effect) bool {
	r, k := a.r, sent.key
	if sent.form != formFinished || r.leaves == nil {
		return false
	}
	leaf, exact := r.leaves.LeafSum(uint64(k.Token))
	for _, e := range earlier {
		if leafOf(e.key.Token) == leafOf(k.Token) {
			leaf ^= e.Delta
		}
	}
	seal, ok := f.readProof(sent.proof)
	sum := f.before.Sum ^ sent.delta
	if !ok || !exact || seal != leaf^sum {
		return false
	}
	start := len(a.keys)
	a.keys = key.AppendUser(a.keys, uint64(k.Token), k.DB, k.Name)
	f.Key = a.keys[start:]
	f.after.peek(f.Key, sent.record)
	f.after.Sum = sum
	written := f.after.Newest.Time // 0 if the record is unreadable
	return r.takesBase(k, &f.before) && r.takesTimes(k, written, written-hlc.Timestamp(sent.age))
}

// checkProof is Replica.checkProof for a key that the batch may have.
func (a *applier) checkProof(f *effect, earlier []*effect) bool {
	last := indexOfLast(earlier, f.key)
	if last < 0 {
		return a.r.checkProof(f.key, &f.before)
	}
	invariant.Check(earlier[last].after.Sum == f.before.Sum, "replica: a proof holds for another record")
	return true
}

// merge sets f to the merge of an effect with the stored record. It leaves f.Value nil if that record stays.
func (a *applier) merge(index uint64, sent *sentEffect, f *effect, block bool) error {
	r, k, s := a.r, sent.key, a.r.borrow()
	write, err := a.loadAndMerge(s, sent, block)
	if err != nil || write == nil {
		defer r.giveBack(s)
		return a.withoutWrite(index, sent, s, r.noteBroken(k.Token, err))
	}
	a.merges = append(a.merges, s)
	f.Change = r.changeOf(s, k, write)
	f.transition = s.transition
	return nil
}

// withoutWrite returns the error of Apply, if any, for a merge that has left the stored record.
func (a *applier) withoutWrite(index uint64, sent *sentEffect, s *Scratch, err error) error {
	isDamage := err != nil && (errors.Is(err, collection.ErrPage) || a.r.corrupt(err))
	if lacksBase := sent.isPart() && (err == ErrGap || isDamage); lacksBase && a.log.keeps(RuleBase) {
		if a.leavesOut(sent.key, index) {
			return nil
		}
		return &MissingBase{index, Key{sent.key.Token, sent.key.DB, bytes.Clone(sent.key.Name)}, err}
	} else if err != nil && !lacksBase {
		return err
	}
	if invariant.Enabled && sent.isPart() {
		invariant.Check(!a.r.takes(s, sent.key, MergeRule{}), "replica: the applier skips a part")
	}
	return nil
}

// loadAndMerge loads a key, and returns the record that stores an effect, or nil. Unless block is set, it returns a *Wait
// in place of reading the disk.
func (a *applier) loadAndMerge(s *Scratch, sent *sentEffect, block bool) (write []byte, err error) {
	r, k, encoded := a.r, sent.key, sent.record
	ready, loadErr := r.loadFor(s, k, block, vclock.HasCollection(encoded))
	if !ready {
		return nil, new(Wait)
	}
	if sent.previous == nil {
		err = sent.decode(&s.Other)
	} else {
		a.edits, err = sent.appendEdits(a.edits[:0], &s.Other)
		s.Other.Collection.Elements = a.edits
	}
	if err != nil {
		return nil, err
	}
	isFirst := sent.buildsOnNothing()
	if loadErr != nil && (sent.isPart() && !isFirst || !r.corrupt(loadErr)) {
		return nil, loadErr
	} else if loadErr != nil {
		r.loadSalvaged(s, k)
	}
	if s.MayBlock = block; r.Forget(k, &s.Other) {
		encoded = nil
	}
	if isFirst && r.takes(s, k, MergeRule{}) {
		s.Ignore()
	}
	return r.MergeStrict(s, k, MergeRule{isOfLog: true}, encoded)
}

// warm reads the records that the rest of the round has to merge, several at a time. The caller holds no key's lock.
func (a *applier) warm() {
	var wanted []Wanted
	for _, p := range a.planned {
		for i := p.from; i < p.to && p.Index > a.log.Applied(); i++ {
			if sent := &a.sent[i]; !a.holdsProof(sent, &a.made[i], nil) {
				wanted = append(wanted, Wanted{sent.key, vclock.HasCollection(sent.record)})
			}
		}
	}
	a.r.Warm(wanted)
}
