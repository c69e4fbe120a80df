// Package expiry decides which replica reports that a key has expired, so that no report is lost when they take turns.
//
// All replicas follow the deadlines. The soft primary reports them, and then tells the others a Span of time in which it
// has left none out. A replica keeps a key that is due until one of these holds:
//
//	it is the soft primary itself              it reports the key
//	a span has the deadline                    it strikes the key off
//	a span begins later                        it reports the key: the primary has started since
//	nobody has told it anything for too long   it reports the key: nodes may disagree about the primary
//
// So a change of the primary can repeat reports, and loses none.
package expiry

import (
	"encoding/binary"
	"sync"
	"time"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/ring"
)

// overdueAfter is how long a replica waits for a primary that says nothing. It is longer than others take to replace one
// that hangs.
const overdueAfter = 5 * time.Second

// Span says that the keys of some slots with a deadline in [From, To) are reported. Times are Unix milliseconds.
type Span struct {
	First, Last ring.Slot
	From, To    int64
}

// Append appends the form in which the span travels: its fields as uvarints.
func (s Span) Append(dst []byte) []byte {
	for _, field := range [...]uint64{uint64(s.First), uint64(s.Last), uint64(s.From), uint64(s.To)} {
		dst = binary.AppendUvarint(dst, field)
	}
	return dst
}

// Duty is what a replica does with a key that is due.
type Duty uint8

const (
	Wait   Duty = iota // it keeps the key
	Strike             // another replica has reported it
	Report
)

// Book has what other replicas have told. The zero Book is empty. It is safe for concurrent use.
type Book struct {
	mu    sync.Mutex
	slots *[ring.Slots]told // guarded by mu; nil before the first span
}

// told is the last span of a slot, and when it has arrived.
type told struct{ from, to, at int64 }

// Note takes a list of spans that has arrived now. It ignores what is malformed.
func (b *Book) Note(spans []byte, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.slots == nil {
		b.slots = new([ring.Slots]told)
	}
	for r := codec.NewReader(spans); r.More(); {
		first, last, from, to := r.Uvarint(), r.Uvarint(), r.Uvarint(), r.Uvarint()
		if r.Failed() || last >= ring.Slots {
			return
		}
		for slot := first; slot <= last; slot++ {
			b.slots[slot] = told{int64(from), int64(to), now.UnixMilli()}
		}
	}
}

// Duty applies the table of the package comment to a deadline that has passed.
func (b *Book) Duty(slot ring.Slot, deadline int64, isPrimary bool, now time.Time) Duty {
	var last told
	if b.mu.Lock(); b.slots != nil {
		last = b.slots[slot]
	}
	b.mu.Unlock()
	if last.at > now.Add(time.Second).UnixMilli() { // the clock was set back, so its deadlines come again
		last = told{}
	}
	switch isOverdue := now.UnixMilli()-max(deadline, last.at) >= overdueAfter.Milliseconds(); {
	case deadline >= last.from && deadline < last.to:
		return Strike
	case isPrimary, deadline < last.from, isOverdue:
		return Report
	}
	return Wait
}
