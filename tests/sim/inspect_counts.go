package sim

import (
	"slices"
	"time"

	"kvstore/cluster/keyspace"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/storage"
	"kvstore/storage/calendar"
)

// countedLate is how long a node may count a key after its deadline. It may drop one countedEarly before, because a
// shorter step back of its clock brings no new count.
const countedLate, countedEarly = 2 * time.Second, time.Minute

// slotKeys is what a disk holds of database 0 in one slot.
type slotKeys struct {
	lasting   int64
	deadlines []int64
	rows      []calendar.Row
	isExact   bool // the engine trusts its tallies
}

func (c *contents) addKey(slot ring.Slot, record []byte) {
	keys := c.slots[slot]
	switch _, kind, deadline, err := vclock.PeekNewest(record); {
	case err != nil, kind == vclock.Tombstone:
	case deadline == 0:
		keys.lasting++
	default:
		keys.deadlines = append(keys.deadlines, deadline)
	}
	c.slots[slot] = keys
}

func (c *contents) addCalendar(db *storage.DB) {
	dates := db.Calendar()
	for slot, keys := range c.slots {
		for _, g := range dates.Of(int(slot)) {
			if g.ID == 0 {
				keys.rows = g.Rows
			}
		}
		_, keys.isExact = db.Tally(int(slot))
		c.slots[slot] = keys
	}
}

// after counts the deadlines after a Unix millisecond.
func (s slotKeys) after(at int64) (n int64) {
	for _, deadline := range s.deadlines {
		if deadline > at {
			n++
		}
	}
	return n
}

// checkCalendar checks what a start would find after a kill at this moment. A slot's rows may be wrong only in a way
// that the start notices.
func (w *World) checkCalendar(m *machine, disk *contents) {
	for slot, keys := range disk.slots {
		total := 0
		for _, r := range keys.rows {
			total += int(r.Count)
		}
		isWrong := slices.ContainsFunc(keys.rows, func(r calendar.Row) bool {
			return keys.after(int64(r.First-1)*1000)-keys.after(int64(r.Last)*1000) != int64(r.Count)
		})
		if keys.isExact && total == len(keys.deadlines) && isWrong {
			w.fail("counted", "slot %d of %s has the deadlines %v, and the calendar %v", slot, m.name(), keys.deadlines, keys.rows)
		}
	}
}

// checkCounts compares the counts of each node with the last inspection, while no client writes.
func (w *World) checkCounts() bool {
	now := time.Now()
	for i, m := range w.machines {
		node := m.up()
		if node == nil || m.out {
			continue
		}
		for slot, keys := range w.inspected.slots[i] {
			if r := node.Ring(); !r.Holds(r.OfSlot(slot), m.nodeID) {
				continue
			}
			got := node.Keyspace.Estimate(keyspace.Query{Slots: []ring.SlotRange{{First: slot, Last: slot}}})[0]
			least, most := keys.after(now.Add(max(m.skew(), 0)+countedEarly).UnixMilli()), keys.after(now.Add(min(m.skew(), 0)-countedLate).UnixMilli())
			if got.Living-got.Expiring != keys.lasting || got.Expiring < least || got.Expiring > most {
				w.fail("counted", "%s counts %+v in slot %d, and holds %+v at %d", m.name(), got, slot, keys, now.UnixMilli())
			}
		}
	}
	return !w.failed()
}
