// Package keyspace has the operations on all keys of a database: listing, counting and deleting
// them, and drawing one at random.
//
// # How a range is read
//
// Keys are ordered by their tokens, and each partition is a range of tokens. A range is read from
// as many of its replicas as R says, and the answers are merged: so every key is seen whose write
// reached W of them. In sloppy mode a fallback is asked for each replica that is away.
//
// # Flushes
//
// A flush is a timestamp, the horizon. Each member stores it first, and then treats everything written at or before it
// as deleted. The records are removed in the background (flush.go). The cluster takes three steps (flush_steps.go):
//
//	hold    each member lets the requests on the database wait (package hold), and tells its time
//	apply   each member gets a horizon after all those times
//	unhold  the requests go on
//
// One member may be absent, if no other is connected with it. Two nodes exchange their horizons before requests use
// their connection (Meet), so that member has flushed before it counts again.
//
// # Snapshots
//
// A Snapshot has the strict databases at one moment. All members pause their strict writes, each keeps an image of its
// copies, and the writes go on (snapshot.go, snapshot_serve.go). A read merges the images of a majority
// (snapshot_read.go). A transaction that lists keys keeps the pause until it has committed.
//
// A partition with a replicated log needs neither pause nor merge: one copy answers lists, counts and snapshots (logged.go).
// A transaction lists from an image of its node's copy, and pauses only the leader if it writes (moment.go).
//
// All methods may be called concurrently. LoadHorizons and StartCount come first.
//
// # Scans and counts
//
//   - SCAN (scan.go) walks the tokens. A cursor is a place in their order (cursor.go). Each range is read
//     from R replicas and merged, so SCAN finds every key whose write reached W of them. The replicas apply the
//     pattern, and skip slots without living keys (scan_list.go). They list dead keys only where they disagree (scan_merge.go).
//   - DBSIZE (count.go). Replicas count their living keys by slot (replica/count.go, replica/expiring.go).
//     For each partition the median applies, so a replica that lags changes nothing (count_tally.go). In a strict
//     database, a majority level needs the counts of a majority.
package keyspace

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/internal/work"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/replica/hold"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/budget"
)

// Options configure a Keyspace. All fields are required.
type Options struct {
	Self         ring.NodeID
	Ring         func() *ring.Ring
	Store        engine.Store
	Replica      *replica.Replica
	Requests     *nodestate.Node
	Transactions Transactions
	Clock        *hlc.Clock
	// Now is the physical clock, by which keys expire.
	Now func() time.Time
	// Commit brings the log where acknowledgements may leave.
	Commit func() error
	// AwaitRing waits until this node goes by a ring of an epoch (see quorum.EpochOf) that
	// another node has.
	AwaitRing func(ctx context.Context, from ring.NodeID, epoch ring.Epoch) (*ring.Ring, error)
	// Outdated reports whether the local copy of a slot may hold many keys that are gone.
	Outdated func(ring.Slot) bool
	// Dead reports whether a node is known to be dead.
	Dead func(ring.NodeID) bool
	// BeforeFlush is called before databases are emptied, one call at a time. keys counts those of this node.
	BeforeFlush func(at time.Time, keys func() int64)
	// Flushed is called after databases were emptied.
	Flushed func()
	Calls   *call.Calls
	Work    *work.Group
	Logger  zerolog.Logger
}

// Transactions is what snapshots need of the coordinator.
type Transactions interface {
	// HoldsKeys reports whether this node leads a journal whose entries it has not applied.
	HoldsKeys() bool
	// KeepRest keeps the rest of a reply for Rest at any node. It returns 0 if there is no room.
	KeepRest(op.Pages) uint64
	Rest(op.Ticket) op.Pages
}

// afterEffects lets a handler see the transactions whose clients may have their replies.
func (k *Keyspace) afterEffects(serve call.Handler) call.Handler {
	return func(ctx context.Context, from ring.NodeID, body []byte) ([]byte, error) {
		k.o.Requests.AwaitEffects()
		return serve(ctx, from, body)
	}
}

// refusal returns the error of a read whose calls have failed.
func refusal(err error) error {
	switch {
	case call.IsClockRefusal(err):
		return message.ErrClockSkew
	case err != nil && strings.Contains(err.Error(), errUnfilled.Error()):
		return errTooFewFilled
	case err != nil && strings.Contains(err.Error(), errNoLeader.Error()):
		return fmt.Errorf("%w: %w", op.ErrNoQuorum, errNoLeader)
	case errors.Is(err, call.ErrLost), errors.Is(err, rpc.ErrUnreachable):
		return fmt.Errorf("%w: %w", op.ErrNoQuorum, err)
	}
	return err
}

// Keyspace is all keys of the cluster, as one node serves them.
type Keyspace struct {
	o     Options
	scans chan struct{} // holds a token for each running scan

	open         openHolds
	snapshotting chan struct{} // holds a token while this node takes a snapshot
	sharing      sharing
	images       images

	flushing   chan struct{} // holds a token while a horizon is stored; no mutex, because that waits for the disk
	purges     atomic.Int32  // the flushes whose records are still to be removed
	unpurged   atomic.Bool   // the node has started with flushed records
	miscounted atomic.Bool   // a flush has cleared the counts of keys that it has not deleted
	countFails atomic.Bool   // the last count has failed, and is being repeated
	unstored   atomic.Bool   // a horizon may be missing on the disk
	counting   chan struct{} // holds a token while the stored keys are counted

	isDamaged    [ring.Slots]atomic.Bool // the slot waits for Recount
	recountWaits atomic.Bool             // a goroutine is about to take those slots
	expired      atomic.Int64            // see Expired
	expiring     sync.Mutex              // is held while expired keys leave the counts
}

// New returns a Keyspace and registers its handlers.
func New(o Options) *Keyspace {
	k := &Keyspace{o: o, flushing: make(chan struct{}, 1), counting: make(chan struct{}, 1), scans: make(chan struct{}, min(max(budget.Room()/roomPerScan, 1), maxScans))}
	k.snapshotting, k.images.open = make(chan struct{}, 1), make(map[hold.ID]*keptImage)
	o.Calls.Handle(call.Snapshot, k.serveSnapshot)
	o.Calls.Handle(call.ReadSnapshot, k.serveImage)
	o.Replica.OnRepaired(k.noteRepaired)
	o.Calls.Handle(call.Scan, k.afterEffects(k.serveScan))
	o.Calls.Handle(call.Count, k.afterEffects(k.serveCount))
	o.Calls.Handle(call.Hold, k.serveHold)
	o.Calls.Handle(call.Unhold, k.serveUnhold)
	o.Calls.Handle(call.Flush, k.serveFlush)
	o.Calls.Handle(call.Flushed, k.serveFlushed)
	return k
}
