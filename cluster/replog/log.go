package replog

import (
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/flush"
	"kvstore/cluster/internal/work"
	"kvstore/cluster/raft"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage"
)

// Options configure a Log.
type Options struct {
	Partition ring.Partition
	Self      ring.NodeID
	// Target is that of the present ring. IsDue says that this node needs the log by that ring. IsEntrant says that it has not been
	// a replica since the partition was empty.
	Target           raft.Target
	IsDue, IsEntrant bool

	DB      *storage.DB
	Replica *replica.Replica
	// Flusher is not nil. Unless it flushes always, entries count before their flush.
	Flusher *flush.Flusher
	// Cluster changes when a whole cluster is restored from a backup, which has no entries.
	Cluster uint64
	// Incarnation changes whenever the directory may have lost writes. IsOriginal says that it has lost at most those
	// that were not flushed.
	Incarnation uint64
	IsOriginal  bool

	Transport Transport
	Stores    Stores
	Tenures   Tenures
	Clock     *hlc.Clock
	// EndTurn ends a turn of the node. It calls Log.EndTurn, sends the messages, and begins the flush.
	EndTurn func()
	// Replied takes each committed signature that has a Request of this node. It is called like Waiter.Decided.
	Replied func(Signature)

	// Limits has defaults for its zero fields.
	Limits Limits
	// Stopped is node.Testing.Stopped.
	Stopped func() bool
	Work    *work.Group
	Logger  zerolog.Logger
}

// Transport carries the messages of a Log. Those to one node keep their order, but any of them may be lost.
type Transport interface {
	// Reaches reports whether messages may go to a node, and come from it.
	Reaches(id ring.NodeID) bool
	// Distance returns the time of a quick round trip to a node.
	Distance(id ring.NodeID) time.Duration
	// DistantCentre returns the data centre of a node, or "" if it is that of this node.
	DistantCentre(id ring.NodeID) string
	// Send queues a message until the turn ends. The message leaves after the engine's log has been written.
	Send(to ring.NodeID, m *wire.Message) error
}

// Log is the replicated log of one partition, at one of its replicas.
type Log struct {
	o      Options
	set    *Set
	logger zerolog.Logger
	store  *replica.Log
	// edition names this process in messages.
	edition uint64
	// firstPartitions is how many the ring had when the log began here. Each later half of its keys is an heir; see division.go.
	firstPartitions int

	// These change under mu, and may be read without it.
	roster   atomic.Pointer[roster]
	status   atomic.Pointer[Status]
	campaign atomic.Uint32 // the term in which this replica leads or tries to, or 0
	idleIn   atomic.Uint64 // one more than the epoch for which IsIdle holds, or 0

	space         space
	refusesGrowth atomic.Bool // while this replica leads; see space.go

	mu       sync.Mutex
	node     *raft.Node    // guarded by mu, like the next group
	arena    arena         // has the entries that this replica proposes
	proposed raft.Position // the last of those
	received raft.Message  // memory for the message that is being decoded
	// ownCommit is the commit index when this replica last led. Its overlay has no replaced entry up to there.
	ownCommit raft.Index
	// foundUpTo is the end of the log that an earlier process has left.
	foundUpTo raft.Index
	// jumped is at or after each write over which this replica may have jumped.
	jumped Beginning
	// agreedApart is the latest horizon of AgreeApart.
	agreedApart hlc.Timestamp
	tailBytes   int64
	isDamaged   bool
	disk        disk
	waits       waits
	applier     applier
	driver      driver
	pace        pace
	trimmed     trimmed
	changed     chan struct{} // see await; nil unless somebody waits

	missed   missedKeys
	prepared preparedEntries

	wakeMender  chan struct{}
	isSurveyDue atomic.Bool  // see CallForLeader
	entering    atomic.Int32 // calls of Enter
}

// Status is what a replica knows of its log. It changes rarely.
type Status struct {
	// Term is the highest one that the replica has promised, and Leader the leader of that term, or 0.
	Term   vclock.Term
	Leader ring.NodeID
	// IsReplica says that the ring has this node as one. A partner is none, nor is a former replica.
	IsReplica bool
	// IsServing says that this replica leads, and that its store has all that earlier terms have committed.
	IsServing bool
	// HasHole says that the store may lack committed entries. It must answer no read of a strict key, and cannot serve.
	HasHole bool
	// HasOnlyJumped says that the hole is of skipped entries, whose keys another replica may remember.
	HasOnlyJumped bool
	// IsDamaged says that some keys cannot be read until they are repaired. A leader serves the others, and looks for a successor.
	IsDamaged bool
	// AwaitsOrigin says that the log of the partition before a doubling still has the keys.
	AwaitsOrigin bool
	// Partitions is raft.Node.Partitions.
	Partitions int
}

