package member

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"kvstore/cluster/gossip"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// freeze is the promise of a member that it holds no data, which it keeps by refusing writes.
//
// A ring without data gets another table at once: every member makes the promise, then the ring is
// changed, then the members take writes again. A promise ends
//
//   - with a newer ring than the one for which it was made,
//   - or when all nodes that asked for it give it back,
//   - or when its time is over (isOver). Then this member has the register decide on some successor
//     of the ring. The change that was proposed because of the promise is that successor, or can
//     never be chosen any more. So no time limit matters for safety.
//
// A process that starts keeps what the one before it has promised.
type freeze struct {
	*shared
	change func(context.Context, func(*ring.Ring) (*ring.Ring, error)) (*ring.Ring, error)
	await  func(ctx context.Context, from ring.NodeID, epoch ring.Epoch) (*ring.Ring, error)
	made   chan struct{} // holds a token after a promise was made

	mu      sync.Mutex           // held while the promise is stored
	frozen  bool                 // guarded by mu
	epoch   ring.Epoch           // guarded by mu: of the ring for which the promise was made; see quorum.EpochOf
	renewed time.Time            // guarded by mu: when the promise was last asked for
	asked   map[ring.NodeID]bool // guarded by mu: the nodes that have the promise
	adopted time.Time            // guarded by mu: when the ring last changed
}

const (
	// freezeFor is how long a member keeps its promise in any case.
	freezeFor = 3 * time.Second
	// freezeLongest is how long it keeps the promise while it is connected to a node that has it.
	// Many nodes on few processors need seconds to answer, and partitions that move cost them more.
	freezeLongest = 20 * time.Second
	// awayAfter is how long the ring has to stay the same before a member that counts as dead is
	// not waited for.
	awayAfter = 5 * time.Second
	// connectWithin bounds the wait for the connections with members that have just been added.
	connectWithin = time.Second
)

// errHoldsData says that a member holds data, so that partitions have to move. Other members match
// the text.
var errHoldsData = errors.New("the node holds data")

// errTooSlow says that the promises took too long. Another attempt would too, so partitions move.
var errTooSlow = fmt.Errorf("%w, or is too slow to deny it", errHoldsData)

// errThawed says that a promise is for an older ring.
var errThawed = errors.New("the ring has changed while its members were asked to wait")

// handle registers the handlers.
func (f *freeze) handle() {
	f.made = make(chan struct{}, 1)
	f.calls.Handle(call.Freeze, f.serveFreeze)
	f.calls.Handle(call.Thaw, f.serveThaw)
}

// awaitMembers waits until all members of a ring can be asked. A promise of only some of them would
// cost each a flush of its disk for nothing.
func (f *freeze) awaitMembers(ctx context.Context, r *ring.Ring) error {
	late := time.After(connectWithin)
	for i := range r.Members {
		for m := &r.Members[i]; m.ID != f.self; {
			if m.State == ring.Removed || f.isAway(m.ID) {
				return errHoldsData // it may hold data
			}
			if f.calls.Connected(m.ID) {
				break
			}
			select {
			case <-time.After(adoptAgain):
			case <-ctx.Done():
				return ctx.Err()
			case <-late:
				return fmt.Errorf("%s is alive and cannot be reached yet", m.Name)
			}
		}
	}
	return nil
}

// ask asks all members for the promise, or gives it back, this member first. It waits for a third of
// the promise's time, which leaves the rest for the change of the ring.
func (f *freeze) ask(ctx context.Context, r *ring.Ring, method call.Method) error {
	ctx, cancel := context.WithTimeout(ctx, freezeLongest/3)
	defer cancel()
	body := binary.BigEndian.AppendUint64(nil, uint64(quorum.EpochOf(r)))
	if _, err := f.calls.Ask(ctx, f.self, method, body); err != nil {
		return err
	}
	errs := make([]error, len(r.Members))
	var wg sync.WaitGroup
	for i := range r.Members {
		if id := r.Members[i].ID; id != f.self {
			wg.Go(func() { _, errs[i] = f.calls.Ask(ctx, id, method, body) })
		}
	}
	wg.Wait()
	for i, err := range errs {
		if text, refused := call.Refusal(err); refused {
			if errs[i] = refusal(text); strings.HasSuffix(text, errHoldsData.Error()) {
				errs[i] = errHoldsData
			}
		} else if errors.Is(err, context.DeadlineExceeded) {
			errs[i] = errTooSlow
		}
	}
	return errors.Join(errs...)
}

// isAway reports whether a member is not about to connect. A member of a ring that is new here may
// be, and any member when this process has just begun.
func (f *freeze) isAway(id ring.NodeID) bool {
	f.mu.Lock()
	since := f.adopted
	f.mu.Unlock()
	if since.IsZero() {
		since = f.o.Began
	}
	return !f.calls.Connected(id) && f.o.Reach.State(id) == gossip.Dead && time.Since(since) > awayAfter
}

