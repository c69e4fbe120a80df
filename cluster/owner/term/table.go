package term

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/skew"
	"kvstore/storage/invariant"
)

// Store keeps one record for each partition. A record is in the log before any later message leaves.
// If the log refuses it, Table.CheckStored is called before messages leave again.
type Store interface {
	// Load returns nil if there is no record. It fails for a record that the log has refused.
	Load(p ring.Partition) ([]byte, error)
	Save(p ring.Partition, record []byte) error
	// Sync makes the saved records survive a loss of power.
	Sync() error
}

// TableOptions configure a Table.
type TableOptions struct {
	Self        ring.NodeID
	Incarnation func() uint64 // does not change from the first ring on
	Store       Store
	// Synced says that this process flushes the log before each answer.
	Synced bool
	// Original says that the directory is no copy and was not emptied. It may have lost the end of its log.
	Original bool
	// Unused says that the node has never stored a strict record or lost anything, so that a partition
	// without a record has no promise.
	Unused  bool
	Without Rule
	// Clocks measures the clocks of other nodes; nil for a gauge that gets no pings.
	Clocks *skew.Gauge
}

// record is a stored State. Its fields are big endian, 30 bytes in all. The role holds for the
// incarnation that has stored it, and for later ones if nothing can have been lost. A cluster that is
// restored from backups has a new id.
type record struct {
	State       durable
	Cluster     uint64
	Incarnation uint64
	Synced      bool
}

// Table has the states of all partitions.
type Table struct {
	// Begun counts the terms that this node has begun.
	Begun atomic.Uint64

	o       TableOptions
	now     atomic.Pointer[layout]
	used    atomic.Bool
	size    atomic.Int32     // the number of partitions, from before a doubling begins; 0 until the first
	due     [2]chan struct{} // each holds a token when a loop of the keeper may have work
	cluster uint64           // set with the first ring
	opened  time.Time
	offset  time.Duration // of the node's clock; see CheckClock
}

type layout struct {
	ring   *ring.Ring
	states []*State // shared by successive layouts
}

// NewTable returns a table without partitions.
func NewTable(o TableOptions) *Table {
	if o.Clocks == nil {
		o.Clocks = skew.New(o.Self, func(ring.NodeID) {})
	}
	t := &Table{o: o, opened: time.Now(), due: [...]chan struct{}{make(chan struct{}, 1), make(chan struct{}, 1)}}
	t.now.Store(new(layout))
	return t
}

// Keeps reports whether a rule is in force. Without the build tag invariants all are, and the
// compiler removes the test. The table may be nil.
func (t *Table) Keeps(r Rule) bool { return !invariant.Enabled || t == nil || t.o.Without != r }

// Used reports whether any term was ever promised here.
func (t *Table) Used() bool { return t.used.Load() }

// At returns the state of a partition of the ring.
func (t *Table) At(p ring.Partition) *State { return t.now.Load().states[p] }

// Of returns the state of a token's partition.
func (t *Table) Of(token ring.Token) *State {
	l := t.now.Load()
	return l.states[l.ring.PartitionOf(token)]
}

func (t *Table) all(yield func(ring.Partition, *State) bool) {
	states := t.now.Load().states
	for p := range states {
		if !yield(ring.Partition(p), states[p]) {
			return
		}
	}
}

// replicated returns the partitions of r that this node replicates, and whose state matches.
func (t *Table) replicated(r *ring.Ring, matches func(*State) bool) (ps []ring.Partition) {
	for p, s := range t.all {
		if int(p) < r.Q && t.now.Load().ring.Holds(p, t.o.Self) && matches(s) {
			ps = append(ps, p)
		}
	}
	return ps
}

// Abstaining returns the partitions that this node replicates without a full vote.
func (t *Table) Abstaining() []ring.Partition {
	r := t.now.Load().ring
	if r == nil {
		return nil
	}
	return t.replicated(r, func(s *State) bool { return s.Role() != Votes })
}

