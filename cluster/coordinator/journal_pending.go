package coordinator

import (
	"time"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/owner/journal"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// This file tells journal.Pending what the local copy stores.

// HasPendingEffect reports whether the local record of a key may lack the effect of a committed transaction.
func (n *nodeState) HasPendingEffect(t ring.Token) bool {
	return n.pendingEffects.Has(t) && n.KeepsRule(term.Pending)
}

// storedStrict is called with each strict record that the replica has stored, under the lock of its key.
func (n *nodeState) storedStrict(k replica.Key, record []byte) {
	pending := &n.pendingEffects
	if k.DB != replica.Journals {
		if pending.Has(k.Token) {
			pending.NoteRecord(k.Token, stampOf(record))
		}
		return
	}
	var o vclock.Object
	if v := n.View(); v != nil && o.Decode(record) == nil {
		entries, _ := entriesOf(&o) // no leader can take a malformed journal over, so it commits nothing
		pending.NoteJournal(v.Ring.PartitionOf(k.Token), entries, eachEffect)
	}
}

// loadPending reads the journals that an earlier process has stored. It comes before the first request.
func (n *nodeState) loadPending(v *view) {
	for p := range ring.Partition(v.Ring.Q) {
		if entries, _ := n.StoredEntries(v, p); len(entries) > 0 { // a damaged copy loses its vote
			n.pendingEffects.NoteJournal(p, entries, eachEffect)
		}
	}
}

func eachEffect(effects []byte, add func(ring.Token, journal.Stamp)) {
	for r := codec.NewReader(effects); r.More(); {
		_, key, object := readEntry(&r)
		add(key.Token, stampOf(object))
	}
}

func stampOf(record []byte) (s journal.Stamp) {
	s.Term, s.Time = vclock.PeekStrict(record)
	return s
}

// ExpirePending forgets the pending effects that no read can meet any more.
func (n *nodeState) ExpirePending(v *view, now time.Time) {
	n.pendingEffects.Expire(now, 2*time.Duration(n.readTimeout.Load()), v.Stores)
}
