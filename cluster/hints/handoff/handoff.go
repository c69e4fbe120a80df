// Package handoff brings nodes that are back the writes that they missed.
//
// Package hints has the records of missed writes, and the pace at which they are replayed. This
// package decides when a pass over a node's hints begins, which nodes get an object, and when a
// hint may end.
//
// # The life of a pass
//
// Handoff.Run looks for hints every second, and when Wake says that a node may be back. A pass
// begins for each target that answers promptly. It runs in the background: a hints.Replayer reads
// the newest object of each key and sends batches. The target merges them and answers what it holds
// once its log has it (serveBatch). Then the hint ends (hint_end.go), and with the last hint of a
// key its foreign record goes: a fallback holds the object only for the replicas.
//
// # Other data centres
//
// A replica passes the hints of another data centre on to the replicas beside it, and keeps hints for those that
// do not take them (nearby.go). So one hint stands for a whole data centre, and any of its replicas may get it.
// A long object is sent only if that replica lacks it (offer.go). A node without a route to that data centre sends
// its hints by way of a node beside it (detour.go).
//
// # Writes that no hint stands for
//
// A hint may be dropped, for its age or for want of room, and a connection may break with objects
// on their way. Then the partition is marked, and TakeMarked hands it to anti-entropy, which
// compares the replicas.
//
// # What must stay true
//
//   - No pass begins before all hints on disk are counted, or while the directory may be out of
//     date: its hints may be of keys that were deleted since.
//   - A copy that is being filled is no source. Beside what the target missed it may have what was
//     deleted.
//   - The objects kept for a replica that is gone go to at least half of the partition's replicas
//     before the hint ends. The copy may be one of two by which a write was acknowledged.
//
// SetRequests comes before the first message. All other methods may be called concurrently.
package handoff

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/hints"
	"kvstore/cluster/internal/pace"
	"kvstore/cluster/internal/work"
	"kvstore/cluster/replica"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/ring"
	"kvstore/cluster/ring/transfer"
	"kvstore/cluster/rpc/call"
	"kvstore/storage"
	"kvstore/storage/tick"
)

// Requests is what serves the requests on keys; see coordinator.Coordinator and its State.
type Requests interface {
	Merge(k replica.Key, object []byte, done func(error))
	Hint(target ring.NodeID, k replica.Key, size int, done func(isKept bool))
	Filled(t ring.Token) bool
	NoteLostRecord(t ring.Token)
}

// Options configure a Handoff. All fields are required but MaxBytes and MaxAge.
type Options struct {
	Self    ring.NodeID
	Ring    func() *ring.Ring
	Store   engine.Store
	Replica *replica.Replica
	// MaxBytes and MaxAge bound the hints for each node; see hints.Options.
	MaxBytes int64
	MaxAge   time.Duration
	// Now is the clock of MaxAge.
	Now func() time.Time
	// Commit brings the log where acknowledgements may leave. EndTurn also sends what is queued.
	Commit  func() error
	EndTurn func()
	// Pacer paces the hints that this node sends and takes.
	Pacer *pace.Pacer
	// Prompt reports whether a node is connected and answers as it should.
	Prompt func(ring.NodeID) bool
	// Updated is called when a node may be owed nothing any more.
	Updated func(ring.NodeID)
	// Dropped is called before a hint is dropped, and Forgot if any may be lost. They must not block, and may be nil.
	Dropped func(target ring.NodeID, t ring.Token)
	Forgot  func()
	Calls   *call.Calls
	Work    *work.Group
	Logger  zerolog.Logger
}

const (
	// interval is the time between looks for hints to replay.
	interval = time.Second
	// agedEvery is the time between looks for hints that are too old. Each look reads all hints.
	agedEvery = time.Minute
	// jitter bounds the time by which nodes that find the same node back begin apart.
	jitter = 400 * time.Millisecond
	// batchWithin bounds the time of a batch. There is a second more for each MiB of it, or a large
	// value would never arrive over a slow link.
	batchWithin = 5 * time.Second
	// distantFactor multiplies that time for another data centre. A repeated batch would only fill its line further.
	distantFactor = 12
)

// Handoff replays the hints that a node keeps, and takes the hints that others keep for it.
type Handoff struct {
	o        Options
	hints    *hints.Store
	requests Requests
	wake     chan struct{} // holds a token when a node may be back
	counted  chan struct{} // closed once the hints on disk are counted

	abandoned sync.Map // its keys are the ids of members; see Abandon
	refusals  sync.Map // the time of the last one, by the id of a distant node
	detours   atomic.Pointer[call.Detours]

	mu      sync.Mutex
	targets map[ring.NodeID]*target // guarded by mu
	// marked are partitions of which a replica may lack writes that no hint stands for. Guarded by
	// mu.
	marked  map[ring.Partition]bool
	dropped uint64 // guarded by mu: hints that were dropped and are not logged yet
}