func (t *Table) notify() {
	for _, c := range t.due {
		signal(c)
	}
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func (t *Table) save(p ring.Partition, d durable) error {
	if d.Promised != 0 {
		t.used.Store(true)
	}
	return t.o.Store.Save(p, encode(nil, record{d, t.cluster, t.o.Incarnation(), t.o.Synced}))
}

// encode appends a value of a fixed size.
func encode(dst []byte, value any) []byte {
	dst, err := binary.Append(dst, binary.BigEndian, value)
	if err != nil {
		panic(err)
	}
	return dst
}

// SaveAll stores all states again, because damage may have cost some records.
func (t *Table) SaveAll() (err error) {
	for p, s := range t.all {
		s.mu.Lock()
		err = errors.Join(err, t.save(p, s.load()))
		s.mu.Unlock()
	}
	return err
}

// CheckStored takes the vote from each state that the store cannot show. A restart would undo its promise.
func (t *Table) CheckStored() {
	for p, s := range t.all {
		if _, err := t.o.Store.Load(p); err != nil {
			s.Lose()
		}
	}
}

// SetRing follows a ring, before requests go by it. empty says that the node has never held data. The
// first call reads the store. Only one goroutine may call SetRing at a time.
func (t *Table) SetRing(r *ring.Ring, empty bool) {
	defer t.notify()
	before := t.now.Load()
	states := before.states
	if before.ring == nil {
		t.now.Store(&layout{r, t.open(r)})
		return
	}
	if len(states) < r.Q {
		states = t.halve(states, r.Q)
	}
	for _, s := range states {
		if !listOf(before.ring, before.ring.Enclosing(s.part)).equal(listOf(r, s.part)) {
			// After an error the node abstains, or the next start demotes it.
			_ = s.change(func(d *durable) { s.follow(d, before.ring, r, empty) })
		}
		if r.BeginsLogs(before.ring) { // a new log would also elect a leader that others have deposed
			_ = s.change(func(*durable) { s.edition++; s.tenure.Store(nil) })
		}
	}
	t.now.Store(&layout{r, states})
}

// open reads the states. A replica abstains if its record cannot be read or renewed.
func (t *Table) open(r *ring.Ring) []*State {
	t.cluster = r.ClusterID
	states, records, sync := make([]*State, r.Q), make([][]byte, r.Q), false
	for p := range ring.Partition(r.Q) {
		s := &State{table: t, part: p, edition: rand.Uint32()}
		var was record
		stored, err := t.o.Store.Load(p)
		origin, isHalf := r.Origin(p)
		inherits := isHalf && err == nil && stored == nil // the node has stopped before it stored the halves
		if inherits {
			stored = records[origin]
		}
		states[p], records[p] = s, stored
		if err == nil && stored != nil {
			_, err = binary.Decode(stored, binary.BigEndian, &was)
		}
		d := was.State
		switch whole := was.Incarnation == t.o.Incarnation() || was.Synced && t.o.Original && was.Cluster == t.cluster; {
		case err == nil && stored == nil && t.o.Unused, !whole && !t.Keeps(Rejoin):
			d.Role = Votes
		case err != nil || !whole:
			d.Role = Abstains
		}
		if !r.Holds(p, t.o.Self) {
			d.Role = outside(d.Role, listOf(r, p), t.o.Self)
		}
		isNews := inherits || was != record{d, t.cluster, t.o.Incarnation(), t.o.Synced}
		if isNews && t.save(p, d) != nil && was.Synced {
			d.Role = Abstains
		}
		if s.publish(d); d.Promised != 0 {
			t.used.Store(true)
		}
		sync = sync || was.Synced && !t.o.Synced
	}
	if sync {
		_ = t.o.Store.Sync() // an engine that fails to flush acknowledges nothing any more
	}
	return states
}

// outside returns the role of a node that is not in a list.
func outside(was Role, l list, self ring.NodeID) Role {
	if l.predecessor() == self && (was == Votes || was == Replaced) {
		return Replaced
	}
	return Abstains
}

// EndsTenure reports whether SetRing(r) would end a tenure of this node in a partition, if it had one. It
// mirrors follow.
func (t *Table) EndsTenure(r *ring.Ring, p ring.Partition) bool {
	before := t.now.Load()
	if !t.Used() || len(before.states) != r.Q {
		return false
	}
	was, is := listOf(before.ring, p), listOf(r, p)
	_, moved := before.ring.TransferOf(p)
	_, moves := r.TransferOf(p)
	return slices.Contains(was.replicas, t.o.Self) && !was.equal(is) && (!slices.Contains(is.replicas, t.o.Self) || !moved && !moves)
}

// follow applies a change of the partition's list. The caller holds mu.
func (s *State) follow(d *durable, before, r *ring.Ring, empty bool) {
	self, was, is := s.table.o.Self, listOf(before, before.Enclosing(s.part)), listOf(r, s.part)
	_, moved := before.TransferOf(before.Enclosing(s.part))
	_, moves := r.TransferOf(s.part)
	s.edition++
	switch {
	case !slices.Contains(is.replicas, self):
		s.demote(d, outside(d.Role, is, self))
	case slices.Contains(was.replicas, self):
		if t := s.tenure.Load(); t != nil && (moved || moves) {
			t.surveyed.Store(0)
		} else {
			s.tenure.Store(nil) // the new replicas have not inherited its term
		}
		if len(is.replicas) < len(was.replicas) {
			s.noteLate(d, AllLate) // a minority may have become a majority
		}
	case empty && !moved && !moves, !s.table.Keeps(Enter):
		d.Role = Votes // only a cluster without data changes lists without a transfer
	default:
		s.demote(d, Abstains)
	}
}
