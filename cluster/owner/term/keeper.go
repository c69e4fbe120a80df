package term

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/internal/work"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// Host is what a keeper needs of its node.
type Host interface {
	// Ring returns the ring that requests go by, nil while there is none.
	Ring() *ring.Ring
	// Epoch returns a number that is higher for each newer ring.
	Epoch(r *ring.Ring) ring.Epoch
	// ChangedSince reports whether a partition had another list or another move in an epoch.
	ChangedSince(p ring.Partition, epoch ring.Epoch) bool
	// NewerRing says that another node has a newer ring.
	NewerRing(id ring.NodeID, epoch ring.Epoch)
	// Ask brings a request to Keeper.Serve of another node. It fails once that node is lost.
	Ask(ctx context.Context, id ring.NodeID, body []byte) ([]byte, error)

	// Lead returns how often the node got or lost the lead of a partition, and whether it has it.
	Lead(p ring.Partition) (count uint32, held bool)
	// Complete reports whether the local copy may answer reads.
	Complete(p ring.Partition) bool
	// Compare returns nil once the local copy has all that another one had at the call.
	Compare(ctx context.Context, p ring.Partition, with ring.NodeID) error
	// Sweep is Compare for a leader. The other replica has had, and vouches for, each strict record of the local copy
	// that is older than doubtsFrom. With 0 that holds for all of them, and with AllLate for none.
	Sweep(ctx context.Context, p ring.Partition, with ring.NodeID) (doubtsFrom hlc.Timestamp, err error)
	// AwaitWrites returns when the lock of every key in some partitions has been free.
	AwaitWrites(isIn func(ring.Partition) bool)
	// Resume continues the operations that were passed to Keeper.Want.
	Resume(waiters []uint64)
	// ElectionAdvanced says that those operations have got a lead or a term. It must not block.
	ElectionAdvanced()
}

const (
	// maxElections bounds the batches of partitions that are being asked for. What is wanted meanwhile
	// goes into the next one.
	maxElections = 16
	// again is the pause after a failure. In the background it doubles up to seldom.
	again  = 10 * time.Millisecond
	seldom = time.Second
)

// Keeper gets the terms that a node's operations wait for, sweeps them, and regains lost votes.
type Keeper struct {
	self     ring.NodeID
	table    *Table
	host     Host
	clock    *hlc.Clock
	work     *work.Group
	log      zerolog.Logger
	refusals zerolog.Logger // log, for what each attempt would repeat

	mu        sync.Mutex
	waiters   map[ring.Partition][]uint64 // guarded by mu; of partitions that are wanted or being asked for
	wanted    []ring.Partition            // guarded by mu
	elections int                         // guarded by mu: goroutines
}

// NewKeeper returns a keeper whose goroutines belong to a group.
func NewKeeper(t *Table, h Host, clock *hlc.Clock, g *work.Group, log zerolog.Logger) *Keeper {
	return &Keeper{
		self: t.o.Self, table: t, host: h, clock: clock, work: g, waiters: make(map[ring.Partition][]uint64),
		log: log, refusals: log.Sample(&zerolog.BurstSampler{Burst: 1, Period: seldom}),
	}
}

// Start begins the background work. Promises have a loop of their own, because records can take long.
func (k *Keeper) Start() {
	k.work.Go(func() { k.repeat(k.table.due[0], k.recallAll) })
	k.work.Go(func() { k.repeat(k.table.due[1], k.compareAll) })
}

// Wake says that work which has failed may succeed now.
func (k *Keeper) Wake() { k.table.notify() }

// repeat runs a step whenever it is due, and until it finds nothing to do. The table follows a ring before the host
// does, so a step may not have seen all partitions.
func (k *Keeper) repeat(due <-chan struct{}, step func(*ring.Ring) (idle bool)) {
	var retry <-chan time.Time
	for pause := again; ; pause = min(2*pause, seldom) {
		select {
		case <-k.work.Done():
			return
		case <-due:
			pause = again
		case <-retry:
		}
		if r := k.host.Ring(); r == nil || !step(r) || k.table.isHalving(r) {
			retry = time.After(pause)
		}
	}
}

// Want makes one attempt to get a tenure. Host.Resume gets the waiter afterwards, whatever the outcome.
// Want does not block.
func (k *Keeper) Want(p ring.Partition, waiter uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.waiters[p] = append(k.waiters[p], waiter); len(k.waiters[p]) > 1 {
		return
	}
	if k.wanted = append(k.wanted, p); len(k.wanted) == 1 && k.elections < maxElections && k.work.TryGo(k.electWanted) {
		k.elections++
	}
}

