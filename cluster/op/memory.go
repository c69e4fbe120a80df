package op

import (
	"kvstore/cluster/types/collection"
	"kvstore/storage/budget"
	"kvstore/storage/vary"
)

const (
	// replyCopies is how often a reply that is not paged may be held: while it grows, by its transaction,
	// and by a script or a message.
	replyCopies = 4
	// storeCopies is how often a stored value is held: encoded, in the log, and in messages.
	storeCopies = 4
	// LargeReply is what a reply of Large bytes reserves.
	LargeReply = replyCopies * Large
)

// Reserver is an Opener that reserves the memory of its calls itself.
type Reserver interface {
	Reserve(bytes int) error
}

// Reserve reserves memory that the operation is about to allocate. If there is none, it ends the run by a
// panic, as Collection does.
func (c *Call) Reserve(bytes int) {
	if bytes < vary.Unreserved.Or(budget.Small) {
		return
	}
	if r, ok := c.opener.(Reserver); ok {
		collection.Require(r.Reserve(bytes))
	} else {
		collection.Require(budget.Reserve(bytes))
	}
}

// ReserveReply is Reserve for a reply of about so many bytes, with its copies.
func (c *Call) ReserveReply(bytes int) {
	if bytes >= vary.Unreserved.Or(budget.Small) {
		c.Reserve(replyCopies * bytes)
	}
}

// ReserveElements is ReserveReply for n elements of the opened collection.
func (c *Call) ReserveElements(n int) {
	const perElement = 16 // its frame in the reply
	if n > 0 && c.copy.Len() > 0 {
		c.ReserveReply(n * (c.copy.Bytes()/c.copy.Len() + perElement))
	}
}

// reserveEffect reserves what storing the effect will take. The server has reserved for the arguments.
func (c *Run) reserveEffect() {
	size := 0
	switch c.effect {
	case Puts:
		size = storeCopies * len(c.newValue)
	case Expires:
		size = storeCopies * len(c.Value)
	case Edits:
		size = c.copy.EditMemory()
	}
	if size < budget.Large {
		return
	}
	for _, a := range c.Args {
		size -= storeCopies * len(a)
	}
	c.Reserve(size)
}
