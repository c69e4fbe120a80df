package journal

import (
	"testing"
	"time"

	"kvstore/cluster/ring"
)

func TestPending(t *testing.T) {
	var p Pending
	now, stores := time.Now(), true
	each := func(effects []byte, add func(ring.Token, Stamp)) {
		for _, token := range effects {
			add(ring.Token(token), Stamp{Term: 2, Time: 10})
		}
	}
	pass := func(d time.Duration) {
		for _, now = range []time.Time{now, now.Add(d)} {
			p.Expire(now, time.Second, func(ring.Token) bool { return stores })
		}
	}
	expect := func(when string, first, second bool) {
		t.Helper()
		if p.Has(1) != first || p.Has(2) != second || p.Has(3) {
			t.Fatalf("%s: %v, %v, %v", when, p.Has(1), p.Has(2), p.Has(3))
		}
	}
	entries := []Entry{{Keys: []ring.Token{1, 2, 3}, Effects: []byte{1, 2}}}
	p.NoteJournal(0, entries, each)
	pass(time.Hour)
	expect("with the entry", true, true)
	p.NoteRecord(1, Stamp{Term: 2, Time: 10})
	p.NoteRecord(2, Stamp{Term: 1, Time: 11})
	expect("after an effect, and a record of an earlier term", false, true)
	p.NoteJournal(0, entries, each)
	expect("after the same entry again", false, true)
	p.NoteJournal(0, nil, each)
	pass(time.Second)
	expect("while a read may have begun before the drop", false, true)
	pass(time.Second)
	expect("afterwards", false, false)
	p.NoteJournal(0, entries, each)
	stores = false
	pass(2 * time.Second)
	expect("without the partition", false, false)
}
