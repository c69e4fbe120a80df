// Package erasure removes dead values from the files of nodes: those that were deleted, overwritten or flushed, or had
// expired, before a request. BGREWRITEAOF and `kvstore backup drop-flushed` make such requests.
//
// # The life of a request
//
// A client of node A sends BGREWRITEAOF with the scope cluster:
//
//	A          Eraser.Start stores the request in the data directory, and returns
//	A → all    call.Erase, again and again, until each member has ended its run (members.go)
//	each node  Local.Run: fetches the deletions that the node has missed, deletes what is dead but still
//	           stored, and lets the engine rewrite its files (local.go)
//	A          Status shows the end, and the failures of all members
//
// The nodes do not wait for each other. Once a node has a deletion, no merge stores the deleted value there again.
//
// # Invariants
//
//   - A request is served by a run that begins after it. All requests that arrive during a run share the next one.
//   - Status shows neither a run nor a failure only if the last request has succeeded. That holds across restarts.
//   - Nothing goes that may be the only copy of a living value, or that a replica needs. The run fails instead.
//
// All methods of an Eraser may be called concurrently.
package erasure

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/ring"
	"kvstore/storage"
)

// Progress says how far the run of this node is.
type Progress = storage.EraseProgress

// Options configure an Eraser. All fields but Stored are required.
type Options struct {
	Self  ring.NodeID
	Ring  func() *ring.Ring
	Peers Peers
	// Local is Local.Run.
	Local func(context.Context, func(Progress)) error
	// Save keeps a state for the next process, where it is Stored. An empty state needs no file.
	Save   func([]byte) error
	Stored []byte
	Logger zerolog.Logger
}

// Eraser has the requests of one node.
type Eraser struct {
	o      Options
	saving chan struct{} // holds a token while the state is stored; no mutex, because that waits for the disk

	mu sync.Mutex // guards the rest
	// own has the runs of this node, and all those in which it waits for all members.
	own, all series
	tickets  map[ring.NodeID]ticket // of the last request of each member
	awaited  []string               // the members that the run of all waits for
	status   Status                 // but for the fields that Status derives
}

// series is a sequence of runs. Requests are numbered, and a run serves all that were made before it began.
type series struct {
	asked, begun, ended uint64
	failure             error // of the last run
	wake                chan struct{}
}

func (s *series) isDue() bool { return s.asked > s.ended }

func (s *series) hasQueue() bool { return s.asked > s.begun && s.begun > s.ended }

// Status describes the erasures of a node. Runs without a pause between them count as one.
type Status struct {
	// Began is zero unless an erasure runs. Took is the length of the last one.
	Began time.Time
	Took  time.Duration
	// IsScheduled says that a further run follows the present one.
	IsScheduled bool
	Progress
	// Awaited names the members that have not ended the run which this node has asked for.
	Awaited []string
	// Count counts the erasures since the start, and Failures those that have failed since the last success.
	Count, Failures int64
	// Failure says why dead values may be left.
	Failure error
}

// New returns an Eraser, which resumes the requests of the last process once RunOwn and RunAll run.
func New(o Options) *Eraser {
	e := &Eraser{o: o, saving: make(chan struct{}, 1), tickets: map[ring.NodeID]ticket{}}
	e.own.wake, e.all.wake = make(chan struct{}, 1), make(chan struct{}, 1)
	var state storedState
	if len(o.Stored) > 0 && json.Unmarshal(o.Stored, &state) != nil {
		state.All.Failure = "the state of the last erasure is damaged"
	}
	e.resume(&e.own, state.Own)
	e.resume(&e.all, state.All)
	return e
}

// Start requests an erasure at this node, or at all members. isScheduled says that one was running already. After an
// error the erasure runs too, but a restart would forget it.
func (e *Eraser) Start(atAll bool) (isScheduled bool, err error) {
	e.mu.Lock()
	isScheduled = !e.status.Began.IsZero()
	if atAll {
		e.ask(&e.all)
	} else {
		e.ask(&e.own)
		e.all.failure = nil // only a client ends it: the request of another member must not hide it from this one
	}
	e.mu.Unlock()
	return isScheduled, e.save()
}

