package replica

import (
	"time"

	"kvstore/cluster/ring"
)

// When the clock is set back, deadlines that had passed come again. Counts and reports must not skip them.

// recountFrom is the step back that is worth a new count. After a smaller one, counts are too low for as long.
const recountFrom = time.Minute

// Rewind comes before Expire. After a step back it reports whether the counts may lack keys that live again.
// StartCount has to follow then.
func (r *Replica) Rewind(now time.Time) (mustCount bool) {
	c, at := &r.counts, uint32(now.Unix())
	if int64(c.expired.Load()) < now.Add(recountFrom).Unix() {
		return false
	}
	c.expired.Store(at)
	for db := range c.used() {
		t := c.dbs[db].Load()
		for slot := ring.Slot(0); t != nil && slot < ring.Slots; slot++ {
			if e := t.existing(slot); e != nil && e.rewind(at) {
				mustCount = true
			}
		}
	}
	return mustCount
}

// rewind reports whether keys were removed that have not expired at a second.
func (e *expiring) rewind(now uint32) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	wasAhead := e.passed > now
	e.passed = min(e.passed, now)
	return wasAhead
}

// rewind comes before each look for expired keys. After a step back, scans find the later deadlines again.
func (d *deadlines) rewind(now expiry) {
	if int64(now) >= d.looked.Load() {
		return
	}
	d.since = min(d.since, now)
	for slot := range ring.Slot(ring.Slots) {
		d.edit(slot, func(l *dueList) {
			if l.reported.at > now {
				l.reported, l.bound = moment{at: now}, moment{at: now}
			}
		})
	}
}
