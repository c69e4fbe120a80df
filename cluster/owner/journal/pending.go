package journal

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// Pending knows the keys of a replica whose records lack an effect that its journals have. A linearizable read
// must not answer with such a record, because a client may have seen other effects of that run.
//
// The zero Pending is empty. Its methods may be called concurrently.
type Pending struct {
	keys   atomic.Int32 // of all shards, so that most nodes never look at one
	shards [64]pendingShard
	noted  atomic.Uint64 // entries with effects

	mu   sync.Mutex          // comes before that of a shard
	runs map[ring.Token][]ID // guarded by mu: those with effects in each stored journal, by its token
}

type pendingShard struct {
	keys    atomic.Int32
	mu      sync.Mutex
	effects map[ring.Token]pendingEffect // guarded by mu
}

type pendingEffect struct {
	Stamp
	run      ID
	journal  ring.Token
	noted    time.Time
	orphaned time.Time // when Expire first missed its entry
}

// Stamp is the place of a strict record in the order of its key's records.
type Stamp struct {
	Term vclock.Term
	Time hlc.Timestamp
}

func (s Stamp) isBefore(t Stamp) bool {
	return cmp.Or(cmp.Compare(s.Term, t.Term), cmp.Compare(s.Time, t.Time)) < 0
}

func (p *Pending) shardOf(t ring.Token) *pendingShard { return &p.shards[int(t.Slot())%len(p.shards)] }

// unlock publishes the number of keys of a shard, and unlocks it.
func (p *Pending) unlock(s *pendingShard) {
	n := int32(len(s.effects))
	p.keys.Add(n - s.keys.Swap(n))
	s.mu.Unlock()
}

// Has reports whether the record of a key may lack an effect. A read asks before it loads the record.
func (p *Pending) Has(t ring.Token) bool { return p.keys.Load() != 0 && p.shardOf(t).has(t) }

func (s *pendingShard) has(t ring.Token) bool {
	if s.keys.Load() == 0 {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	_, found := s.effects[t]
	return found
}

// NoteJournal takes the entries of a journal that the replica has stored, and not acknowledged yet. each calls
// its second argument for the effects of an entry.
func (p *Pending) NoteJournal(journal ring.Token, entries []Entry, each func(effects []byte, add func(ring.Token, Stamp))) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.runs == nil {
		p.runs = make(map[ring.Token][]ID)
	}
	var runs []ID
	for _, e := range entries {
		if len(e.Effects) == 0 {
			continue
		}
		if runs = append(runs, e.ID); !slices.Contains(p.runs[journal], e.ID) {
			now := time.Now()
			p.noted.Add(1)
			each(e.Effects, func(t ring.Token, at Stamp) {
				p.add(t, pendingEffect{Stamp: at, run: e.ID, journal: journal, noted: now})
			})
		}
	}
	p.runs[journal] = runs
}

func (p *Pending) add(t ring.Token, e pendingEffect) {
	s := p.shardOf(t)
	s.mu.Lock()
	defer p.unlock(s)
	if s.effects == nil {
		s.effects = make(map[ring.Token]pendingEffect)
	}
	if before := s.effects[t].Stamp; e.isBefore(before) {
		e.Stamp = before
	}
	s.effects[t] = e
}

// NoteRecord takes a record that the replica has stored.
func (p *Pending) NoteRecord(t ring.Token, at Stamp) {
	s := p.shardOf(t)
	s.mu.Lock()
	defer p.unlock(s)
	if !at.isBefore(s.effects[t].Stamp) {
		delete(s.effects, t)
	}
}

// Watch returns a function that reports whether the replica still lacks an effect that it lacks now. An effect counts
// while the journal has it, and up to an age.
func (p *Pending) Watch(maxAge time.Duration) (lacks func() bool) {
	watched := p.youngRuns(maxAge)
	return func() bool {
		return len(watched) > 0 && slices.ContainsFunc(p.youngRuns(maxAge), func(id ID) bool { return slices.Contains(watched, id) })
	}
}

func (p *Pending) youngRuns(maxAge time.Duration) (runs []ID) {
	now := time.Now()
	p.eachLacking(func(e *pendingEffect) {
		if now.Sub(e.noted) < maxAge && !slices.Contains(runs, e.run) {
			runs = append(runs, e.run)
		}
	})
	return runs
}

// Noted counts the entries with effects that the replica has got.
func (p *Pending) Noted() uint64 { return p.noted.Load() }

// JournalsAhead returns the tokens of the journals that have an effect which the replica lacks.
func (p *Pending) JournalsAhead() (journals []ring.Token) {
	p.eachLacking(func(e *pendingEffect) {
		if !slices.Contains(journals, e.journal) {
			journals = append(journals, e.journal)
		}
	})
	return journals
}

// eachLacking calls fn for the effects that a journal still has.
func (p *Pending) eachLacking(fn func(*pendingEffect)) {
	if p.keys.Load() == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	var e pendingEffect
	for i := range p.shards {
		s := &p.shards[i]
		s.mu.Lock()
		for _, e = range s.effects {
			if slices.Contains(p.runs[e.journal], e.run) {
				fn(&e)
			}
		}
		s.mu.Unlock()
	}
}

// Expire forgets the effects whose entries have been gone for longer than a read takes. Such a run was aborted,
// or a majority has its effects. But a read may have asked the replicas of that majority before they had them.
// stores reports whether the node still has a copy of a journal.
func (p *Pending) Expire(now time.Time, longestRead time.Duration, stores func(ring.Token) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for journal := range p.runs {
		if !stores(journal) {
			delete(p.runs, journal)
		}
	}
	for i := 0; i < len(p.shards) && p.keys.Load() != 0; i++ {
		s := &p.shards[i]
		s.mu.Lock()
		for t, e := range s.effects {
			switch {
			case slices.Contains(p.runs[e.journal], e.run):
			case e.orphaned.IsZero():
				e.orphaned = now
				s.effects[t] = e
			case now.Sub(e.orphaned) > longestRead:
				delete(s.effects, t)
			}
		}
		p.unlock(s)
	}
}