// ask adds a request to a series, and returns its number. The caller holds mu.
func (e *Eraser) ask(s *series) uint64 {
	if e.status.Began.IsZero() {
		e.status.Began = time.Now()
		e.status.Count++
	}
	s.asked++
	select {
	case s.wake <- struct{}{}:
	default:
	}
	return s.asked
}

// Status returns the present state. It does not block.
func (e *Eraser) Status() Status {
	e.mu.Lock()
	defer e.mu.Unlock()
	s := e.status
	s.IsScheduled, s.Awaited, s.Failure = e.own.hasQueue() || e.all.hasQueue(), slices.Clone(e.awaited), e.failure()
	return s
}

// failure prefers that of all members, which includes this node. The caller holds mu.
func (e *Eraser) failure() error { return cmp.Or(e.all.failure, e.own.failure) }

// RunOwn serves the requests for this node until ctx ends.
func (e *Eraser) RunOwn(ctx context.Context) {
	report := func(p Progress) {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.status.Progress = p
	}
	e.serve(ctx, &e.own, "this node", func(ctx context.Context) error {
		defer report(Progress{})
		return e.o.Local(ctx, report)
	})
}

// RunAll serves the requests for all members until ctx ends.
func (e *Eraser) RunAll(ctx context.Context) { e.serve(ctx, &e.all, "all nodes", e.awaitMembers) }

func (e *Eraser) serve(ctx context.Context, s *series, where string, run func(context.Context) error) {
	for {
		select {
		case <-s.wake:
		case <-ctx.Done():
			return
		}
		if !e.begin(s) {
			continue
		}
		e.o.Logger.Info().Str("at", where).Msg("an erasure of dead values begins")
		err := run(ctx)
		if ctx.Err() != nil {
			return // the stored request stays
		}
		if err != nil {
			e.o.Logger.Error().Err(err).Str("at", where).Msg("the erasure has failed, so dead values may be left: remove the cause, and repeat it")
		} else {
			e.o.Logger.Info().Str("at", where).Msg("the dead values are erased")
		}
		e.end(s, err)
		if err := e.save(); err != nil {
			e.o.Logger.Warn().Err(err).Msg("the next start repeats the erasure")
		}
	}
}

// begin begins a run. It returns false if the last one has served all requests.
func (e *Eraser) begin(s *series) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	s.begun = s.asked
	return s.isDue()
}

func (e *Eraser) end(s *series, failure error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if s.ended, s.failure = s.begun, failure; e.own.isDue() || e.all.isDue() {
		return
	}
	e.status.Began, e.status.Took = time.Time{}, time.Since(e.status.Began)
	if e.status.Failures++; e.failure() == nil {
		e.status.Failures = 0
	}
}

// storedState is what outlasts a process, as JSON.
type storedState struct {
	Own storedSeries `json:"own,omitzero"`
	All storedSeries `json:"all,omitzero"`
}

type storedSeries struct {
	IsDue   bool   `json:"due,omitzero"`
	Failure string `json:"failure,omitzero"`
}

func (s *series) stored() storedSeries {
	if s.failure == nil {
		return storedSeries{IsDue: s.isDue()}
	}
	return storedSeries{s.isDue(), s.failure.Error()}
}

func (e *Eraser) resume(s *series, stored storedSeries) {
	if stored.Failure != "" {
		s.failure = errors.New(stored.Failure)
	}
	if stored.IsDue {
		e.ask(s)
	}
}

// save stores the present state.
func (e *Eraser) save() error {
	e.saving <- struct{}{}
	defer func() { <-e.saving }()
	e.mu.Lock()
	state := storedState{e.own.stored(), e.all.stored()}
	e.mu.Unlock()
	var b []byte
	if state != (storedState{}) {
		b, _ = json.Marshal(state) // cannot fail for this type
	}
	if err := e.o.Save(b); err != nil {
		return fmt.Errorf("store the state of the erasure: %w", err)
	}
	return nil
}
