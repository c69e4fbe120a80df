package pace

import "time"

// Load describes how busy a node is. All background work slows down by this one signal.
type Load struct {
	Requests float64       // of clients, per second
	Waiting  int           // number of requests that wait for other nodes
	Late     time.Duration // recent scheduling delay of the node's goroutines
	Pressed  bool          // writes wait until the disk has caught up
}

// Busy reports whether clients need the whole node.
func (l Load) Busy() bool { return l.pilesUp() || l.Late >= lateSome }

// pilesUp reports whether requests wait for other nodes or for the disk.
func (l Load) pilesUp() bool { return l.Waiting > waitingSome || l.Pressed }

// Serves reports whether there is client traffic for which to slow down.
func (l Load) Serves() bool { return l.Requests >= idleRequests }

// Suffers reports whether clients notice the load already.
func (l Load) Suffers() bool { return l.Late >= lateMuch || l.Pressed }

const (
	// idleRequests is the number of requests a second below which client traffic is ignored.
	idleRequests = 50
	// lateSome is a scheduling delay that clients begin to notice. At lateMuch they suffer.
	lateSome, lateMuch = 2 * time.Millisecond, 20 * time.Millisecond
	// waitingSome requests under way mean a busy node. A few thousand requests a second do not
	// reach this number.
	waitingSome = 64
)
