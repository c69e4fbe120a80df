package inflight

import (
	"sync/atomic"
	"time"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/pieces"
)

// Call lets a goroutine wait for the answers of one node, one at a time. The goroutine sends the requests
// itself, with the ID of the call. Once the connection is lost, the call stays broken.
type Call struct {
	table   *Table
	node    ring.NodeID
	id      uint64
	decode  Decoder
	answers chan callAnswer
	broken  atomic.Bool
	running atomic.Bool   // see IsRunning
	awaited atomic.Uint64 // the number of the request under way; 0 for none
	got     riders
}

// Decoder returns the number of the request that a message answers, and the rest of its body. An error answers
// whichever request is under way.
type Decoder func(m *wire.Message) (number uint64, body []byte, err error)

type callAnswer struct {
	body []byte
	err  error
}

// Open adds the call to a table, until Close. It is broken at once if the table is closed.
func (c *Call) Open(table *Table, node ring.NodeID, decode Decoder) {
	c.table, c.node, c.decode, c.answers = table, node, decode, make(chan callAnswer, 1)
	var ok bool
	if c.id, ok = table.AddBegun(c, 0); !ok {
		c.broken.Store(true)
	}
}

// Close removes the call from its table.
func (c *Call) Close() { c.table.Remove(c.id) }

// Expect comes before a request with a number above 0 is sent. It returns the ID for the message.
func (c *Call) Expect(number uint64) (id uint64) {
	c.running.Store(false)
	c.awaited.Store(number)
	return c.id
}

// Fail ends a request that could not be sent. Await returns the error.
func (c *Call) Fail(err error) { c.answer(c.awaited.Load(), nil, err) }

// IsBroken reports whether the node was lost or given up.
func (c *Call) IsBroken() bool { return c.broken.Load() }

// IsRunning reports whether the node has sent wire.Running since the last look.
func (c *Call) IsRunning() bool { return c.running.Swap(false) }

// Await returns the answer to the request under way, or message.ErrPeerLost. Each time that wait has passed, it
// asks longer for the next wait. If that is not above 0, it gives the node up.
func (c *Call) Await(wait time.Duration, longer func() time.Duration) (body []byte, err error) {
	late := time.NewTimer(wait)
	defer late.Stop()
	for {
		select {
		case a := <-c.answers:
			return a.body, a.err
		case <-late.C:
			if len(c.answers) > 0 { // the caller may have waited for something else first
				continue
			}
			if wait = longer(); wait > 0 {
				late.Reset(wait)
			} else {
				c.Lost(c.id, c.node)
			}
		}
	}
}

// answer ends a request, if it is under way.
func (c *Call) answer(number uint64, body []byte, err error) {
	if number != 0 && c.awaited.CompareAndSwap(number, 0) {
		select {
		case c.answers <- callAnswer{body, err}:
		default: // the caller has gone on without taking the answer before
		}
	}
}

// Receive implements Waiter.
func (c *Call) Receive(_ uint64, _ ring.NodeID, m *wire.Message) {
	if m.Status == wire.Running {
		c.running.Store(true)
	} else if number, body, err := c.decode(m); err != nil {
		c.Fail(err)
	} else if number == c.awaited.Load() {
		c.answer(number, pieces.Clone(body), nil)
	}
}

// Lost implements Waiter.
func (c *Call) Lost(_ uint64, node ring.NodeID) {
	if node == c.node {
		c.broken.Store(true)
		c.Fail(message.ErrPeerLost)
	}
}

// Wake implements Waiter. The only deadline is the end of this node.
func (c *Call) Wake(id uint64, why Reason) {
	if why == WakeDeadline {
		c.Lost(id, c.node)
	}
}
