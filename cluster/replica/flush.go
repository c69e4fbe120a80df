package replica

import (
	"fmt"
	"sync/atomic"
	"time"

	"kvstore/cluster/replica/hold"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/key"
)

// horizons contains the timestamp of each database's last flush.
type horizons [Databases]atomic.Uint64

// of returns the horizon that applies to the records of a database.
func (h *horizons) of(db uint8) hlc.Timestamp {
	if db == Journals {
		return 0
	}
	return h.stored(db)
}

func (h *horizons) stored(db uint8) hlc.Timestamp { return hlc.Timestamp(h[db%Databases].Load()) }

// Horizon returns the timestamp of a database's last flush, or 0 if there was none.
func (r *Replica) Horizon(db uint8) hlc.Timestamp { return r.flushed.stored(db) }

// Flush empties a database: versions at or before horizon are never returned again, even if other
// nodes still send them. It briefly holds all locks, and does not touch records; Purge removes
// those. It counts the database as empty. It reports whether the horizon was new.
func (r *Replica) Flush(db uint8, horizon hlc.Timestamp) bool { return r.FlushRange(db, db, horizon) }

// FlushRange is Flush for the databases from first to last, which is below Databases.
func (r *Replica) FlushRange(first, last uint8, horizon hlc.Timestamp) (news bool) {
	r.lockAll()
	defer r.unlockAll()
	for db := first; db <= last; db++ {
		if horizon > r.Horizon(db) {
			r.flushed[db].Store(uint64(horizon))
			r.counts.clear(db)
			r.moments.endAll()
			news = true
		}
	}
	return news
}

// Holds returns the holds of the flushes that are under way.
func (r *Replica) Holds() *hold.Set { return &r.holds }

// WaitForFlush returns nil, or a *Wait while a database is held. A write asks it after it has taken a timestamp, and
// takes another one after the wait. So the flush is later than each timestamp that is used before it is applied.
//
// Journals never wait. No flush deletes them, and it may itself wait for their recovery; see hold.Answered.
func (r *Replica) WaitForFlush(db uint8) error {
	if db == Journals {
		return nil
	}
	return r.waitFor(r.holds.Over(hold.Database(db)))
}

// WaitForPause is WaitForFlush for a hold.Pause.
func (r *Replica) WaitForPause(db uint8) error {
	if db == Journals || db == key.Sloppy {
		return nil
	}
	return r.waitFor(r.holds.Pause.Over())
}

func (r *Replica) waitFor(over <-chan struct{}) error {
	if over == nil {
		return nil
	}
	return &Wait{isLong: true, prepare: func() error {
		for began := time.Now(); ; r.noteProgress(began) {
			select {
			case <-over:
				return nil
			case <-time.After(clockPoll):
			}
		}
	}}
}

// forget drops the siblings that a flush covers.
func (r *Replica) forget(s *Scratch, t ring.Token, horizon hlc.Timestamp) {
	newest := s.Object.Newest()
	switch {
	case newest != nil && newest.Time <= horizon:
		r.vanished.note(t, &s.Object)
		s.Ignore()
	case keepAfter(&s.Object, horizon):
		s.stored = s.stored[:0]
	}
}

// Ignore makes the loaded record count as absent, for a task that knows that it is.
func (s *Scratch) Ignore() {
	s.Object.Reset()
	s.stored, s.Found = s.stored[:0], false
}

// Forget drops the flushed siblings of an object from another node. It reports whether there were
// any. A write that a flush has overtaken is never stored, so it vanishes here.
func (r *Replica) Forget(k Key, o *vclock.Object) (dropped bool) {
	if newest := o.Newest(); newest != nil && newest.Time <= r.flushed.of(k.DB) {
		r.vanished.note(k.Token, o)
	}
	return r.trim(k.DB, o)
}

// trim is Forget for an object that this replica does not take.
func (r *Replica) trim(db uint8, o *vclock.Object) (dropped bool) {
	horizon := r.flushed.of(db)
	newest := o.Newest()
	switch {
	case horizon == 0 || newest == nil:
		return false
	case newest.Time <= horizon:
		o.Reset()
		return true
	}
	return keepAfter(o, horizon)
}

// keepAfter drops the siblings at or before horizon.
func keepAfter(o *vclock.Object, horizon hlc.Timestamp) (dropped bool) {
	kept := o.Siblings[:0]
	for _, sibling := range o.Siblings {
		if sibling.Time > horizon {
			kept = append(kept, sibling)
		}
	}
	dropped = len(kept) != len(o.Siblings)
	o.Siblings = kept
	if e := &o.Collection.Expiry; e.Time != 0 && e.Time <= horizon {
		*e, dropped = vclock.Expiry{}, true
	}
	return dropped
}

// purgeBatch bounds the number of keys that Purge collects before it removes them.
const purgeBatch = 1024

// Purged returns the horizon of the last flush of a database whose records are all removed.
func (r *Replica) Purged(db uint8) hlc.Timestamp { return r.purged.stored(db) }

// SetPurged sets what Purged returns.
func (r *Replica) SetPurged(db uint8, h hlc.Timestamp) { r.purged[db%Databases].Store(uint64(h)) }

// Unpurged returns the tags of the databases that may have flushed records.
func (r *Replica) Unpurged() (tags Tags) {
	for db := range uint8(Databases) {
		if r.purged.of(db) < r.flushed.of(db) {
			tags |= TagOf(db)
		}
	}
	return tags
}

// Purge removes the flushed records of these databases. It calls stop between batches. If the overlay has flushed
// records, or effects on them, it removes the others and returns ErrPending. The caller has to repeat it then.
func (r *Replica) Purge(stop func() bool) (removed int, err error) {
	var putOff error
	if r.stripes.hasPending(func(k Key, record []byte) bool { return vclock.PeekOldest(record) <= r.flushed.of(k.DB) }) {
		putOff = ErrPending // the scan may be over before the store has that record
	}
	q := HeadScan{Lower: key.AppendToken(nil, 0), Upper: key.AppendToken(nil, uint64(ring.TokenEnd)), Tags: r.Unpurged()}
	for q.Tags != 0 && !stop() {
		var batch [][]byte
		err := r.Heads(&q, func(k []byte, h *Head) bool {
			horizon := r.flushed.of(h.Key.DB)
			if covers := h.Newest.Time <= horizon || h.Collection && h.Oldest <= horizon; covers && h.Oldest != 0 {
				batch = append(batch, append([]byte(nil), k...))
			}
			return len(batch) < purgeBatch
		})
		if err != nil {
			return removed, fmt.Errorf("scan for flushed records: %w", err)
		}
		for _, k := range batch {
			switch err := r.purge(k); err {
			case nil:
				removed++
			case ErrPending:
				putOff = err
			default:
				return removed, err
			}
		}
		if len(batch) < purgeBatch {
			return removed, putOff
		}
		q.Lower = append(batch[len(batch)-1], 0)
		r.endTurn()
	}
	return removed, nil
}

// purge removes one record if a flush still covers it, and otherwise its flushed elements.
func (r *Replica) purge(k []byte) error {
	_, db, _, err := key.ParseUser(k)
	if err != nil {
		return nil
	}
	some := false
	all, err := r.removeIf(k, false, func(o *vclock.Object) bool {
		some = o.Collection.Used
		newest := o.Newest()
		return newest != nil && newest.Time <= r.flushed.of(db)
	})
	if err != nil || all || !some {
		return err
	}
	return r.collectElements(k, func(int) bool { return false }) // any edit prunes the collection
}