// ServesIn is IsServing in a term.
func (s Status) ServesIn(term vclock.Term) bool { return s.IsServing && s.Term == term }

// newLog loads the log of a partition from its stream, or begins a new one.
func (s *Set) newLog(o Options, stream storage.Stream, isHeir bool) (*Log, error) {
	o.Limits.ensureDefaults()
	l := &Log{o: o, set: s, logger: o.Logger.With().Uint16("partition", uint16(o.Partition)).Logger(), edition: max(rand.Uint64(), 1)}
	state, applied, tail, err := l.load(stream, isHeir)
	if err != nil {
		return nil, err
	}
	l.node = raft.New(raft.Config{
		Self: o.Self, Edition: l.edition, FlushesLazily: !o.Flusher.IsAlways(),
		MessageSize: messageSize, Window: o.Limits.Window,
	}, o.Target, state, applied, tail)
	l.node.SetSalvaged(state.Standing != raft.Votes) // the first tick finds out
	l.store = replica.NewLog(o.Replica, replica.LogOptions{Stream: l.stream(), Applied: uint64(applied), GrowthError: l.growthError})
	l.setRoster(o.Target)
	l.applier.wake, l.driver.wake, l.driver.handedOver = make(chan struct{}, 1), make(chan struct{}, 1), make(chan struct{}, 1)
	l.wakeMender, l.disk.state = make(chan struct{}, 1), state
	_ = o.Clock.Observe(state.Horizon) // a clock that is too far behind makes runs fail until it has passed the horizon
	l.jumped, l.foundUpTo = Beginning{o.Clock.Last(), state.Hole}, applied+raft.Index(len(stream.Entries))
	l.pace.init()
	l.status.Store(new(Status))
	l.noteChange()
	l.logger.Debug().Uint64("applied", uint64(applied)).Bool("votes", state.Standing == raft.Votes).Msg("the replicated log is open")
	return l, nil
}

func (l *Log) stream() uint16 { return uint16(l.o.Partition) }

// Partition returns that of the log.
func (l *Log) Partition() ring.Partition { return l.o.Partition }

// Store returns the overlay and the store behind it, for the reads of a leader.
func (l *Log) Store() *replica.Log { return l.store }

// Status takes no lock.
func (l *Log) Status() Status { return *l.status.Load() }

// Progress says how far a replica is, and what memory its log holds.
type Progress struct {
	Commit, Applied raft.Index
	// Hole and Reflects are those of raft.Copy.
	Hole, Reflects raft.Index
	// Losses counts how often this process has found that its store lacks records.
	Losses uint64
	// Votes says that the replica's log counts in elections.
	Votes bool
	// IsOnTarget says that the members of the log are those of the ring.
	IsOnTarget bool
	// TailBytes is the size of the retained entries after the last step of the applier.
	TailBytes, OverlayBytes int64
	// KeepsMissed says that the replica remembers keys for another one.
	KeepsMissed bool
	// Waits counts the marks that are awaited.
	Waits int
}

// Progress returns the present one.
func (l *Log) Progress() Progress {
	l.mu.Lock()
	defer l.mu.Unlock()
	own := l.node.Copy()
	return Progress{
		Commit: l.node.Commit(), Applied: own.Applied, Hole: own.Hole, Reflects: own.Reflects, Losses: own.Edition - l.edition, Votes: own.Standing == raft.Votes, IsOnTarget: l.node.IsOnTarget(),
		TailBytes: l.tailBytes, OverlayBytes: l.store.OverlayBytes(), Waits: len(l.waits.marks), KeepsMissed: l.trimmed.isKept,
	}
}

// noteChange follows each call of the node that may change its role, or decide a wait. The caller holds mu.
func (l *Log) noteChange() {
	n, was := l.node, l.Status()
	now := Status{Term: n.Term(), Leader: n.Leader(), IsServing: n.IsServing(), HasHole: n.Copy().Hole != 0, IsDamaged: l.isDamaged}
	now.IsReplica = slices.Contains(l.roster.Load().target.Replicas, l.o.Self)
	now.HasOnlyJumped, now.AwaitsOrigin, now.Partitions = n.HasOnlyJumped(), n.AwaitsOrigin(), n.Partitions()
	l.waits.hasNews = true
	l.markDue()
	l.noteIdle()
	l.endAwaits()
	if was.IsServing && (!now.IsServing || now.Term != was.Term) {
		l.applier.dropAbove(l.ownCommit)
	}
	if now.IsServing {
		l.ownCommit = n.Commit()
	}
	if now == was {
		return
	}
	l.status.Store(new(now))
	signal(l.wakeMender)
	l.waits.endsAdmissions = true
	l.applier.hurry() // a leader serves only once it has applied its first entry
}

// signal wakes the goroutine that receives from a channel of capacity 1.
func signal(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}
