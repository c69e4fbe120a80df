package owner

import (
	"time"

	"kvstore/cluster/ring"
)

// When the partitions are doubled, both halves get new states. The state of the whole remains for the grants
// that operations still hold, and the next holder of either half waits for those.

// halve returns the states of a larger ring. It ends the leads of the present ones.
func halve(now time.Time, wholes []partition, size int, a *Actions) []partition {
	parts := make([]partition, size)
	for p := range wholes {
		wholes[p].abandon(now, a)
	}
	for p := range parts {
		s := &parts[p]
		if s.size = uint16(size); len(wholes) == 0 {
			continue
		}
		w := &wholes[p%len(wholes)]
		s.whole, s.place = w, w.place
		s.lead = lead{changed: w.changed, ran: w.ran, othersRan: w.othersRan, former: append(s.former, w.former...)}
		s.word.Store(w.word.Load() + leadUnit)
		s.disturbances.Store(w.disturbances.Load())
		s.unsettle(0)
	}
	return parts
}

// of returns the state under which a grant was given.
func (t *Table) of(g *Grant) *partition {
	s := t.at(g.part)
	for s.whole != nil && s.size > g.size {
		s = s.whole
	}
	return s
}

// Predates reports whether a grant relies on a lead from before a doubling.
func (t *Table) Predates(g *Grant) bool { return g.led && t.at(g.part).size != g.size }

// HasGrantsOfWhole reports whether operations still hold grants on a partition from before a doubling.
func (t *Table) HasGrantsOfWhole(p ring.Partition) bool {
	for s := t.at(p).whole; s != nil; s = s.whole {
		if uint32(s.holds.Load()) > 0 {
			return true
		}
	}
	return false
}

// oldest returns the state that the partition had when the process began. Its parts share one count of arriving
// objects, because an object may arrive before a doubling and be stored after it.
func (s *partition) oldest() *partition {
	for s.whole != nil {
		s = s.whole
	}
	return s
}

// endEras is endEra for a partition and for all that it is a part of. It forces the end of a lead that has been
// over for the time of patience.
func (s *partition) endEras(now time.Time, patience time.Duration) bool {
	for ; s != nil; s = s.whole {
		if !s.endEra(now.Sub(s.changed) >= patience) {
			return false
		}
	}
	return true
}
