package hints

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/internal/pace"
	"kvstore/cluster/ring"
)

// Host is the node that stores the hints, as a Replayer uses it.
type Host interface {
	// AppendObject appends the encoded current object of a key, or nothing if none is stored. It
	// includes every write for which Store.Adds was incremented before. ErrLost means that the
	// stored object is damaged and cannot be repaired here.
	AppendObject(dst []byte, h *Hint) ([]byte, error)
	// Holders returns the nodes that must get the object of a hint: its target, while that is a
	// replica of the key. Gone means that the target is no replica any more, or has been down for
	// too long. Then the other replicas get the object, or no node if this one is a replica. Ok is
	// false while a node that must get it cannot be reached.
	Holders(h *Hint) (to []ring.NodeID, gone, ok bool)
	// Send sends a batch to a node and returns its encoded Answer.
	Send(ctx context.Context, to ring.NodeID, batch []byte) (answer []byte, err error)
	// End ends hints whose objects were delivered, unless an object has changed and the target has
	// missed something since. With the last hint of a key it deletes the object, if this node is no
	// replica of it.
	End(done []Done) (ended int, err error)
}

// Done is a hint whose object was delivered.
type Done struct {
	Hint
	Object []byte // as it was sent
	Adds   uint64 // of the target (see Store.Adds), before the object was read
	Gone   bool   // other nodes got the object, not the target
	Lost   bool   // no node got it, because the object is damaged
}

// ErrLost is returned for an object that is permanently damaged. Its hint ends and counts as
// dropped, so that the replicas of its partition are compared.
var ErrLost = errors.New("the copy is damaged")

// ErrRefused is the error of a pass in which a receiver has not stored some objects.
var ErrRefused = errors.New("the node cannot store some of the writes")

const (
	// maxItems and maxBatch bound a batch. It is large enough to be worth a round trip and a
	// commit, and small enough to be merged in a few milliseconds.
	maxItems = 256
	maxBatch = 128 << 10
	// distantParts divides the batches for another data centre, and multiplies their number. So a narrow line can
	// have little under way.
	distantParts = 4
)

// Replayer replays the hints of one target. It runs one pass at a time, and each continues where
// the last one ended. So objects that cannot be delivered do not block others for longer than that.
type Replayer struct {
	store  *Store
	host   Host
	target ring.NodeID
	after  []byte    // engine key of the last processed hint; nil at the start
	began  time.Time // of the pass that began at the first hint
	parts  int       // 1, or distantParts

	mu         sync.Mutex
	flow       *flow     // guarded by mu
	fails      int       // guarded by mu: number of failed batches in a row
	oldestKept time.Time // guarded by mu: lower bound for the creation times of the hints that stay
	hasSkipped bool      // guarded by mu: an object was not delivered since began
	ended      int       // guarded by mu
	err        error     // guarded by mu: the last error
}

// NewReplayer returns a Replayer of a target's hints.
func NewReplayer(s *Store, h Host, target ring.NodeID) *Replayer {
	return &Replayer{store: s, host: h, target: target, parts: 1}
}

// SetDistant says that the target is in another data centre. It comes before the first pass.
func (r *Replayer) SetDistant() { r.parts = distantParts }

// giveUpAfter is the number of failed batches in a row that ends a pass.
const giveUpAfter = 5

