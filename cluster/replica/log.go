package replica

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"kvstore/storage/invariant"
)

// Log puts the replicated log of one partition in front of the store. The log decides, and the store takes only what
// is decided. The caller replicates and commits the entries; a Log makes their payloads, and applies them.
//
// # The life of a write
//
//	leader     A Task or a Group with a Proposer runs on the newest state of its keys. In place of storing its
//	           effects, it passes them to Propose as one payload (log_payload.go), and gets an index.
//	           The effects wait in the overlay under that index (overlay.go), and later runs read them there.
//	all        The caller appends the entry to the store's stream, and commits it with the other replicas.
//	all        Apply stores the effects with the applied index. The leader then takes them out of its overlay.
//
// # Who sees the overlay
//
// Only a run with a Proposer and the reads of a Log see the overlay. Their replies must wait until the entry that
// Scratch.Pending or Group.Pending names is committed. Every other read shows the store, which may be behind. Every
// other write of a key in the overlay fails with ErrPending, because the pending effects build on the stored record.
//
// # Locks
//
// The order is: applier.mu, the stripes, their overlays, Log.mu, and then whatever Propose takes. So the callers of
// Apply and Drop must hold no lock that Propose takes. All methods may be called concurrently.
type Log struct {
	r          *Replica
	o          LogOptions
	spare      sync.Pool    // of *pendingEntry
	bytes      atomic.Int64 // see OverlayBytes
	firstBytes atomic.Int64
	applied    atomic.Uint64
	applier    applier

	mu          sync.Mutex    // is held during Propose, so the queue has the order of the indexes
	first, last *pendingEntry // guarded by mu: the queue of the entries in the overlay
	shrunk      chan struct{} // guarded by mu; is closed when entries leave the queue; nil unless a View waits
}

// LogOptions configure a Log.
type LogOptions struct {
	// Stream is the stream of the store that has the entries, and Applied the index that the store has for it.
	Stream  uint16
	Applied uint64
	// GrowthError returns why the other replicas have no room for a run that frees no space, or nil. It may be nil.
	GrowthError func() error
	// Without is a rule that a test leaves out. It needs the build tag invariants.
	Without LogRule
}

// LogRule is an invariant of a Log. A test leaves one out to prove that its checks notice. The zero LogRule is none.
type LogRule uint8

// The rules.
const (
	RuleNewest  LogRule = iota + 1 // a run reads the newest state, overlay included
	RuleDecided                    // the store takes only committed entries
	RulePutOff                     // no other write changes a record on which pending effects build
	RuleBase                       // the applier never skips a part of a large collection
)

func (l *Log) keeps(rule LogRule) bool { return !invariant.Enabled || l.o.Without != rule }

// Proposer makes a Task or a Group logged. Such a run may write only strict records, and nothing beside their pages.
type Proposer interface {
	// Log returns the log of the run's keys, or nil if the run stores its effects itself.
	Log() *Log
	// Propose appends an entry to the log, and returns its index. After an error the run has left nothing behind, and
	// ends with that error. A run without an effect makes no call.
	//
	// Propose runs under the locks of the keys, and one call at a time. It must copy the payload, must not block, and
	// must not use the replica.
	Propose(payload []byte) (index uint64, err error)
}

// Preparer is a Proposer that wants to know a payload early if the run may block.
type Preparer interface {
	// Prepare comes before Propose of that payload, while the run has lent out the locks of its keys. It may block.
	Prepare(payload []byte)
}

// logOf returns the log of a task or a Proposer, or nil if it is not logged.
func logOf(task any) *Log {
	if p, ok := task.(Proposer); ok {
		return p.Log()
	}
	return nil
}

// EntryStore is a Store that keeps the entries of logs.
type EntryStore interface {
	// ApplyEntries stores a change and the applied index of a stream in one batch. c may be nil. A full disk takes
	// the batch while its reserve lasts.
	ApplyEntries(stream uint16, applied uint64, c *Change) error
}

// ErrPending puts off a write that does not pass the log, because the overlay has an effect on its key.
var ErrPending = fmt.Errorf("%w: the key has an entry that is not applied yet", ErrBusy)

// NewLog returns the log of a partition. The replica's store must be an EntryStore.
func NewLog(r *Replica, o LogOptions) *Log {
	l := &Log{r: r, o: o}
	l.spare.New = func() any { return &pendingEntry{log: l} }
	l.applied.Store(o.Applied)
	r.hasLog.Store(true)
	l.applier.log, l.applier.r, l.applier.store, l.applier.group.r = l, r, r.store.(EntryStore), r
	return l
}

// Applied returns the index up to which the store has the entries.
func (l *Log) Applied() uint64 { return l.applied.Load() }

// OverlayBytes returns the memory that the entries in the overlay hold. The caller bounds it by admitting no more runs.
func (l *Log) OverlayBytes() int64 { return l.bytes.Load() }

// BetweenEntries calls fn while no entry is being applied. So the counts of keys are those of one index.
func (l *Log) BetweenEntries(fn func()) {
	l.applier.mu.Lock()
	defer l.applier.mu.Unlock()
	fn()
}

// TryRead is Replica.TryRead of the newest state.
func (l *Log) TryRead(k Key) (s *Scratch, ready bool, err error) { return l.r.tryRead(k, l) }

// Read is Replica.Read of the newest state.
func (l *Log) Read(t Reader) { l.r.readFrom(t, l) }

// NewView is Replica.NewView once the present entries of the key have left the overlay, by Apply or by Drop. A view
// shows only the store, so its reader waits for no commit afterwards.
func (l *Log) NewView(ctx context.Context, k Key) (*View, error) {
	index := l.r.stripeOf(k.Token).pendingIndex(k)
	for {
		shrunk := l.whenShrunk(index)
		if shrunk == nil {
			return l.r.NewView(k), nil
		}
		select {
		case <-shrunk:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// whenShrunk returns nil if the overlay has no entry up to an index, and otherwise a channel that says when to ask again.
func (l *Log) whenShrunk(index uint64) <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.first == nil || l.first.index > index {
		return nil
	}
	if l.shrunk == nil {
		l.shrunk = make(chan struct{})
	}
	return l.shrunk
}

// Drop takes the entries above an index out of the overlay. A deposed leader calls it when Propose refuses already,
// and before it applies an entry of another leader. The entries that stay may still be applied.
//
// If there is an entry to drop, Drop waits for the long tasks that have begun, which may be reading it.
func (l *Log) Drop(above uint64) {
	l.applier.mu.Lock()
	defer l.applier.mu.Unlock()
	if l.lastIndex() <= above {
		return
	}
	l.r.lockAll()
	defer l.r.unlockAll()
	l.release(l.cutAbove(above))
	l.r.changeAll()
}

// Jump makes an index the applied one, after the caller has restarted the store's stream there. It drops the overlay.
func (l *Log) Jump(applied uint64) {
	l.Drop(0)
	l.applier.mu.Lock()
	defer l.applier.mu.Unlock()
	l.applied.Store(applied)
}
