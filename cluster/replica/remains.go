package replica

import (
	"bytes"
	"cmp"
	"fmt"
	"iter"

	"kvstore/cluster/owner/term"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// Remains describes what some records still hold, although no client can read it. No compaction removes that.
type Remains struct {
	// Expired are the keys with an expired value or field.
	Expired []Key
	// removed has the vclock.PeekRemoved of each collection whose tombstones may have the names of members or fields.
	removed []uint32
}

// IsEmpty reports whether the records hold nothing of that kind.
func (m Remains) IsEmpty() bool { return len(m.Expired)+len(m.removed) == 0 }

// NamesUpTo returns the number of collections that keep the name of an element which was removed by a time.
func (m Remains) NamesUpTo(t hlc.Timestamp) (n int) {
	for _, second := range m.removed {
		if second <= vclock.Second(t) {
			n++
		}
	}
	return n
}

// remainsBatch is the number of heads for one Remains: about a slice of package pace.
const remainsBatch = 256

// RemainsIn yields the remains of a slot, with the values that had expired at a time. Unlike EachExpired it trusts no
// agenda, and leaves out no short value. It holds no iterator while it yields.
func (r *Replica) RemainsIn(slot ring.Slot, at hlc.Timestamp) iter.Seq2[Remains, error] {
	return func(yield func(Remains, error) bool) {
		for q := scanOf(slot, 0); q.Lower != nil; {
			found, next, err := r.nextRemains(q, at)
			if err != nil {
				yield(found, fmt.Errorf("scan for expired values and removed elements: %w", err))
				return
			}
			if q.Lower = next; !yield(found, nil) {
				return
			}
		}
	}
}

// nextRemains reads one batch of a scan. next is where to continue, nil at the end.
func (r *Replica) nextRemains(q *HeadScan, at hlc.Timestamp) (found Remains, next []byte, err error) {
	var unread error
	heads := 0
	err = r.Heads(q, func(stored []byte, h *Head) bool {
		if heads++; heads > remainsBatch {
			next = bytes.Clone(stored)
			return false
		}
		if h.Newest.Time <= r.flushed.of(h.Key.DB) {
			return true // Purge removes it
		}
		hasOnlyPositions := h.Type == vclock.TypeList || h.Type == vclock.TypeStream
		if h.Removed != 0 && !hasOnlyPositions {
			found.removed = append(found.removed, h.Removed)
		}
		var isExpired bool
		if isExpired, unread = r.holdsExpired(stored, h, at); isExpired {
			found.Expired = append(found.Expired, Key{h.Key.Token, h.Key.DB, bytes.Clone(h.Key.Name)})
		}
		return unread == nil
	})
	return found, next, cmp.Or(err, unread)
}

// holdsExpired reports whether a record has a field that had expired at a time, or only such values.
func (r *Replica) holdsExpired(stored []byte, h *Head, at hlc.Timestamp) (bool, error) {
	if vclock.Expired(h.FieldEnd, at.Millis()) {
		return true, nil
	}
	if !vclock.Expired(h.Deadline, at.Millis()) {
		return false, nil
	}
	var o vclock.Object
	record, found, err := r.store.Get(nil, stored)
	if err != nil || !found {
		return false, err
	}
	if err := o.Decode(record); err != nil {
		return false, err
	}
	if o.Term != 0 { // see deadAt
		at = hlc.FromTime(at.Time().Add(2 * term.ExpiryMargin))
	}
	return Expired(&o, at), nil
}
