package coordinator

import (
	"kvstore/cluster/owner/journal"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// This file tells journal.Pending what the local copy stores.

// isPending reports whether the local record of a key may lack the effect of a committed transaction.
func (c *Coordinator) isPending(t ring.Token) bool {
	return c.journals.pending.Has(t) && c.keeps(term.Pending)
}

// storedStrict is called with each strict record that the replica has stored, under the lock of its key.
func (c *Coordinator) storedStrict(k replica.Key, record []byte) {
	pending := &c.journals.pending
	if k.DB != replica.Journals {
		if pending.Has(k.Token) {
			pending.NoteRecord(k.Token, stampOf(record))
		}
		return
	}
	var o vclock.Object
	if v := c.view.Load(); v != nil && o.Decode(record) == nil {
		entries, _ := entriesOf(&o) // no leader can take a malformed journal over, so it commits nothing
		pending.NoteJournal(v.ring.PartitionOf(k.Token), entries, eachEffect)
	}
}

// loadPending reads the journals that an earlier process has stored. It comes before the first request.
func (c *Coordinator) loadPending(v *view) {
	for p := range ring.Partition(v.ring.Q) {
		if entries, _ := c.storedEntries(v, p); len(entries) > 0 { // a damaged copy loses its vote
			c.journals.pending.NoteJournal(p, entries, eachEffect)
		}
	}
}

func eachEffect(effects []byte, add func(ring.Token, journal.Stamp)) {
	for r := (fields{rest: effects}); r.more(); {
		_, key, object := r.entry()
		add(key.Token, stampOf(object))
	}
}

func stampOf(record []byte) (s journal.Stamp) {
	s.Term, s.Time = vclock.PeekStrict(record)
	return s
}