// Pass replays the target's hints in the order of tokens, and returns the number of hints that
// ended. It stops early when ctx ends or several batches in a row fail. The next pass continues
// from there, and the one after it starts at the first hint.
func (r *Replayer) Pass(ctx context.Context) (ended int, err error) {
	r.mu.Lock()
	r.ended, r.fails, r.err, r.flow = 0, 0, nil, newFlow()
	if r.parts > 1 {
		r.flow = newDistantFlow()
	}
	if r.after == nil {
		r.began, r.hasSkipped = time.Now(), false
		r.oldestKept = r.store.o.Now() // hints that are added during the pass may be missed
	}
	r.mu.Unlock()
	whole, err := r.walk(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	if whole || err != nil {
		r.after = nil
	}
	if whole {
		r.store.Passed(r.target, r.oldestKept)
	}
	if whole && !r.hasSkipped {
		r.store.setDelivered(r.target, r.began)
	}
	return r.ended, cmp.Or(err, r.err)
}

// walk processes hints, and returns when all batches have been answered. Whole means that it
// reached the last hint.
func (r *Replayer) walk(ctx context.Context) (whole bool, err error) {
	var inFlight sync.WaitGroup
	defer inFlight.Wait()
	slots := make(chan struct{}, maxWindow*r.parts)
	for {
		page, last, err := r.store.Page(r.target, r.after, maxItems)
		if err != nil || len(page) == 0 {
			return err == nil, err
		}
		for len(page) > 0 {
			var b batch
			page = r.fill(ctx, &b, page)
			if len(b.done) == 0 {
				continue
			}
			if !r.pause(ctx, slots) {
				return false, nil
			}
			r.after = AppendKey(nil, r.target, b.done[len(b.done)-1].Key)
			inFlight.Add(1)
			r.store.o.Go(func() {
				defer inFlight.Done()
				defer func() { <-slots }()
				r.sendBatch(ctx, &b)
			})
		}
		r.after = last
	}
}

// batch contains objects for the same nodes, mostly for one.
type batch struct {
	to   []ring.NodeID
	body []byte
	done []Done
}

// sizeOf estimates the size of a batch for a page of hints. Overhead is added for each object.
func sizeOf(page []Hint, overhead int64) int64 {
	size := int64(0)
	for i := range page {
		size += page[i].Size + overhead
	}
	return min(max(size, 0), maxBatch)
}

// itemOverhead is about the number of bytes that AppendItem adds to a key and its object.
const itemOverhead = 16

// fill moves hints from the front of a page to a batch, and returns the rest.
func (r *Replayer) fill(ctx context.Context, b *batch, page []Hint) []Hint {
	task := r.store.o.Pacer.Begin(ctx)
	defer task.Rest()
	b.done = make([]Done, 0, len(page))
	var objects []byte
	for len(page) > 0 && len(b.body) < maxBatch/r.parts {
		task.Step()
		h := page[0]
		to, gone, ok := r.host.Holders(&h)
		if ok && len(b.done) > 0 && !slices.Equal(to, b.to) {
			return page
		}
		if ok && b.body == nil { // nothing is allocated for a target that is down
			objects, b.body = make([]byte, 0, sizeOf(page, 0)), make([]byte, 0, sizeOf(page, itemOverhead))
		}
		page = page[1:]
		if !ok {
			r.keepHint(h.Made, nil)
			continue
		}
		adds := r.store.Adds(r.target)
		all, err := r.host.AppendObject(objects, &h)
		object := all[len(objects):len(all):len(all)]
		if errors.Is(err, ErrLost) {
			b.done = append(b.done, Done{Hint: h, Adds: adds, Gone: true, Lost: true})
			b.to = to
			continue
		}
		if err != nil {
			r.keepHint(h.Made, err)
			continue
		}
		if len(b.done) > 0 && len(b.body)+len(object) > maxBatch/r.parts {
			return append([]Hint{h}, page...) // a large object is sent alone
		}
		objects = all
		b.to = to
		b.done = append(b.done, Done{Hint: h, Object: object, Adds: adds, Gone: gone})
		if len(to) > 0 && len(object) > 0 { // otherwise there is nothing to send
			b.body = AppendItem(b.body, &Item{h.Key, object})
		}
	}
	return page
}

// keepHint records a hint whose object is not delivered in this pass.
func (r *Replayer) keepHint(made time.Time, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hasSkipped = true
	r.noteRemaining(made, err)
}

// noteRemaining records a hint that remains after this pass. The caller holds mu.
func (r *Replayer) noteRemaining(made time.Time, err error) {
	if made.Before(r.oldestKept) {
		r.oldestKept = made
	}
	if err != nil {
		r.err = err
	}
}

// keepHints is keepHint for several.
func (r *Replayer) keepHints(some []Done, err error) {
	for i := range some {
		r.keepHint(some[i].Made, err)
	}
}

// pause waits until another batch may be sent. It returns false when the pass is over.
func (r *Replayer) pause(ctx context.Context, slots chan struct{}) bool {
	r.mu.Lock()
	wait := r.flow.Pause()
	r.mu.Unlock()
	for {
		if wait > 0 {
			select {
			case <-ctx.Done():
			case <-time.After(wait):
			}
		}
		r.mu.Lock()
		window, fails := r.flow.Window(), r.fails
		r.mu.Unlock()
		switch {
		case fails >= giveUpAfter || ctx.Err() != nil:
			return false
		case len(slots) < window:
			slots <- struct{}{}
			return true
		}
		wait = time.Millisecond
	}
}

// sendBatch sends a batch, and ends the hints whose objects were accepted.
func (r *Replayer) sendBatch(ctx context.Context, b *batch) {
	held := b.done
	if len(b.body) > 0 {
		sent := time.Now()
		a, err := r.sendToAll(ctx, b)
		if err != nil {
			r.mu.Lock()
			r.flow.Failed()
			r.fails++
			r.mu.Unlock()
			r.keepHints(b.done, err)
			return
		}
		held = r.acceptedHints(b, a, time.Since(sent))
	}
	for slice := range pace.Slices(ctx, r.store.o.Pacer, held) {
		r.endHints(slice)
	}
}

// endHints ends hints whose objects the receivers hold.
func (r *Replayer) endHints(held []Done) {
	ended, err := r.host.End(held)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended += ended
	for i := 0; ended < len(held) && i < len(held); i++ { // it does not matter which of them
		r.noteRemaining(held[i].Made, err)
		r.hasSkipped = r.hasSkipped || held[i].Gone
	}
}

// sendToAll sends a batch to all its nodes. The result marks the objects that every one of them
// holds.
func (r *Replayer) sendToAll(ctx context.Context, b *batch) (all Answer, err error) {
	sent := 0
	for i := range b.done {
		if len(b.done[i].Object) > 0 {
			sent++
		}
	}
	for _, to := range b.to {
		answer, err := r.host.Send(ctx, to, b.body)
		if err != nil {
			return all, err
		}
		a, err := DecodeAnswer(answer, sent)
		if err != nil {
			return all, err
		}
		for i, held := range all.Held {
			a.Held[i] = a.Held[i] && held
		}
		all = a
	}
	return all, nil
}

// acceptedHints returns the hints of a batch whose objects the receivers hold.
func (r *Replayer) acceptedHints(b *batch, a Answer, took time.Duration) (held []Done) {
	held = make([]Done, 0, len(b.done))
	next, refused := 0, false
	for i := range b.done {
		if len(b.done[i].Object) > 0 {
			next++
			if !a.Held[next-1] {
				r.keepHint(b.done[i].Made, ErrRefused)
				refused = true
				continue
			}
		}
		held = append(held, b.done[i])
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case refused:
		r.flow.Failed()
	case r.parts > 1 && took > queuedAfter:
		r.flow.queued(a.Grant)
	default:
		r.flow.Succeeded(a.Grant)
	}
	if r.fails++; len(held) > 0 {
		r.fails = 0
	}
	return held
}
