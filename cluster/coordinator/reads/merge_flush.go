package reads

import (
	"kvstore/cluster/replica"
	"kvstore/cluster/rpc/wire"
)

// A sender can wait for this node's disk; see wire.Flush. Only the answer waits: the entries are stored, and their
// keys are free.

// awaitsDisk reports whether the sender of a stored list waits for its flush.
func (t *mergeTask) awaitsDisk() bool { return t.many && t.flags&wire.Flush != 0 && t.isCounted() }

// isCounted reports whether the sender counts this node's answer to a stored object towards its quorum.
func (t *mergeTask) isCounted() bool { return !t.stale && !t.uncounted }

// answerWithFlush is answer for a task that awaitsDisk.
func (t *mergeTask) answerWithFlush() {
	c, flusher := t.c, t.c.node.Options.Flusher
	if t.key.DB != replica.Journals {
		v, to, m := t.v, t.from, &wire.Message{Kind: wire.ReplicateAck, ID: t.id, Status: wire.Flushed}
		tell := func(err error) {
			if err == nil {
				_ = c.node.Send(to, v, m) // a lost one costs a recovery
			}
		}
		if t.answer(nil); flusher.IsNeeded() {
			flusher.Later(tell)
		} else {
			tell(nil)
		}
		return
	}
	if !flusher.IsNeeded() {
		t.answer(nil)
		return
	}
	t.object, t.links = nil, nil // a journal's own flush has no replies in its links
	t.keepMemory()
	flusher.Now(t.answer)
}