// decodeEpoch reads the body of call.Freeze and call.Thaw: an epoch, 8 bytes, big endian.
func decodeEpoch(body []byte) (ring.Epoch, error) {
	if len(body) != 8 {
		return 0, call.ErrMalformed
	}
	return ring.Epoch(binary.BigEndian.Uint64(body)), nil
}

// serveFreeze makes the promise. It waits for a ring that is on its way, because a refusal would
// make all members promise again.
func (f *freeze) serveFreeze(ctx context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	epoch, err := decodeEpoch(body)
	if err == nil && f.ring.Load() != nil {
		_, err = f.await(ctx, from, epoch)
	}
	if err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	switch r := f.ring.Load(); {
	case r == nil:
		return nil, fmt.Errorf("%w: node %s has no ring", errThawed, f.o.Self.Name)
	case quorum.EpochOf(r) != epoch:
		return nil, fmt.Errorf("%w: node %s has the ring of generation %d, epoch %d", errThawed, f.o.Self.Name, r.Generation, r.Epoch)
	}
	if !f.o.Replica.Freeze() {
		return nil, fmt.Errorf("%w: %w", ErrRefused, errHoldsData)
	}
	if !f.frozen || f.epoch != epoch {
		if err := f.dir.SaveFrozen(epoch); err != nil {
			if !f.frozen {
				f.o.Replica.Thaw()
			}
			return nil, err
		}
		f.asked = make(map[ring.NodeID]bool)
	}
	f.asked[from] = true
	f.frozen, f.epoch, f.renewed = true, epoch, time.Now()
	select {
	case f.made <- struct{}{}:
	default:
	}
	return nil, nil
}

// serveThaw takes the promise back from a node that will not use it.
func (f *freeze) serveThaw(_ context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	epoch, err := decodeEpoch(body)
	if err != nil {
		return nil, err
	}
	f.end(func() bool {
		if f.epoch == epoch {
			delete(f.asked, from)
		}
		return len(f.asked) == 0
	})
	return nil, nil
}

// changed notes that the ring has changed just now.
func (f *freeze) changed() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.adopted = time.Now()
}

// thaw ends a promise for an older ring than r.
func (f *freeze) thaw(r *ring.Ring) {
	f.end(func() bool { return f.epoch < quorum.EpochOf(r) })
}

// end takes writes again if over says that the promise has ended. It calls over with mu held.
func (f *freeze) end(over func() bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.frozen && over() {
		f.frozen = false
		f.o.Replica.Thaw()
		f.forget()
	}
}

// forget removes the file of the promise. A file that stays does little harm: it is for an older
// ring, or the node holds data at the next start, or the node refuses writes for freezeFor.
func (f *freeze) forget() {
	if err := f.dir.ForgetFrozen(); err != nil {
		f.log.Warn().Err(err).Msg("a promise that has ended stays on disk")
	}
}

// resume keeps a promise that the process before this one has made. It lasts until the ring has a
// successor, because it is not known which nodes may use it.
func (f *freeze) resume(r *ring.Ring) error {
	if r == nil {
		return nil
	}
	epoch, found, err := f.dir.Frozen()
	if err != nil || !found {
		return err
	}
	if epoch == 0 {
		epoch = quorum.EpochOf(r) // the file is damaged, and may be for this ring
	}
	if epoch != quorum.EpochOf(r) || !f.o.Replica.Freeze() {
		f.forget()
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	// No node has the id 0, so none gives the promise back.
	f.frozen, f.epoch, f.asked = true, epoch, map[ring.NodeID]bool{0: true}
	return nil
}

// isOver reports whether the time of the promise is over. The caller holds mu.
func (f *freeze) isOver() bool {
	age := time.Since(f.renewed)
	if age < freezeFor {
		return false
	}
	for id := range f.asked {
		if id == f.self || f.calls.Connected(id) {
			return age >= freezeLongest
		}
	}
	return true
}

// run ends promises whose time is over. It returns when the node ends.
func (f *freeze) run() {
	for frozen := true; ; { // the process before this one may have promised
		var look <-chan time.Time
		if frozen {
			look = time.After(freezeFor / 6)
		}
		select {
		case <-f.work.Done():
			return
		case <-f.made:
			frozen = true
			continue
		case <-look:
		}
		f.mu.Lock()
		frozen = f.frozen
		over, epoch := frozen && f.isOver(), f.epoch
		f.mu.Unlock()
		if !over {
			continue
		}
		// After this the proposed change is chosen, or another successor is. It is not enough to
		// see that nothing was chosen yet: a voter that has accepted the change may be asked later.
		_, err := f.change(f.work.Context(), func(r *ring.Ring) (*ring.Ring, error) {
			if quorum.EpochOf(r) != epoch {
				return r, nil
			}
			return ring.Renew(r)
		})
		f.log.Warn().Err(err).Uint64("epoch", uint64(f.ring.Epoch())).Msg("join did not finish; writes are refused until the next ring change commits")
		f.mu.Lock()
		f.renewed = time.Now() // where there is no majority
		f.mu.Unlock()
	}
}
