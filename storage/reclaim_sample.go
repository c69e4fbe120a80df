package storage

import (
	"slices"
	"time"

	"kvstore/storage/sstable"
)

// Samples cost reads and memory. These rules bound both, whatever the number of tables:
//
//   - Only a table below newer data is sampled, and only a few tables in each round.
//   - Few tables keep their samples. The others are sampled again after many writes, or a long time.
//   - A table from before the start gets a glance first, so that a start reads hardly anything.
const (
	// sampleSize is the number of sampled records per table.
	sampleSize = 64
	// glanceBytes is the part of a table for which a glance reads one record.
	glanceBytes = 8 << 20
	// samplesPerRound bounds the blocks that an estimate reads. An urgent one reads urgentFactor times more.
	samplesPerRound, urgentFactor = 8 * sampleSize, 8
	// maxKeptSamples is the number of tables that keep their samples, of some 4 KB each.
	maxKeptSamples = 256
	// A table is sampled again after one write for each resampleShare records of the tree. After fewer
	// writes it is sampled again when its turn comes, which is one table for each resampleEvery.
	resampleShare, resampleEvery = 32, 5 * time.Second
)

// sampling is what the reclaimer knows of a table.
type sampling struct {
	kept []sstable.Sampled
	// first is when the reclaimer first saw the table, and last when it last read samples.
	first, last time.Time
	// durable and urgency are those of the round that did.
	durable uint64
	urgency urgency
	// isSuspect says that the table waits for a full sample, or for its rewrite.
	isSuspect bool
}

// sampler reads the samples of one round of estimates.
type sampler struct {
	state   *readState
	urgency urgency
	durable uint64
	// tables counts all tables, and keeping those that have samples.
	tables, keeping int
	// credit is the number of blocks that may still be read.
	credit int
	// deferred says that a table has to be sampled in a later round.
	deferred bool
}

func newSampler(s *readState, u urgency, durable uint64) *sampler {
	p := &sampler{state: s, urgency: u, durable: durable, credit: samplesPerRound}
	if u >= urgencyHigh {
		p.credit *= urgentFactor
	}
	for _, t := range slices.Concat(s.version.levels[:]...) {
		if p.tables++; t.sampling.kept != nil {
			p.keeping++
		}
	}
	return p
}

// placedTable is a table with its present level.
type placedTable struct {
	*table
	level int
}

// inTurn returns the tables, beginning with those that were sampled longest ago.
func (p *sampler) inTurn() []placedTable {
	all := make([]placedTable, 0, p.tables)
	for level, tables := range p.state.version.levels {
		for _, t := range tables {
			all = append(all, placedTable{t, level})
		}
	}
	slices.SortStableFunc(all, func(a, b placedTable) int { return a.sampling.last.Compare(b.sampling.last) })
	return all
}

// samples returns records of a table, or none if it is not its turn. A glance is too small for an estimate.
func (p *sampler) samples(t placedTable) (samples []sstable.Sampled, isGlance bool, err error) {
	m := &t.sampling
	if m.kept != nil || !p.liesBelowData(t) {
		return m.kept, false, nil
	}
	if isDue := p.isDue(m); !isDue || p.credit <= 0 {
		p.deferred = p.deferred || isDue || m.durable != p.durable
		return nil, false, nil
	}
	n, r := sampleSize, &p.state.db.reclaimer
	isGlance = m.last.IsZero() && t.Number < r.firstTable && p.urgency < urgencyHigh
	m.last, m.durable, m.urgency, m.isSuspect = time.Now(), p.durable, p.urgency, false
	sample := t.reader.SampleWithValues
	if isGlance {
		n, m.durable, p.deferred = int(min(t.weight()/glanceBytes+1, sampleSize)), r.firstSeq, true
		sample = t.reader.Sample
	}
	p.credit -= min(n, int(t.Size/sstable.DefaultBlockSize)+1)
	if samples, err = sample(n); !isGlance && p.keeping < maxKeptSamples {
		m.kept, p.keeping = samples, p.keeping+1
	}
	return samples, isGlance, err
}

// isDue reports whether a table without samples is worth new ones.
func (p *sampler) isDue(m *sampling) bool {
	switch writes := p.durable - m.durable; {
	case m.last.IsZero(), m.isSuspect:
		return true
	case p.urgency >= urgencyHigh:
		return writes > 0 || p.urgency > m.urgency
	case writes > p.state.version.entries/resampleShare+sampleSize*sampleSize:
		return true
	default:
		return writes > 0 && time.Since(m.last) >= max(time.Minute, time.Duration(p.tables)*resampleEvery)
	}
}

// liesBelowData reports whether a newer record may hide one of a table.
func (p *sampler) liesBelowData(t placedTable) bool {
	s := p.state
	if s.active.table.Len() > 0 || len(s.immutable) > 0 {
		return true
	}
	end := append(slices.Clip(t.Largest), 0)
	for level := 1; level < t.level; level++ {
		if len(within(s.version.levels[level], t.Smallest, end)) > 0 {
			return true
		}
	}
	return slices.ContainsFunc(s.version.levels[0], func(o *table) bool { return o != t.table && o.overlapsRange(t.Smallest, end) })
}
