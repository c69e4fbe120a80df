package vclock

import (
	"slices"

	"kvstore/cluster/vclock/hlc"
)

// Exact dots serve clients that write repeatedly with the contexts that their writes returned. Node
// A has made events 1 and 2 of a key. The client has seen event 1, and its write becomes event 3:
//
//	stored at A    {A:3}          siblings (A,2), (A,3)
//	the client's   {A:1 +(A,3)}
//
// A vector {A:3} would cover (A,2), which the client has not seen, and its next write would drop
// that value. So the client's context contains its own event as an exact dot. If the client has
// seen all of A's events of the key, the plain vector covers the same, and is shorter.
//
// An object gets an exact dot only from such a context, when it does not hold the event itself. The
// dot records that the event was replaced. It is deleted as soon as the event arrives, because the
// vector that arrives with the event covers it.
//
// Both kinds are bounded by dropping the oldest dot, never by raising the vector. A context that
// covers too little keeps an extra value; one that covers too much loses a value. Dropping costs
// little: a client's own dot was replaced by the client's next write, and every object with that
// write knows it. Only Compare is affected: a context that has dropped dots is concurrent with the
// older one that has not.

// MaxDots bounds the exact dots after a write event, in the object and in the returned context.
// Each dot takes 22 characters of a token. A client reaches the bound by as many writes without a
// read, if other clients do the same.
const MaxDots = 32

// addDot makes c cover d and nothing else.
func (c *Context) addDot(d Dot) {
	if c.vectorCovers(d) {
		return
	}
	if i, found := slices.BinarySearchFunc(c.Dots, d, Dot.Compare); !found {
		c.Dots = slices.Insert(c.Dots, i, d)
	}
}

// pruneDots deletes the dots that the vector covers.
func (c *Context) pruneDots() {
	if len(c.Dots) > 0 {
		c.Dots = slices.DeleteFunc(c.Dots, c.vectorCovers)
	}
}

// lastOf returns the time of the latest event of a node that c knows.
func (c *Context) lastOf(node Incarnation) hlc.Timestamp {
	last := c.Floor
	if i, found := c.find(node); found {
		last = c.Entries[i].Time
	}
	for _, d := range c.Dots {
		if d.Node == node {
			last = max(last, d.Time)
		}
	}
	return last
}

// recordWrite updates a client's context c after its write event d. Before is the time of the
// node's previous event of the key. Above the bounds it drops the oldest entries.
func (c *Context) recordWrite(d Dot, before hlc.Timestamp) {
	if c.vectorCovers(Dot{d.Node, before}) {
		c.Add(d)
	} else {
		c.addDot(d)
	}
	c.forgetDots(MaxDots)
	for len(c.Entries) > MaxEntries {
		oldest := slices.MinFunc(c.Entries, Dot.Compare)
		c.Entries = slices.DeleteFunc(c.Entries, func(e Dot) bool { return e == oldest })
	}
}

// forgetDots drops the oldest dots until at most limit are left.
func (c *Context) forgetDots(limit int) {
	if n := len(c.Dots) - limit; n > 0 {
		c.Dots = slices.Delete(c.Dots, 0, n)
	}
}
