package replica

import (
	"bytes"
	"fmt"

	"kvstore/cluster/hlc"
	"kvstore/cluster/ring"
	"kvstore/cluster/version"
	"kvstore/storage/key"
)

// Refuser is a Store that knows in advance that it refuses writes.
type Refuser interface {
	// WriteError returns why writes are refused, or with frees, why those that free space are.
	WriteError(frees bool) error
}

// WriteError returns why the store refuses a write at present, nil if it takes it. frees is called only
// if the answer depends on it; see Frees.
func (r *Replica) WriteError(frees func() bool) error {
	if s, ok := r.store.(Refuser); ok && s.WriteError(false) != nil {
		return s.WriteError(frees())
	}
	return nil
}

// Frees reports whether an object deletes its key, or elements of the record that it replaces. A full
// disk takes such objects while its reserve lasts.
func Frees(record []byte, o *version.Object) bool {
	shown, _ := o.Shown()
	if shown == version.TypeNone {
		return true
	}
	var before version.Object
	return shown.IsCollection() && before.Decode(record) == nil && o.Collection.Summary.Len() < before.Collection.Summary.Len()
}

// Expired reports whether an object holds a value, and is dead at a time.
func Expired(o *version.Object, at hlc.Timestamp) bool {
	shown, _ := o.Shown()
	return shown != version.TypeNone && Dead(o, at)
}

// worthDropping is the size from which a record is clearly larger than a tombstone.
const worthDropping = 128

// EachExpired passes fn batches of the keys of some slots that had expired at a time, and whose tombstones
// would take less space. It stops at the first error.
func (r *Replica) EachExpired(first, last ring.Slot, at hlc.Timestamp, fn func([]Key) error) error {
	var batch []Key
	var o version.Object
	for s := uint64(first); s <= uint64(last); s++ {
		if soonest := r.deaths.soonest[s].Load(); soonest == 0 || soonest > at.Millis() {
			continue
		}
		for next := key.AppendToken(nil, s<<slotShift); next != nil; {
			from := next
			next = nil
			err := r.store.Scan(from, key.AppendToken(nil, (s+1)<<slotShift), func(stored, value []byte) bool {
				if len(batch) == purgeBatch {
					next = bytes.Clone(stored)
				} else if (len(value) >= worthDropping || version.IsPaged(value)) && o.Decode(value) == nil && Expired(&o, at) {
					if k, err := KeyOf(bytes.Clone(stored)); err == nil {
						batch = append(batch, k)
					}
				}
				return next == nil
			})
			if err != nil {
				return fmt.Errorf("scan for expired records: %w", err)
			}
			if len(batch) == purgeBatch {
				if err, batch = fn(batch), nil; err != nil {
					return err
				}
			}
		}
	}
	if len(batch) == 0 {
		return nil
	}
	return fn(batch)
}