// target is a node that this node keeps hints for. Handoff.mu guards all fields.
type target struct {
	running  bool            // a pass is under way
	stuck    bool            // the last pass ended no hint
	replayer *hints.Replayer // goes on where the last pass ended
	aged     time.Time       // when its hints were last looked through for their age
	moved    time.Time       // when it last took a hint, or a part of a collection
	logged   time.Time       // when a failed pass was last logged
}

// New returns a Handoff, registers its handlers, and begins to count the hints on disk.
func New(o Options) *Handoff {
	h := &Handoff{
		o: o, wake: make(chan struct{}, 1), counted: make(chan struct{}),
		targets: make(map[ring.NodeID]*target), marked: make(map[ring.Partition]bool),
	}
	h.hints = hints.New(o.Store, hints.Options{
		MaxBytes: o.MaxBytes, MaxAge: o.MaxAge, Now: o.Now, Dropped: h.noteDropped, Go: o.Work.Background, Pacer: o.Pacer,
	})
	for method, passesOn := range map[call.Method]bool{call.Handoff: false, call.HandoffNearby: true} {
		o.Calls.HandleBackground(method, func(ctx context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
			return h.serveBatch(ctx, body, passesOn)
		})
	}
	o.Calls.HandleBackground(call.HandoffOffer, h.serveOffer)
	o.Calls.Handle(call.HintsOf, h.serveHintsOf)
	snapshot := o.Store.DB.NewSnapshot()
	o.Work.Go(func() {
		if h.countStored(snapshot, h.hints.Count) {
			close(h.counted)
		}
	})
	return h
}

// SetRequests sets what merges the objects of others.
func (h *Handoff) SetRequests(r Requests) { h.requests = r }

// Hints returns the hints that this node keeps.
func (h *Handoff) Hints() *hints.Store { return h.hints }

// Counted is closed once the hints on disk are counted.
func (h *Handoff) Counted() <-chan struct{} { return h.counted }

// target returns what is known of a target. The caller holds mu.
func (h *Handoff) target(id ring.NodeID) *target {
	t := h.targets[id]
	if t == nil {
		t = &target{}
		h.targets[id] = t
	}
	return t
}

// Wake has Run look for hints now.
func (h *Handoff) Wake() {
	select {
	case h.wake <- struct{}{}:
	default:
	}
}

// Run begins passes. It returns when the node ends.
func (h *Handoff) Run() {
	select {
	case <-h.counted:
	case <-h.o.Work.Done():
		return
	}
	every := tick.New(interval)
	defer every.Stop()
	var passes sync.WaitGroup
	defer passes.Wait()
	for {
		select {
		case <-h.o.Work.Done():
			return
		case <-every.C:
		case <-h.wake:
		}
		h.logDropped()
		h.findDetours()
		for _, id := range h.hints.Doubtful() {
			h.recount(id)
		}
		for _, id := range h.hints.Targets() {
			if h.begin(id) {
				passes.Add(1)
				h.o.Work.Background(func() {
					defer passes.Done()
					h.pass(id)
				})
			}
		}
	}
}

// begin reports whether a pass over a target's hints is to begin now, and marks it as begun.
func (h *Handoff) begin(id ring.NodeID) bool {
	r := h.o.Ring()
	if r == nil {
		return false
	}
	// A pass for a node that is away only ends hints that are too old, which is not urgent.
	away := r.Member(id) != nil && !h.canReceive(r, id) && !h.isAbandoned(id)
	if away && !h.expired(id) {
		return false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	t := h.target(id)
	if t.running || away && time.Since(t.aged) < agedEvery {
		return false
	}
	if away {
		t.aged = time.Now()
	}
	t.running = true
	return true
}

// expired reports whether the oldest hint of a target is too old.
func (h *Handoff) expired(id ring.NodeID) bool {
	for _, s := range h.hints.Stats() {
		if s.Target == id && !s.Oldest.IsZero() {
			return h.hints.Expired(&hints.Hint{Target: id, Made: s.Oldest})
		}
	}
	return false
}

// pass replays a target's hints.
func (h *Handoff) pass(id ring.NodeID) {
	defer func() {
		h.mu.Lock()
		h.target(id).running = false
		h.mu.Unlock()
		h.o.Updated(id)
	}()
	apart := time.Duration(uint64(h.o.Self^id)*0x9e3779b97f4a7c15>>40) * jitter >> 24
	select {
	case <-h.o.Work.Done():
		return
	case <-time.After(apart):
	}
	began := time.Now()
	ended, err := h.replayer(id).Pass(h.o.Work.Context())
	h.mu.Lock()
	h.target(id).stuck = ended == 0 && h.reaches(id) // otherwise it was lost meanwhile
	h.mu.Unlock()
	h.o.Work.Jobs.NoteOnDemand("replaying hints to "+h.o.Calls.Name(id), err)
	if ended > 0 && !h.isAbandoned(id) {
		h.o.Logger.Info().Str("node", h.o.Calls.Name(id)).Int("keys", ended).Dur("took_ms", time.Since(began)).Msg("a node got what it had missed")
	}
	if err != nil && h.o.Work.Err() == nil && h.logs(id) {
		h.o.Logger.Warn().Str("node", h.o.Calls.Name(id)).Err(err).Msg("a node did not get all writes that it had missed")
	}
}

func (h *Handoff) replayer(id ring.NodeID) *hints.Replayer {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := h.target(id)
	if t.replayer == nil {
		if t.replayer = hints.NewReplayer(h.hints, host{h}, id); h.isDistant(id) {
			t.replayer.SetDistant()
		}
	}
	return t.replayer
}

// logs reports whether a failed pass is to be logged. Passes are repeated every second.
func (h *Handoff) logs(id ring.NodeID) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := h.target(id)
	if time.Since(t.logged) < agedEvery {
		return false
	}
	t.logged = time.Now()
	return true
}

