package transition

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"kvstore/cluster/internal/work"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/config/profile"
)

// Registers may hold records that no majority has decided, and a replicated log begins only from equal copies. So all
// partitions switch at once, while all members are up. That takes two rings:
//
//	check, drain, compare   while clients write, so that little is left to do
//	pause                   commands on strict keys wait, and those under way end
//	ring.BeginSwitch        by this ring no journal gets an entry; the journals are emptied
//	close                   no member stores a strict record any more, unless a comparison brings it
//	compare, flush          all copies are equal, and stay so after a power failure
//	ring.EndSwitch          is chosen only as the next ring
//
// Safety rests on the last three steps. The pause only spares clients an error. It comes before the first ring, for
// which a transaction would otherwise wait with a pause of its own. Any other ring ends the attempt, and the registers
// go on. A member that starts in the first ring is closed, because the second one may have been chosen.

const (
	// An attempt has firstLimit for its steps during the pause. That doubles with each failure, up to lastLimit.
	firstLimit, lastLimit = time.Second, 4 * time.Second
	// restFactor is the time between two attempts, over the time for which the first has held clients up.
	restFactor = 10
)

// Logs is what the switch needs of a node that can have replicated logs. All fields are required.
type Logs struct {
	// Check returns nil once the upgrade is final.
	Check func() error
	// Pause lets the commands on strict keys wait at all members, until resume.
	Pause         func(context.Context) (resume func(), err error)
	EmptyJournals func(context.Context, *ring.Ring) error
	// AwaitWrites returns nil once the strict writes that this node has stored have their answers.
	AwaitWrites func(context.Context) error
	// Close closes the registers of this node for as long as it goes by a ring.
	Close func(*ring.Ring)
	Flush func() error
}

// switcher is the state of the switch.
type switcher struct {
	adopted  chan struct{} // holds a token when the node has a new ring
	closedIn atomic.Uint64 // the epoch of the last stepClose in this process
}

// isSwitchDue reports whether a ring, which may be nil, should have logs and has none.
func (k *Keeper) isSwitchDue(r *ring.Ring) bool {
	return k.o.Logs != nil && r != nil && lacksLogs(r)
}

func lacksLogs(r *ring.Ring) bool { return r.Profile != profile.None && !r.Agreement.HasLogs() }

// RunSwitch makes attempts while this node is the first voter, and ends those of a node that has failed. It returns when
// the node ends.
func (k *Keeper) RunSwitch() {
	ctx, pause := k.o.Work.Context(), work.Backoff{Least: retrySoon, Most: retrySeldom}
	for limit, notBefore := firstLimit, time.Now(); ctx.Err() == nil; {
		var due <-chan time.Time
		switch r := k.o.Ring(); {
		case !k.isSwitchDue(r):
		case r.Agreement == ring.Switching:
			k.watchAttempt(ctx, r)
			continue
		case k.isFirstVoter(r):
			due = time.After(max(pause.Next(), time.Until(notBefore)))
		}
		select {
		case <-ctx.Done():
		case <-k.switcher.adopted:
			pause.Reset()
		case <-due:
			held, err := k.attemptSwitch(ctx, limit)
			if k.note(ctx, err); held > 0 {
				limit, notBefore = min(2*limit, lastLimit), time.Now().Add(restFactor*held)
			}
		}
	}
}

// watchAttempt ends an attempt that this process does not make, unless it ends in time by itself.
func (k *Keeper) watchAttempt(ctx context.Context, begun *ring.Ring) {
	overdue := time.Now().Add(lastLimit + rand.N(time.Second)) // so that few members propose at once
	for work.Sleep(ctx.Done(), retrySoon) && !k.o.Ring().NewerThan(begun) {
		if k.isFirstVoter(begun) || k.checkConnected(begun) != nil || time.Now().After(overdue) {
			k.abortSwitch(ctx, begun)
		}
	}
}

// attemptSwitch returns for how long it has held clients up.
func (k *Keeper) attemptSwitch(ctx context.Context, limit time.Duration) (held time.Duration, _ error) {
	r := k.o.Ring()
	if err := k.approachSwitch(ctx, r); err != nil {
		return 0, err
	}
	began := time.Now()
	resume, err := k.o.Logs.Pause(ctx) // it may wait for its turn, and has limits of its own
	if err != nil {
		return time.Since(began), err
	}
	defer resume()
	began = time.Now()
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if err = k.switchPaused(ctx, limited, r); err != nil && limited.Err() != nil {
		err = fmt.Errorf("the last attempt was given up after %v: %w", limit, err)
	}
	return time.Since(began), err
}

