package coordinator

import (
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/coordinator/hot"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/owner/journal"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// nodeState is this node as its requests see it. All methods may be called concurrently. The exported fields are
// set by New.
type nodeState struct {
	Options Options
	Owner   *owner.Table // the lead and the trust of the partitions; events with actions have to pass Step
	Timers  *timers
	Tasks   *Tasks
	created time.Time
	hot     *hot.Tracker // the keys that this node's clients request most

	view       atomic.Pointer[view]
	copyStates PerPartition[copyState]
	defaults   atomic.Pointer[op.Levels]
	prefixes   atomic.Pointer[op.Prefixes] // the strict ones; nil for none
	// readTimeout and writeTimeout apply to requests without a timeout, in nanoseconds.
	readTimeout, writeTimeout atomic.Int64

	slowDisk    atomic.Bool  // this node's disk is slow
	strained    atomic.Bool  // this node is short of processor time
	behind      atomic.Bool  // other nodes owe this one hints
	starting    atomic.Bool  // see SetStarting
	diskRefuses atomic.Bool  // the store refused the last write
	refused     atomic.Int64 // when the store last refused a write, in Unix nanoseconds
	handedOver  atomic.Int64 // the Uptime of NoteHandover
	peerPaused  atomic.Int64 // the Uptime of the last NotePeerPause
	messages    sync.Pool

	mu    sync.Mutex
	peers map[ring.NodeID]*peer // guarded by mu

	incarnations   incarnations
	reachWaiters   reachWaiters
	pendingEffects journal.Pending
	changes        changes
	bypasses       bypasses

	// Every request writes to these, so they lie apart from what it only reads.
	Waiters pending
	Metrics Metrics
}

// copyState is what a node knows of its copy of a partition, beside the lead and the trust.
type copyState struct {
	bypassedAt  uint64                 // guarded by bypasses.mu: the node's bypass count after the last one here
	stored      func()                 // see storeBypass
	retired     atomic.Bool            // this node must not write under its own incarnation; see incarnations
	collected   atomic.Uint64          // an hlc.Timestamp; see SetCollected
	journalName atomic.Pointer[[]byte] // see JournalKey
}

// newNodeState returns the state of a node without a ring. The caller closes its Timers, Waiters and Tasks.
func newNodeState(o Options) *nodeState {
	o.setDefaults()
	n := &nodeState{Options: o, created: time.Now(), peers: make(map[ring.NodeID]*peer), hot: hot.New(uint64(o.Self), o.HotReads)}
	n.Owner = owner.New(owner.Options{Self: o.Self, Leads: o.LeadsDue != nil, Terms: o.Terms})
	n.SetDefaults(o.Defaults)
	n.SetTimeouts(o.ReadTimeout, o.WriteTimeout)
	n.Timers, n.Tasks = startTimers(&n.Waiters, o.EndTurn, o.Stopped), NewTasks(o.EndTurn)
	n.messages.New = func() any { return new(wire.Message) }
	n.bypasses.count, n.bypasses.told = uint64(n.created.UnixNano()), make(map[ring.NodeID]uint64)
	if o.Replica != nil {
		o.Replica.OnBypass(n.storeBypass)
		o.Replica.OnStrict(n.storedStrict)
		o.Replica.OnLost(n.lostRecord)
	}
	return n
}

// View returns the present view, or nil before the first ring.
func (n *nodeState) View() *view { return n.view.Load() }

// Leave gives up all leads for good. The node then refuses the writes that other nodes forward.
func (n *nodeState) Leave() {
	n.mu.Lock()
	if v := n.View(); v != nil {
		n.view.Store(v.AsLeaving())
	}
	n.mu.Unlock()
	n.Step(owner.Event{Kind: owner.Stop})
}

// WriteTimeout returns the timeout of writes that set none.
func (n *nodeState) WriteTimeout() time.Duration { return time.Duration(n.writeTimeout.Load()) }
