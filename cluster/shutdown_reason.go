package cluster

import (
	"strings"
	"sync/atomic"

	"kvstore/cluster/datadir"
	"kvstore/cluster/ring"
)

// ending is the reason for which the process has to end, and the identity of the directory
// afterwards.
type ending struct {
	reasons   chan error  // takes the first reason; see Node.Refused
	rejected  atomic.Bool // there is a reason
	rejoins   atomic.Bool // the node was removed automatically
	left      atomic.Bool // the node was decommissioned, and has left
	successor atomic.Pointer[datadir.Identity]
}

func newEnding() *ending { return &ending{reasons: make(chan error, 1)} }

// giveUp has the process end. Only the first reason counts.
func (e *ending) giveUp(why error) {
	// Other nodes give their reasons as text, by handshake or in the answer to a join.
	if strings.HasSuffix(why.Error(), ring.AutoRemoved) {
		e.rejoins.Store(true)
		why = ErrRejoin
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
