package writes

import (
	"slices"

	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/vclock"
)

// MergeAll returns the merge of encoded objects in memory of its own, or nil if it is empty.
func MergeAll(objects [][]byte) (merged *vclock.Object) {
	for _, b := range objects {
		var o vclock.Object
		if o.Decode(b) == nil && !o.Empty() {
			merged = mergedCopy(merged, &o)
		}
	}
	return merged
}

// mergedCopy returns the merge of two objects in memory of its own. a may be nil.
func mergedCopy(a, b *vclock.Object) *vclock.Object {
	if a == nil {
		return b.Clone()
	}
	var merged vclock.Object
	vclock.Merge(&merged, a, b)
	return merged.Clone()
}

// runAgain prepares a second run, on the local copy merged with what stale replicas hold.
func (w *writeOp) runAgain(unseen *vclock.Object) writeState {
	w.seen = mergedCopy(w.seen, unseen)
	if w.change != nil {
		w.change.Expired = false
	}
	w.c.node.Metrics.StaleWrites.Add(1)
	w.c.node.Note(owner.Stale, w.To.Partition)
	return writeApplying
}

// amend is the second run of a write whose first run is stored. It reports whether the reply of the
// first run stands. If not, the effect of the first run is taken out of the object, and the operation
// runs again.
func (w *writeOp) amend(o *vclock.Object) (stands bool, err error) {
	depends := w.depends
	if w.call.Does() == op.Edits || depends && o.Collection.Used { // no edit of a collection is undone: a pop could lose its item
		w.outcome = runBeaten
		return true, nil
	}
	replaced := !o.Has(w.Cmd.Dot) || depends && w.builtUpon(o) // a later write has replaced the first run's effect
	if replaced && depends {
		w.outcome = runBeaten
	}
	if replaced || !depends {
		w.cover(o, replaced)
		return true, nil
	}
	return false, w.undo(o)
}

// cover makes the object cover what stale replicas held, which this write meant to replace and had
// not seen. The write stays the same event: a client that has read it may have replaced it since, and
// a new event would bring it back. A version that is newer than this write wins; then the write was
// never in force at those replicas and cannot be acknowledged.
func (w *writeOp) cover(o *vclock.Object, replaced bool) {
	newest := w.seen.Newest()
	if newest != nil && newest.Dot.Compare(w.Cmd.Dot) > 0 && o.Has(newest.Dot) {
		w.outcome = runBeaten
	}
	if w.outcome == runBeaten || replaced {
		return
	}
	rules := w.runner.Rules()
	if rules.MustHide(w.seen) { // the first run would have hidden its successors
		w.seen.Hide(w.Cmd.Dot.Time)
		o.Hide(w.Cmd.Dot.Time)
	}
	if w.seen.Collection.Used {
		rules.Clear(o, w.Cmd.Dot, &w.seen.Context)
	}
	for i := range w.seen.Siblings {
		if s := &w.seen.Siblings[i]; rules.Sums && s.Dot != w.Cmd.Dot && o.Has(s.Dot) {
			o.Spend(w.Cmd.Dot, s)
		}
	}
	o.Siblings = slices.DeleteFunc(o.Siblings, func(s vclock.Sibling) bool {
		unseen := s.Dot != w.Cmd.Dot && w.seen.Has(s.Dot)
		if unseen && w.c.node.Options.OnCovered != nil {
			w.c.node.Options.OnCovered(w.Cmd.Dot, s.Dot)
		}
		return unseen
	})
}

// builtUpon reports whether this node has written to the key after the first run. That write may
// contain the effect of the first run, and may have to run again itself, without it. So the outcome
// of an operation that depends on the value is not known then.
func (w *writeOp) builtUpon(o *vclock.Object) bool {
	return o.Context.Covers(vclock.Dot{Node: w.Cmd.Dot.Node, Time: w.Cmd.Dot.Time + 1})
}

// undo takes the effect of the last run out of the object.
func (w *writeOp) undo(o *vclock.Object) error {
	if o.UndoRenewal(w.Cmd.Dot, w.call.Deadline) {
		return nil
	}
	o.Drop(w.Cmd.Dot)
	if len(w.before) == 0 {
		return nil
	}
	var before vclock.Object
	if err := before.Decode(w.before); err != nil {
		return err
	}
	o.Revive(before.Clone())
	return nil
}
