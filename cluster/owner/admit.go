package owner

import (
	"kvstore/cluster/owner/term"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/storage/invariant"
)

// Intent describes an operation that is about to run on the local copy of a key.
type Intent struct {
	// Depends says that its reply or its effect depends on the value.
	Depends bool
	// Majority says that it is written to a majority, and that no replica is in trouble. Then even a plain
	// write keeps the rules of the lead. It would not last beside an INCR at another node, whose result
	// contains the older value.
	Majority bool
	// Fallback says that this node is no replica. It has seen only what was written while the replicas were
	// down, and needs no lead because none of them can be reached. It also holds at a replica that lacks the votes for a leader.
	Fallback bool
	// Wary says that the operation does not rely on what this node knows of its copy.
	Wary bool

	// Strict says that the key is strict, or becomes so. Record and Absent describe its local record.
	Strict bool
	Absent bool
	Record vclock.Term
	// OnlyStrict says that the record is absent, and that no node writes the key in the default mode.
	OnlyStrict bool
}

// Need is what has to happen before an operation runs.
type Need uint8

// The needs, in the order in which an operation meets them.
const (
	Nothing    Need = iota
	GetLead         // see Wanted
	GetTerm         // see term.Keeper
	ReadQuorum      // unless the operation has read one since its grant got this Lead and this Tenure
)

// Grant is the right of an operation to run. The zero Grant relies on nothing.
type Grant struct {
	Tenure *term.Tenure // under which a strict operation runs
	Lead   uint32       // how often the lead had come or gone
	era    uint32
	part   ring.Partition
	size   uint16 // see partition.size
	led    bool   // the operation relies on the lead
	held   bool   // the next holder of the lead waits for Release
}

// Standing says what has become of the lead on which a grant relies.
type Standing uint8

// The standings.
const (
	Held       Standing = iota // the lead has not changed
	HandedOver                 // it has ended, but this node has not told another one yet
	Lost                       // another node may have run operations that this one has not seen
)

// Admit says what has to happen before an operation runs, and brings its grant up to date. A grant that
// needs the lead is held from then on, until Release. It stays good meanwhile, unless it is Lost.
func (t *Table) Admit(g *Grant, p ring.Partition, i Intent) Need {
	s := t.at(p)
	if invariant.Enabled && i.Strict && p != PartitionOf(p) {
		panic("a strict key uses a local lead")
	}
	if g.size != s.size || (g.part^p)&localBit != 0 {
		t.Release(g) // it is from before a doubling, or of the partition's other lead
	}
	for {
		era, word := uint32(s.holds.Load()>>32), s.word.Load() // in this order: a lead ends before its era does
		if g.held && g.era != era {
			g.held = false
		}
		if !g.held {
			g.renew(p, s.size, word/leadUnit, era, i.needsLead(word))
			if g.led && word&leads == 0 {
				return GetLead
			}
			if !t.Hold(g) {
				continue
			}
		}
		if !i.Strict {
			if word&unsettled != 0 && t.abstains(p) {
				word |= inherited
			}
			return i.need(word)
		}
		if g.Tenure = t.o.Terms.At(p).Tenure(g.Lead); g.Tenure != nil {
			if !t.o.Terms.Keeps(term.Collect) {
				i.Record = g.Tenure.Term
			}
			return i.strictNeed(word, g.Tenure.Term, g.Tenure.Swept())
		}
		if count, _ := t.leadForTerm(s); g.Lead == count {
			return GetTerm
		}
		t.Release(g) // its lead gets no term any more
	}
}

func (g *Grant) renew(p ring.Partition, size uint16, lead, era uint32, led bool) {
	if lead != g.Lead {
		g.Tenure = nil
	}
	g.part, g.size, g.Lead, g.era, g.led = p, size, lead, era, led
}

func (i Intent) needsLead(word uint32) bool {
	isOrdered := i.Depends || i.Majority || i.Strict
	return isOrdered && !i.Fallback && word&hasRivals != 0
}

// need says whether an operation on a key of the default mode may miss the latest version. A plain write
// may if another node has had the lead: increments that this copy lacks would add to the new value.
func (i Intent) need(word uint32) Need {
	var misses bool
	switch {
	case i.Fallback:
		misses = i.Depends
	case word&hasCopies == 0:
	case i.Depends:
		misses = i.Wary || word&unsettled != 0
	default:
		misses = i.Majority && word&inherited != 0
	}
	if misses {
		return ReadQuorum
	}
	return Nothing
}

// strictNeed is need for a strict key. No promise keeps other nodes from writing a key of the default mode. So a
// sweep vouches only for strict records, and for absent ones that no such write can have created.
func (i Intent) strictNeed(word uint32, present vclock.Term, swept bool) Need {
	switch {
	case swept && !i.Depends:
		return Nothing
	case i.Wary:
	case i.Record == present, word&hasRivals == 0:
		return Nothing
	case swept && i.Record != 0:
		return Nothing
	case swept && i.Absent && word&unsettled == 0:
		return Nothing
	case swept && i.OnlyStrict && word&(lacksPast|lacksLatest) == 0:
		return Nothing
	}
	return ReadQuorum
}

// Check says whether a grant still stands.
func (t *Table) Check(g *Grant) Standing {
	if !g.led {
		return Held
	}
	switch s := t.of(g); {
	case uint32(s.holds.Load()>>32) != g.era:
		return Lost
	case s.word.Load()/leadUnit != g.Lead:
		return HandedOver
	}
	return Held
}

// Hold makes the next holder of the lead wait for a grant again. It returns false if the grant is Lost.
func (t *Table) Hold(g *Grant) bool {
	if g.led && !g.held {
		g.held = t.of(g).addHolds(g.era, 1)
	}
	return g.held || !g.led
}

// Release says that the operation has ended, or that it can be found among the unfinished writes.
func (t *Table) Release(g *Grant) {
	if g.held {
		g.held = false
		t.of(g).addHolds(g.era, -1)
	}
}

// Share returns a grant for a further operation. It is held if g is, and is not Lost.
func (t *Table) Share(g *Grant) Grant {
	shared := g.Copy()
	if g.held {
		t.Hold(&shared)
	}
	return shared
}

// Copy returns the grant without its hold.
func (g Grant) Copy() Grant {
	g.held = false
	return g
}

// IsHeld reports whether the grant needs Release.
func (g *Grant) IsHeld() bool { return g.held }

// addHolds changes the number of grants that are held, unless their era is over.
func (s *partition) addHolds(era uint32, n int64) bool {
	for holds := s.holds.Load(); uint32(holds>>32) == era; holds = s.holds.Load() {
		if invariant.Enabled && n < 0 && uint32(holds) == 0 {
			panic("a grant is released twice")
		}
		if s.holds.CompareAndSwap(holds, holds+uint64(n)) {
			return true
		}
	}
	return false
}

// endEra makes all grants Lost. Without force it does so only if none is held.
func (s *partition) endEra(force bool) bool {
	if invariant.Enabled && s.has(leads) {
		panic("grants are revoked while the lead lasts")
	}
	for holds := s.holds.Load(); force || uint32(holds) == 0; holds = s.holds.Load() {
		if s.holds.CompareAndSwap(holds, (holds>>32+1)<<32) {
			return true
		}
	}
	return false
}

// HasHolds reports whether any grant is held.
func (t *Table) HasHolds() bool {
	for _, s := range t.all {
		for ; s != nil; s = s.whole {
			if uint32(s.holds.Load()) != 0 {
				return true
			}
		}
	}
	return false
}
