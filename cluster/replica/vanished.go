package replica

import (
	"sync/atomic"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// vanished remembers the records that leave no tombstone: those that are flushed or collected. Without
// it, a key that was written and has vanished would look like one that never was. Keys share entries by
// their tokens.
type vanished struct {
	latest [1 << 14]atomic.Uint64 // the last change by a client among such records
	floor  atomic.Uint64          // the same for all keys
}

func (v *vanished) of(t ring.Token) *atomic.Uint64 { return &v.latest[uint64(t)%uint64(len(v.latest))] }

// note is called before a record is ignored or removed.
func (v *vanished) note(t ring.Token, o *vclock.Object) { raise(v.of(t), o.Changed()) }

// Vanished returns a time that no flushed or collected write of a key exceeds. The caller has loaded
// the key.
func (r *Replica) Vanished(t ring.Token) hlc.Timestamp {
	return hlc.Timestamp(max(r.vanished.of(t).Load(), r.vanished.floor.Load()))
}

// NoteDropped says that a transaction has written an object, and flushed it before it was stored.
func (r *Replica) NoteDropped(t ring.Token, o *vclock.Object) { r.vanished.note(t, o) }

// NoteVanished says that records of any keys, up to a time, were removed before the node started.
func (r *Replica) NoteVanished(upTo hlc.Timestamp) { raise(&r.vanished.floor, upTo) }
