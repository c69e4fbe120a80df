package coordinator

// branchChanges is what a branch reports of its effects; see Change.
type branchChanges struct {
	writer  Writer       // of a branch whose program runs at another node
	events  []stepEvents // in the order of the steps
	changes []*Change    // of events, once they are stored
}

type stepEvents struct {
	key    *workingCopy
	events []string
}

// changeSize is what a Change counts for among the effects of a transaction, besides its key.
const changeSize = 256

// noteEvents keeps the events of a step that has had an effect.
func (b *branch) noteEvents(k *workingCopy, c *Call) {
	if events := c.allEvents(); len(events) > 0 {
		k.hasEvents, b.events = true, append(b.events, stepEvents{k, events})
		b.written += changeSize + len(k.key.Name)
	}
}

func (b *branch) writtenBy() Writer {
	if b.txn != nil {
		return b.txn.w.writer()
	}
	return b.writer
}

// beginChanges queues the events of the stored effects. The caller holds the locks of the keys.
func (b *branch) beginChanges() {
	for _, e := range b.events {
		change := b.c.beginChange(e.key.key, b.writtenBy())
		change.Events, b.changes = e.events, append(b.changes, change)
	}
}

// reports says whether the branch has something to report before its client gets the reply.
func (b *branch) reports() bool {
	return len(b.changes) > 0 || b.wrote && b.c.notifies()&EventChange != 0
}

// reportChanges reports the effects once their writes have ended.
func (b *branch) reportChanges() {
	if !b.reports() {
		return
	}
	for _, change := range b.changes {
		b.c.endChange(change, true)
	}
	for _, k := range b.keys {
		if k.wrote() && !k.hasEvents {
			b.c.o.Changed(&Change{Key: k.key, Writer: b.writtenBy()})
		}
	}
}