// switchPaused takes the steps during the pause. limited bounds all but the last change of the ring.
func (k *Keeper) switchPaused(ctx, limited context.Context, r *ring.Ring) error {
	begun, err := k.o.Change(limited, func(now *ring.Ring) (*ring.Ring, error) {
		if now.NewerThan(r) {
			return nil, ring.ErrStale
		}
		return ring.BeginSwitch(now)
	})
	if err != nil { // if that ring is chosen after all, watchAttempt ends it
		return err
	}
	if err = k.makeEqual(limited, begun); err == nil {
		_, err = k.o.Change(ctx, func(now *ring.Ring) (*ring.Ring, error) {
			if now.Agreement.HasLogs() { // the register has completed this proposal
				return now, nil
			}
			return ring.EndSwitch(now, begun)
		})
	}
	if err != nil {
		k.abortSwitch(ctx, begun)
	}
	spreading, stop := context.WithTimeout(ctx, retrySoon)
	defer stop()
	_ = k.askAll(spreading, k.o.Ring(), stepAdopt) // the clients of a member that is still closed would have to try again
	return err
}

// approachSwitch takes the steps during which clients write.
func (k *Keeper) approachSwitch(ctx context.Context, r *ring.Ring) error {
	if err := k.o.Logs.Check(); err != nil {
		return err
	}
	if len(r.Transfers) > 0 {
		return errMoving
	}
	if err := k.checkConnected(r); err != nil {
		return err
	}
	for _, step := range []byte{stepCheck, stepDrain} {
		if err := k.askAll(ctx, r, step); err != nil {
			return err
		}
	}
	return k.compare(ctx, r)
}

// makeEqual takes the steps between the two rings.
func (k *Keeper) makeEqual(ctx context.Context, begun *ring.Ring) error {
	if err := k.o.Logs.EmptyJournals(ctx, begun); err != nil {
		return err
	}
	for _, step := range []byte{stepAwaitWrites, stepClose} {
		if err := k.askAll(ctx, begun, step); err != nil {
			return err
		}
	}
	if err := k.compare(ctx, begun); err != nil {
		return err
	}
	return k.askAll(ctx, begun, stepFlush)
}

// abortSwitch ends an attempt, unless its ring has a successor already. If that fails, watchAttempt tries again.
func (k *Keeper) abortSwitch(ctx context.Context, begun *ring.Ring) {
	_, _ = k.o.Change(ctx, func(r *ring.Ring) (*ring.Ring, error) {
		if r.NewerThan(begun) {
			return r, nil
		}
		return ring.Renew(r)
	})
}

// serveSwitch takes a step for a node that goes by the ring of an epoch. r is that one, or a later one.
func (k *Keeper) serveSwitch(ctx context.Context, step byte, r *ring.Ring, epoch ring.Epoch) error {
	switch logs := k.o.Logs; {
	case logs == nil:
		return errors.New("it keeps its registers")
	case step == stepCheck:
		return logs.Check()
	case step == stepAdopt:
		return nil
	case quorum.EpochOf(r) != epoch || r.Agreement != ring.Switching:
		return ring.ErrStale
	case step == stepAwaitWrites:
		return logs.AwaitWrites(ctx)
	case step == stepClose:
		logs.Close(r)
		k.switcher.closedIn.Store(uint64(epoch))
		return nil
	case step == stepFlush && k.switcher.closedIn.Load() != uint64(epoch): // it may have lost what the comparison has brought
		return errors.New("it has restarted")
	case step == stepFlush:
		return logs.Flush()
	}
	return call.ErrMalformed
}

// switchStatus is Status for a ring that lacks its logs.
func (k *Keeper) switchStatus(r *ring.Ring) string {
	if k.o.Logs.Check() != nil { // the status of the upgrade says so
		return ""
	}
	otherwise := fmt.Sprintf("%s has the replicas compared, and its status says more", r.Member(r.Voters()[0]).Name)
	if len(r.Transfers) > 0 {
		otherwise = errMoving.Error()
	}
	return "all partitions wait for their replicated logs, and get them by themselves: " + k.waitsFor(r, otherwise)
}
