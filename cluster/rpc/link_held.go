package rpc

import (
	"slices"

	"kvstore/cluster/flush"
	"kvstore/cluster/rpc/wire"
)

// heldMessages are the messages of a link that wait for the disk; see wire.Message.Needs. They count towards the
// bounds of the link, and end with it.
type heldMessages struct {
	all   []heldMessage
	bytes []byte // their encodings
	long  int    // the bytes of those above shortMessage
}

type heldMessage struct {
	needs   flush.Position
	logFrom uint64
	size    int
}

// hold keeps a message if the disk lacks its position, and reports whether it has. A message that need not wait follows
// the held ones that no longer do. The caller holds mu.
func (l *link) hold(m *wire.Message) bool {
	if m.Needs <= flush.None && len(l.held.all) == 0 {
		return false
	}
	l.holding.Add(1) // before Passed, so that a flush which ends now looks at this link
	defer l.holding.Add(-1)
	passed := l.passed()
	if l.releaseHeld(passed); m.Needs <= passed {
		return false
	}
	h, before := &l.held, len(l.held.bytes)
	h.bytes = wire.Append(h.bytes, m)
	size := len(h.bytes) - before
	if h.all = append(h.all, heldMessage{m.Needs, m.LogFrom, size}); size > shortMessage {
		h.long += size
	}
	l.holding.Add(1)
	return true
}

// releaseHeld makes the messages pending that have waited for a position up to passed. The caller holds mu.
func (l *link) releaseHeld(passed flush.Position) {
	if passed == l.released {
		return
	}
	h, count := &l.held, len(l.held.all)
	kept, rest := h.bytes[:0], h.bytes
	h.all = slices.DeleteFunc(h.all, func(m heldMessage) bool {
		encoded := rest[:m.size]
		if rest = rest[m.size:]; m.needs > passed {
			kept = append(kept, encoded...)
			return false
		}
		l.noteLogFrom(m.logFrom)
		if l.pending.AddEncoded(encoded); m.size > shortMessage {
			h.long, l.pendingLong = h.long-m.size, l.pendingLong+m.size
		}
		l.list()
		return true
	})
	if h.bytes, l.released = kept, passed; len(kept) == 0 && cap(kept) > keepBuffer {
		h.bytes = nil
	}
	l.holding.Add(int64(len(h.all) - count))
}

// dropHeld forgets the messages of a lost link. The caller holds mu.
func (l *link) dropHeld() {
	l.holding.Add(-int64(len(l.held.all)))
	l.held = heldMessages{}
}

// releaseHeld makes the held messages of all links pending, as far as the disk has their positions.
func (t *Transport) releaseHeld() {
	if t.holding.Load() == 0 {
		return
	}
	passed := t.o.Passed()
	for _, l := range *t.links.Load() {
		l.mu.Lock()
		l.releaseHeld(passed)
		l.mu.Unlock()
	}
}