func (k *Keeper) electWanted() {
	for ps := k.takeWanted(); len(ps) > 0; ps = k.takeWanted() {
		k.elect(k.host.Ring(), ps, nil)
		var failed []ring.Partition
		for _, p := range ps {
			if lead, _ := k.host.Lead(p); k.table.At(p).Tenure(lead) != nil {
				k.resume(p)
			} else {
				failed = append(failed, p)
			}
		}
		if len(failed) < len(ps) {
			k.host.ElectionAdvanced()
			signal(k.table.due[1])
		}
		if len(failed) > 0 {
			time.Sleep(again)
			k.resume(failed...)
		}
	}
}

// takeWanted returns the next batch. If there is none, the caller has to end.
func (k *Keeper) takeWanted() (ps []ring.Partition) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if ps, k.wanted = k.wanted, nil; len(ps) == 0 {
		k.elections--
	}
	return ps
}

func (k *Keeper) resume(ps ...ring.Partition) {
	var waiters []uint64
	k.mu.Lock()
	for _, p := range ps {
		waiters = append(waiters, k.waiters[p]...)
		delete(k.waiters, p)
	}
	k.mu.Unlock()
	k.host.Resume(waiters)
}

// Campaign makes one attempt to get tenures for a candidate of package election. known has the highest term that the
// candidate knows of each partition. If a replica has promised a higher one, this node only takes that promise.
func (k *Keeper) Campaign(known map[ring.Partition]vclock.Term) {
	k.elect(k.host.Ring(), slices.Sorted(maps.Keys(known)), known)
	signal(k.table.due[1])
}

// elect renews the tenures of partitions, or begins new ones. The survey comes first, so that a node
// without a majority deposes no leader. known is that of Campaign, or nil.
func (k *Keeper) elect(r *ring.Ring, ps []ring.Partition, known map[ring.Partition]vclock.Term) {
	leads := make(map[ring.Partition]uint32)
	for _, p := range ps {
		if int(p) >= r.Q {
			continue // the node is adopting a doubled ring
		}
		if count, held := k.host.Lead(p); held && r.Holds(p, k.self) && !k.table.At(p).yields(count) {
			if leads[p] = count; k.table.At(p).tried.Swap(count+1) != count+1 {
				k.host.ElectionAdvanced()
			}
		}
	}
	ps = slices.Sorted(maps.Keys(leads))
	k.recall(r, ps)
	var candidates []*poll
	for _, p := range k.survey(r, ps, (*poll).carried) {
		s := k.table.At(p.Partition)
		count, _ := k.host.Lead(p.Partition)
		highest := max(p.highest(), known[p.Partition])
		switch t := s.tenure.Load(); {
		case !p.carried() || count != leads[p.Partition]:
		case known != nil && highest > known[p.Partition]:
			_ = s.Raise(highest) // the next pre-vote tells it too
		case t != nil && t.Term == highest:
			s.install(t, p.own.Edition, count)
		default:
			candidates = append(candidates, newPoll(r, question{p.Partition, highest + 1, true}))
		}
	}
	now := time.Now()
	wall := k.clock.Physical(now).UnixNano()
	for _, p := range candidates {
		p.tenure = &Tenure{Term: p.Term, began: now, wall: wall}
	}
	k.ask(r, candidates, (*poll).carried)
	for _, p := range candidates {
		if p.carried() {
			k.table.o.Clocks.NoteTenure(wall, now)
			k.table.At(p.Partition).install(p.tenure, p.own.Edition, leads[p.Partition])
			k.noteBegun(p)
		}
	}
}

func (k *Keeper) noteBegun(p *poll) {
	k.log.Debug().Uint16("partition", uint16(p.Partition)).Uint32("term", uint32(p.Term)).Msg("term begins")
	if k.table.Begun.Add(1) == 1 && len(p.replicas) == 2 {
		k.log.Warn().Msg("with two replicas, strict keys are available only while both nodes are")
	}
}

// survey asks for the states of partitions.
func (k *Keeper) survey(r *ring.Ring, ps []ring.Partition, enough func(*poll) bool) (polls []*poll) {
	for _, p := range ps {
		polls = append(polls, newPoll(r, question{Partition: p}))
	}
	k.ask(r, polls, enough)
	return polls
}