// countStored counts the hints of a snapshot, and closes it. Where some hints cannot be read it
// begins again later, when the engine may have salvaged them, until the node ends.
func (h *Handoff) countStored(s *storage.Snapshot, count func(k, value []byte) error) (all bool) {
	for again := false; ; again = true {
		err := h.each(s, 0, ^ring.NodeID(0), count)
		s.Close()
		if again { // some were counted before
			for _, id := range h.hints.Targets() {
				h.hints.Undo(id)
			}
		}
		h.o.Work.Jobs.Note("counting hints", err)
		if err == nil || h.o.Work.Err() != nil {
			return err == nil
		}
		h.o.Logger.Error().Err(err).Msg("the hints on disk cannot be counted yet, and none is replayed")
		select {
		case <-h.o.Work.Done():
			return false
		case <-time.After(interval):
			s = h.o.Store.DB.NewSnapshot()
		}
	}
}

// each calls fn with the hints of a snapshot for the targets from first to last.
func (h *Handoff) each(s *storage.Snapshot, first, last ring.NodeID, fn func(k, value []byte) error) error {
	lower, _ := hints.Bounds(first, 0, 0)
	_, upper := hints.Bounds(last, 0, ring.TokenEnd)
	it, err := s.NewIter(storage.IterOptions{Lower: lower, Upper: upper})
	if err != nil {
		return err
	}
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		if err = h.o.Work.Err(); err == nil {
			err = fn(it.Key(), it.Value())
		}
	}
	return errors.Join(err, it.Err(), it.Close())
}

// recount counts a target's hints from a snapshot.
func (h *Handoff) recount(id ring.NodeID) {
	var s *storage.Snapshot
	h.o.Replica.Exclusively(func() {
		s = h.o.Store.DB.NewSnapshot()
		h.hints.BeginCount(id)
	})
	defer s.Close()
	count, size := int64(0), int64(0)
	err := h.each(s, id, id, func(k, value []byte) error {
		parsed, err := hints.Parse(k, value)
		count++
		size += parsed.Size
		return err
	})
	h.hints.EndCount(id, count, size, err)
	h.o.Updated(id)
}

// Outstanding reports whether this node keeps a hint of any key of a partition. Until the hints on
// disk are counted it may. The hints for the targets in except do not count.
func (h *Handoff) Outstanding(p ring.Partition, except ...ring.NodeID) (bool, error) {
	select {
	case <-h.counted:
	default:
		return true, nil
	}
	r := h.o.Ring()
	if r == nil {
		return true, nil
	}
	lo, hi := r.TokenRange(p)
	return h.hints.Outstanding(lo, hi, except...)
}

// Delivering reports whether this node has hints for a replica of a partition that answers
// promptly, and that took some of them in the last pass.
func (h *Handoff) Delivering(p ring.Partition) bool {
	r := h.o.Ring()
	if r == nil || int(p) >= r.Q {
		return false
	}
	for _, id := range h.hints.Targets() {
		isBack := h.o.Prompt(h.receiverIn(r, p, id)) || h.isDistant(id) && h.o.Calls.Connected(id)
		if !transfer.Concerns(r, p, id) || !isBack {
			continue
		}
		h.mu.Lock()
		stuck := h.target(id).stuck
		h.mu.Unlock()
		if !stuck {
			return true
		}
	}
	return false
}

// ask brings a batch, or a part of a collection, to a node.
func (h *Handoff) ask(ctx context.Context, to ring.NodeID, method call.Method, body []byte) ([]byte, error) {
	if err := h.o.Commit(); err != nil { // the body may have records that were read before the log refused them
		return nil, err
	}
	within := batchWithin + time.Duration(len(body)>>20)*time.Second
	if h.isDistant(to) {
		within *= distantFactor
	}
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	return h.o.Calls.AskBy(ctx, h.knownDetours(), to, method, body)
}
