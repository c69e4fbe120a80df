package vclock

import (
	"encoding/binary"

	"kvstore/cluster/vclock/hlc"
)

// Upkeep is an event that changes nothing that clients see: the tombstone of an expired value, the removal of
// expired fields, or a value that is stored again. Its Since is the time of the last event that was no upkeep.

// beforeAll is the Since of upkeep on a key that no client has written.
const beforeAll hlc.Timestamp = 1

// isUpkeep excludes the other uses of Since: by a counter, and by a string whose deadline a client has set.
func (s *Sibling) isUpkeep() bool { return s.Since != 0 && s.Kind != Counter && s.Timer != s.Dot }

// changed returns when a client made the change that the sibling stands for, or 0.
func (s *Sibling) changed() hlc.Timestamp {
	switch {
	case s.Node == Blank, s.isUpkeep() && s.Since == beforeAll:
		return 0
	case s.isUpkeep():
		return s.Since
	}
	return s.Time
}

// Changed returns when a client last changed the key, or 0 if nothing stored tells of that.
func (o *Object) Changed() (last hlc.Timestamp) {
	for i := range o.Siblings {
		last = max(last, o.Siblings[i].changed())
	}
	return last
}

// NoteUpkeep makes the event that was just added upkeep. changed is what Changed returned before it.
// An increment stays a change.
func (o *Object) NoteUpkeep(changed hlc.Timestamp) {
	if s := o.Newest(); s.Kind != Counter {
		s.Since = max(changed, beforeAll)
	}
}

// EndsWithUpkeep reports whether the newest event is upkeep.
func (o *Object) EndsWithUpkeep() bool { return len(o.Siblings) > 0 && o.Newest().isUpkeep() }

// AppendChanges appends the times of the changes that make up the value. Every write of a client alters them.
// Upkeep does not, unless it joins concurrent values. Nor does a tombstone that a repair brings or that is collected.
func (o *Object) AppendChanges(dst []byte) []byte {
	for i := range o.Siblings {
		if s := &o.Siblings[i]; s.Kind != Tombstone {
			dst = binary.BigEndian.AppendUint64(dst, uint64(s.changed()))
		}
	}
	return binary.BigEndian.AppendUint64(dst, uint64(o.Changed()))
}

// lastOfClients is Newest, except that a tombstone of upkeep yields to a later change which it has not seen.
func (o *Object) lastOfClients() *Sibling {
	last := o.Newest()
	for i := len(o.Siblings) - 2; i >= 0 && last.Kind == Tombstone && last.isUpkeep(); i-- {
		if s := &o.Siblings[i]; s.changed() > last.Since {
			last = s
		}
	}
	return last
}
