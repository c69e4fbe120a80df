package stream

import (
	"bytes"
	"slices"

	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// LeavesGap reports whether a write of another replica builds on entries that this copy lacks. Once its part is merged,
// a reader would pass them. Every replica has the events up to the horizon.
//
// A rare write is taken for one that leaves a gap, such as XSETID. That ends once this copy has the write.
func (s Stream) LeavesGap(part vclock.Elements, horizon hlc.Timestamp) bool {
	var tips []tip
	var added []Entry
	for len(part) > 0 {
		var e collection.Keyed
		var object []byte
		var lives bool
		e.Key, object, part = part.Cut()
		switch e.Dot, e.Value, lives = vclock.PeekString(object); {
		case lives && vclock.InSection(e.Key, vclock.StreamTips):
			tips = append(tips, tipOf(e))
		case lives && vclock.InSection(e.Key, vclock.StreamEntries):
			added = append(added, entryOf(e, 0))
		}
	}
	held := s.appendTips(nil)
	if len(added) > 0 && s.knows(added[len(added)-1]) {
		return false
	}
	if slices.ContainsFunc(tips, func(t tip) bool { return skips(t, held, added) }) {
		return true
	}
	return len(added) > 0 && s.isBehindTips(held, horizon)
}

// knows reports whether this copy has an entry, or has removed it.
func (s Stream) knows(e Entry) bool {
	_, lives, removed := s.find(e.writer, e.ID)
	return lives || removed || s.c.HasDropped(e.dot)
}

// skips reports whether a tip is further ahead of its writer's held tip than the added entries explain.
func skips(t tip, held []tip, added []Entry) bool {
	var last ID
	if i := slices.IndexFunc(held, func(h tip) bool { return h.writer == t.writer }); i >= 0 {
		last = held[i].Last
	}
	continues := func(e Entry) bool { return e.writer == t.writer && !last.Less(e.prev) }
	return last.Less(t.Last) && !slices.ContainsFunc(added, continues)
}

// isBehindTips reports whether the last entry of a writer is missing, and was neither deleted nor trimmed. A repair
// brings the tips first.
func (s Stream) isBehindTips(tips []tip, horizon hlc.Timestamp) bool {
	deleted := s.joinTips(tips).Deleted
	return slices.ContainsFunc(tips, func(t tip) bool {
		if t.dot.Time <= horizon || !deleted.Less(t.Last) {
			return false
		}
		_, lives, removed := s.find(t.writer, t.Last)
		return !lives && !removed && slices.ContainsFunc(s.writers(), func(w writer) bool { return w.first.Less(t.Last) })
	})
}

// manyWriters bounds the writers that isInterrupted adds, because each read looks at all of them.
const manyWriters = 32

// isInterrupted reports whether another node of this data centre has begun a writer after this one's. A repair brings
// the entries writer by writer. So this node has to begin a new one too, or its next entries would arrive first.
func (s Stream) isInterrupted(own tip, tips []tip) bool {
	isLater := func(t tip) bool {
		if bytes.Compare(t.writer[:], own.writer[:]) <= 0 {
			return false
		}
		centres := s.c.Situation().Centres
		return centres != nil && !centres.IsDistant(t.dot.Node)
	}
	return slices.ContainsFunc(tips, isLater) && len(s.writers()) < manyWriters
}
