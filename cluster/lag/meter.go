package lag

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/internal/work"
	"kvstore/cluster/ring"
)

// Options configure a Meter. All fields but IsNew, Stretch and Stopped are required.
type Options struct {
	Self ring.NodeID
	// IsNew says that no earlier process had this id.
	IsNew bool
	// Ring returns nil while there is none.
	Ring func() *ring.Ring
	// Oldest returns when the oldest write on its way to a data centre was sent, or the present time.
	Oldest func(dc string) time.Time
	// Delivered returns a time such that all hints which existed then for a data centre have ended.
	Delivered func(dc string) time.Time
	// Compared returns those partitions that have had a complete comparison after their times. It requests the others.
	Compared func(ctx context.Context, r *ring.Ring, after map[ring.Partition]time.Time) []ring.Partition
	// CanAsk reports whether Ask may reach Serve of a member.
	CanAsk func(ring.NodeID) bool
	Ask    func(ctx context.Context, id ring.NodeID) ([]byte, error)
	// Stretch multiplies the time between questions, for simulations.
	Stretch int
	// Stopped reports whether a simulation has stopped the process.
	Stopped func() bool
	Work    *work.Group
}

// Lag says how far a data centre is behind.
type Lag struct {
	DC      string
	IsKnown bool
	// Age is that of the oldest write which the data centre may lack, if that is known.
	Age time.Duration
	// Member has the lowest mark, or an unknown one. It is 0 while the data centre does not hold all partitions yet.
	Member ring.NodeID
}

// Meter keeps the marks that a node knows.
type Meter struct {
	o Options

	mu      sync.Mutex
	ring    *ring.Ring                   // guarded by mu: the one that the rest goes by
	centres map[string]*centre           // guarded by mu: those with a replica of each partition
	doubts  map[ring.Partition]time.Time // guarded by mu: since when
	// departed has the members that have left. It is true once their writes are everywhere. Guarded by mu.
	departed map[ring.NodeID]bool
	// formerDC has the data centres of those that this node has seen leave. Guarded by mu.
	formerDC map[ring.NodeID]string
	asking   map[ring.NodeID]bool // guarded by mu
}

// centre is what a node knows of one data centre.
type centre struct {
	marks   marks
	next    candidates
	inDoubt bool // this node's mark waits for the end of all doubts
}

// New returns a meter that knows nothing.
func New(o Options) *Meter {
	return &Meter{
		o: o, centres: make(map[string]*centre), doubts: make(map[ring.Partition]time.Time),
		departed: make(map[ring.NodeID]bool), formerDC: make(map[ring.NodeID]string), asking: make(map[ring.NodeID]bool),
	}
}

// Lags returns the lag of each data centre that holds all partitions or is meant to, by name. It returns none for a
// cluster in one data centre.
func (m *Meter) Lags() (all []Lag) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.follow()
	if !r.SpansDCs() {
		return nil
	}
	names := slices.Collect(maps.Keys(m.centres))
	for _, asked := range r.PerDC {
		names = append(names, asked.DC)
	}
	slices.Sort(names)
	for _, dc := range slices.Compact(names) {
		all = append(all, m.lagOf(dc))
	}
	return all
}

// lagOf returns the lag of a data centre. The caller holds mu.
func (m *Meter) lagOf(dc string) Lag {
	l, c, now := Lag{DC: dc}, m.centres[dc], time.Now()
	if c == nil {
		return l
	}
	var writers []ring.NodeID
	for i := range m.ring.Members {
		if member := &m.ring.Members[i]; member.DC != dc && member.State != ring.Removed {
			writers = append(writers, member.ID)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(m.departed)) {
		if m.departed[id] {
			continue
		}
		if from, isSeen := m.formerDC[id]; from == dc || !isSeen { // it may have had the only copies there
			return Lag{DC: dc, Member: id}
		}
		writers = append(writers, id)
	}
	for _, id := range writers {
		mark, isKnown := c.marks[id]
		if !isKnown {
			return Lag{DC: dc, Member: id}
		}
		if age := now.Sub(mark); age >= l.Age {
			l.Age, l.Member = age, id
		}
	}
	l.IsKnown = true
	return l
}

// Doubt says that a data centre may lack a write of a token, although this node has no hint of it. It comes before
// the end of the hint or the shipment. An empty name stands for all data centres. It does not block.
func (m *Meter) Doubt(dc string, t ring.Token) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if r := m.follow(); r != nil {
		for name, c := range m.centres {
			if dc == "" || dc == name {
				c.inDoubt, m.doubts[r.PartitionOf(t)] = true, time.Now()
			}
		}
	}
}

