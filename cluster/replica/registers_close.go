package replica

import (
	"errors"
	"sync/atomic"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// A replicated log begins only from equal copies. So each member closes its registers while the copies are compared; see
// package transition.

// ErrRegistersClosed refuses a write until the next ring.
var ErrRegistersClosed = errors.New("the cluster switches to replicated logs")

// closure says whether the registers are closed. Its epochs only grow, so a late call changes nothing.
type closure struct {
	closedIn, latest atomic.Uint64
	next             atomic.Uint32 // the ring.Agreement that follows
}

// CloseRegisters refuses all records that pass the logs of an agreement with ErrRegistersClosed, but for those of logs and of
// anti-entropy. That lasts until PassRing gets a later epoch. No such write is in progress when it returns.
func (r *Replica) CloseRegisters(epoch ring.Epoch, next ring.Agreement) {
	r.closure.next.Store(uint32(next))
	r.Exclusively(func() { r.closure.closedIn.Store(max(r.closure.closedIn.Load(), uint64(epoch))) })
}

// PassRing says that requests go by the ring of an epoch.
func (r *Replica) PassRing(epoch ring.Epoch) { r.closure.latest.Store(uint64(epoch)) }

// isClosed reports whether CloseRegisters refuses a record, which may be nil.
func (r *Replica) isClosed(db uint8, record []byte) bool {
	closedIn := r.closure.closedIn.Load()
	if closedIn == 0 || closedIn < r.closure.latest.Load() {
		return false
	}
	return PassesLog(ring.Agreement(r.closure.next.Load()), db, len(record) > 0 && vclock.IsStrict(record))
}

// isOfComparison reports whether a task brings a record by anti-entropy.
func isOfComparison(t Applier) bool {
	switch t := t.(type) {
	case *repairTask:
		return true
	case *awaitedTask:
		return t.isWhole
	}
	return false
}
