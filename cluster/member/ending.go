package member

import (
	"errors"
	"strings"
	"sync/atomic"

	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// Errors of View.Open and Member.Refused that a person has to act on.
var (
	// ErrOtherCluster: the directory belongs to a cluster of another name.
	ErrOtherCluster = errors.New("the directory belongs to another cluster")
	// ErrOldPlace is no refusal. The ring already has a member of this name, and the directory was
	// emptied or is an old state of itself. The directory is now that member's. A node that is
	// started with it runs in a new incarnation, and the other replicas fill it.
	ErrOldPlace = errors.New("the node takes its old place in the ring")
	// ErrRejoin is no refusal either. The node was removed automatically, or has joined removed members.
	// A node that is started with its directory deletes the data there, and joins as a new one.
	ErrRejoin = errors.New("the node " + ring.AutoRemoved)
	// ErrPlaceTaken: the node's place in the ring is that of another directory; the text says what
	// to do.
	ErrPlaceTaken = errors.New("this directory has no place in the ring")
	// ErrNoPart: the node has left the cluster or was removed from it; the text says what to do.
	ErrNoPart = errors.New("the node has no part in the cluster")
	// ErrLeft comes with ErrNoPart when the node was decommissioned, has handed over its data, and
	// has left.
	ErrLeft = errors.New("it was decommissioned")
	// ErrRefused: the cluster does not take the node in; the text has the cluster's reason.
	ErrRefused = call.ErrRefused
)

// joinedRemoved is the ErrRejoin of a node that only removed members have added.
type joinedRemoved struct{}

func (joinedRemoved) Error() string { return "the node has joined members that a recovery had removed" }

func (joinedRemoved) Unwrap() error { return ErrRejoin }

// ending is the reason for which the process has to end, and the identity of the directory
// afterwards.
type ending struct {
	reasons   chan error  // takes the first reason; see Member.Refused
	rejected  atomic.Bool // there is a reason
	rejoins   atomic.Bool // the reason is ErrRejoin
	left      atomic.Bool // the node was decommissioned, and has left
	successor atomic.Pointer[datadir.Identity]
}

func newEnding() *ending { return &ending{reasons: make(chan error, 1)} }

// giveUp has the process end. Only the first reason counts.
func (e *ending) giveUp(why error) {
	// Other nodes give their reasons as text, by handshake or in the answer to a join.
	if strings.HasSuffix(why.Error(), ring.AutoRemoved) {
		why = ErrRejoin
	}
	if errors.Is(why, ErrRejoin) {
		e.rejoins.Store(true)
	}
	e.rejected.Store(true)
	select {
	case e.reasons <- why:
	default:
	}
}

// leave has the process end because the node was decommissioned.
func (e *ending) leave(why error) {
	e.left.Store(true)
	e.giveUp(why)
}

// succeed sets the identity of the directory for the next process.
func (e *ending) succeed(id datadir.Identity) { e.successor.Store(&id) }

// hasSuccessor reports whether the directory belongs to another node from the next process on.
func (e *ending) hasSuccessor() bool { return e.successor.Load() != nil }

// last returns the identity that the next process finds.
func (e *ending) last(id datadir.Identity) datadir.Identity {
	if next := e.successor.Load(); next != nil {
		id = *next
	}
	id.Clean, id.Left, id.AutoRemoved = true, e.left.Load(), e.rejoins.Load()
	return id
}