// DoubtAll is Doubt for all data centres and tokens.
func (m *Meter) DoubtAll() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.follow()
	for _, c := range m.centres {
		c.inDoubt = true
		m.doubtPartitions()
	}
}

// doubtPartitions asks for a comparison of all partitions. The caller holds mu.
func (m *Meter) doubtPartitions() {
	now := time.Now()
	for p := range ring.Partition(m.ring.Q) {
		m.doubts[p] = now
	}
}

// follow goes by the present ring, and returns it. The caller holds mu.
func (m *Meter) follow() *ring.Ring {
	before, r := m.ring, m.o.Ring()
	if r == before {
		return r
	}
	m.ring = r
	whole := wholeCentres(r)
	maps.DeleteFunc(m.centres, func(dc string, _ *centre) bool { return !slices.Contains(whole, dc) })
	for _, dc := range whole {
		if m.centres[dc] == nil {
			m.centres[dc] = &centre{marks: make(marks), inDoubt: before != nil || !m.o.IsNew}
			if m.centres[dc].inDoubt {
				m.doubtPartitions()
			}
		}
	}
	if len(whole) == 0 {
		clear(m.doubts)
		clear(m.departed)
		clear(m.formerDC)
		return r
	}
	for i := 0; before != nil && i < len(before.Members); i++ {
		if was := &before.Members[i]; was.State != ring.Removed && !m.isMember(was.ID) {
			m.formerDC[was.ID] = was.DC
			m.noteIfDeparted(was.ID)
		}
	}
	if before != nil && before.Q != r.Q && len(m.doubts) > 0 {
		m.doubtPartitions()
	}
	return r
}

// wholeCentres returns the data centres with a replica of each partition, if the ring has several.
func wholeCentres(r *ring.Ring) (names []string) {
	if !r.SpansDCs() {
		return nil
	}
	for _, id := range r.Replicas(0) {
		names = append(names, r.Member(id).DC)
	}
	for p := range ring.Partition(r.Q) {
		names = slices.DeleteFunc(names, func(dc string) bool {
			return !slices.ContainsFunc(r.ReplicaIndexes(p), func(i uint16) bool { return r.Members[i].DC == dc })
		})
	}
	return names
}

// isMember reports whether a node still runs writes. The caller holds mu.
func (m *Meter) isMember(id ring.NodeID) bool {
	member := m.ring.Member(id)
	return member != nil && member.State != ring.Removed
}

// noteIfDeparted has the marks of a node that is no member count until the next comparison. The caller holds mu.
func (m *Meter) noteIfDeparted(id ring.NodeID) {
	if _, isNoted := m.departed[id]; !isNoted && !m.isMember(id) {
		m.departed[id] = false
		m.doubtPartitions()
	}
}

// advance raises the marks of this node.
func (m *Meter) advance() {
	m.mu.Lock()
	m.follow()
	centres := maps.Clone(m.centres)
	m.mu.Unlock()
	for dc, c := range centres {
		next, delivered := propose(dc, m.o.Oldest, m.o.Delivered)
		m.mu.Lock()
		if c.next.add(next); !c.inDoubt {
			c.marks.raise(m.o.Self, c.next.take(delivered))
		}
		m.mu.Unlock()
	}
}

// resolve ends the doubts of the partitions that have been compared, and reports whether any are left.
func (m *Meter) resolve(ctx context.Context) (areLeft bool) {
	m.mu.Lock()
	r, doubts := m.follow(), maps.Clone(m.doubts)
	m.mu.Unlock()
	if len(doubts) == 0 {
		return false
	}
	compared := m.o.Compared(ctx, r, doubts)
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range compared {
		if m.doubts[p].Equal(doubts[p]) {
			delete(m.doubts, p)
		}
	}
	if m.follow(); len(m.doubts) > 0 {
		return true
	}
	for _, c := range m.centres {
		c.inDoubt = false
		maps.DeleteFunc(c.marks, func(id ring.NodeID, _ time.Time) bool { return !m.isMember(id) })
	}
	for id := range m.departed {
		m.departed[id] = true
	}
	return false
}
