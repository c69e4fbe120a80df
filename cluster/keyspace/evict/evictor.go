package evict

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/internal/work"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/vclock"
)

// Comparisons is what this package needs of package merkle.
type Comparisons interface {
	OnlyAtReplicas(ctx context.Context, r *ring.Ring, p ring.Partition) bool
	Hurry(p ring.Partition)
	CollectNow(ctx context.Context)
	Shed(ctx context.Context)
}

// Options configure an Evictor. All fields but Limit and OnEvicted are required.
type Options struct {
	Self        ring.NodeID
	Limit       Limit
	Ring        func() *ring.Ring
	Now         func() time.Time // the physical clock, by which keys expire
	Replica     *replica.Replica
	Submit      func(*op.Request) // that of the coordinator
	State       *nodestate.Node
	Ops         map[string]*op.Op // has those of Ops
	EndTurn     func()
	Comparisons Comparisons
	Hints       func() (count int64)
	// Appeal is called repeatedly while shedding does not keep the backlog from growing.
	Appeal func()
	// Behind reports whether a member says that its copies are out of date.
	Behind func(ring.NodeID) bool
	// Refuses reports whether the disk refuses writes. It may still take deletes.
	Refuses func() bool
	// LowOnSpace reports whether the disk is nearly full.
	LowOnSpace func() bool
	// Reclaim makes the engine free the space of obsolete values if it holds clearly more than so many
	// bytes, and reports whether it does.
	Reclaim func(live int64) bool
	// OnEvicted is called when the eviction of a version is acknowledged.
	OnEvicted func(k replica.Key, newest vclock.Dot)
	Calls     *call.Calls
	Work      *work.Group
	Logger    zerolog.Logger
}

// fruitlessRest is the ratio of pause to work after a walk that has found no key.
const fruitlessRest = 10

// sweepEvery is the least time between two waits for expired fields. A new report comes within it.
const sweepEvery = 2 * reportEvery

// Evictor keeps the nodes whose partitions it leads within their limits, and drops expired values.
type Evictor struct {
	o        Options
	news     chan struct{}          // holds a token after a report or a new limit
	pressed  chan struct{}          // holds a token after a look at a member that is pressed
	burdened chan struct{}          // holds a token after a look at a backlog that needs shedding
	unsure   chan struct{}          // holds a token after a look that needs the expired keys counted
	uses     atomic.Pointer[uses]   // nil while no member has a limit
	rooms    atomic.Pointer[[]Room] // by partition; nil if all are Free
	evicted  atomic.Int64
	spared   atomic.Bool // the last sample has passed over a key that Limit.Strict would allow

	wantsPass, passed chan struct{} // hold a token when sweepFields asks for a pass, and after one

	mu      sync.Mutex
	limit   Limit                  // guarded by mu
	reports map[ring.NodeID]report // guarded by mu: of the members with a limit, this node included

	hand hand
}

// New returns an Evictor. It registers its handlers.
func New(o Options) *Evictor {
	if o.OnEvicted == nil {
		o.OnEvicted = func(replica.Key, vclock.Dot) {}
	}
	e := &Evictor{o: o, limit: o.Limit, news: make(chan struct{}, 1), pressed: make(chan struct{}, 1),
		burdened: make(chan struct{}, 1), wantsPass: make(chan struct{}, 1), passed: make(chan struct{}, 1),
		unsure: make(chan struct{}, 1), reports: map[ring.NodeID]report{}}
	o.Calls.Handle(call.Pressure, e.serve)
	o.Calls.Handle(call.Protected, e.serveProtected)
	return e
}

// Start starts the goroutines, which end with the node.
func (e *Evictor) Start() {
	e.o.Work.Go(e.watch)
	e.o.Work.Go(e.relieve)
	e.o.Work.Go(e.shed)
	e.o.Work.Go(e.countExpired)
	e.o.Work.Go(e.dropExpired)
}

// SetLimit changes the limit of this node.
func (e *Evictor) SetLimit(l Limit) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.limit = l
	notify(e.news)
}

// Stats describe the cache of a node.
type Stats struct {
	Limit   int64 // 0 for none
	Bytes   int64 // what counts towards it
	Backlog int64 // bytes beside them, such as tombstones, expired keys and hints
	Evicted int64 // keys that this node has evicted as their soft primary, since its start
	Full    bool  // it refuses writes that add data
	// Overflows says that shedding does not keep the backlog near the limit. Only the disk bounds it then.
	Overflows bool
}

// Stats returns the present figures.
func (e *Evictor) Stats() Stats {
	own, size := e.own(), e.size()
	return Stats{own.Bytes, size.keys, size.backlog, e.evicted.Load(), own.room == Full, size.overflow(own.Limit) >= own.spare()}
}

// own returns the last report of this node, with its present limit.
func (e *Evictor) own() report {
	e.mu.Lock()
	defer e.mu.Unlock()
	own := e.reports[e.o.Self]
	own.Limit = e.limit
	return own
}

// Policy returns the policy of this node.
func (e *Evictor) Policy() Policy { return e.own().Policy }

// SparesStrictKeys reports whether Limit.Strict would let this node evict further keys.
func (e *Evictor) SparesStrictKeys() bool {
	own := e.own()
	hasStrictKeys := e.spared.Load() || e.o.State.Defaults().Mode == op.Strict
	return hasStrictKeys && !own.Strict && own.Policy != NoEviction
}

// IsActive reports whether any member has a limit. Otherwise Touch and Admit need not be called. e may be nil.
func (e *Evictor) IsActive() bool { return e != nil && e.uses.Load() != nil }

// Touch notes that a client uses a key.
func (e *Evictor) Touch(db uint8, key []byte) {
	if u := e.uses.Load(); u != nil {
		u.note(ring.TokenOf(db, key))
	}
}

// Admit returns the state of the fullest replica of a key.
func (e *Evictor) Admit(db uint8, key []byte) Room {
	if rooms := e.rooms.Load(); rooms != nil {
		p := e.o.Ring().PartitionOf(ring.TokenOf(db, key))
		return (*rooms)[int(p)%len(*rooms)] // they may be from before a doubling
	}
	return Free
}

// publishRooms derives what Admit returns from the reports. The caller holds mu.
func (e *Evictor) publishRooms() {
	var rooms []Room
	r := e.o.Ring()
	for id, report := range e.reports {
		if report.room == Free || r == nil {
			continue
		}
		if rooms == nil {
			rooms = make([]Room, r.Q)
		}
		for p := range rooms {
			if r.Holds(ring.Partition(p), id) {
				rooms[p] = max(rooms[p], report.room)
			}
		}
	}
	if rooms == nil {
		e.rooms.Store(nil)
	} else {
		e.rooms.Store(&rooms)
	}
}

func notify(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// await returns false if the node ends first.
func (e *Evictor) await(c chan struct{}) bool {
	select {
	case <-c:
		return true
	case <-e.o.Work.Done():
		return false
	}
}

// pause returns false if the node ends first.
func (e *Evictor) pause(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-e.o.Work.Done():
		return false
	}
}

// relieve evicts for the members that are pressed. It skips reports from before its last evictions, whose
// excess is out of date.
func (e *Evictor) relieve() {
	var ended, swept time.Time
	for started := time.Now(); e.await(e.pressed); {
		r, began := e.o.Ring(), time.Now()
		policies, want := e.shares(r, ended)
		if want == 0 || e.awaitsReports(r, began.Sub(started)) {
			continue
		}
		if began.Sub(swept) >= sweepEvery && e.sweepFields() {
			ended, swept = time.Now(), time.Now()
			continue
		}
		hadRoom := e.allHaveRoom()
		found := e.evict(r, policies, want)
		if ended = time.Now(); !found {
			e.rest(min(fruitlessRest*ended.Sub(began), time.Minute), hadRoom)
		}
	}
}

// rest pauses after a walk that has found no key. It ends early when a member runs out of room, because the keys that
// have filled it may be evictable. hadRoom is allHaveRoom from before the walk.
func (e *Evictor) rest(d time.Duration, hadRoom bool) {
	for end := time.Now().Add(d); e.pause(min(lookEvery, time.Until(end))) && time.Now().Before(end); {
		hasRoom := e.allHaveRoom()
		if hadRoom && !hasRoom {
			return
		}
		hadRoom = hasRoom
	}
}

// allHaveRoom reports whether no member makes writes wait, or refuses them.
func (e *Evictor) allHaveRoom() bool { return e.rooms.Load() == nil }

// shares returns the policy of each partition in which this node has to evict, and how many bytes. The excess
// of a member is divided evenly among its partitions.
func (e *Evictor) shares(r *ring.Ring, after time.Time) (policies []Policy, want int64) {
	e.mu.Lock()
	reports := maps.Clone(e.reports)
	e.mu.Unlock()
	policies, shares := make([]Policy, r.Q), make([]int64, r.Q)
	for _, m := range r.Members {
		report := reports[m.ID]
		if report.excess <= 0 || report.Policy == NoEviction || !report.at.After(after) {
			continue
		}
		var held []ring.Partition
		for p := range ring.Partition(r.Q) {
			if r.Holds(p, m.ID) {
				held = append(held, p)
			}
		}
		for _, p := range held {
			if share := report.excess/int64(len(held)) + 1; share > shares[p] && e.chooser(r, p) == e.o.Self {
				want += share - shares[p]
				policies[p], shares[p] = report.Policy, share
			}
		}
	}
	return policies, want
}

// chooser returns the replica that chooses the keys to evict in a partition: the first one that is connected,
// or 0. One that is behind comes last, because it would choose keys that are gone.
func (e *Evictor) chooser(r *ring.Ring, p ring.Partition) (behind ring.NodeID) {
	for _, id := range r.Replicas(p) {
		switch {
		case id != e.o.Self && !e.o.Calls.Connected(id):
		case !e.o.Behind(id):
			return id
		case behind == 0:
			behind = id
		}
	}
	return behind
}

func (e *Evictor) isPrimary(r *ring.Ring, p ring.Partition) bool {
	first, _ := r.TokenRange(p)
	return e.o.State.IsFirst(first)
}
