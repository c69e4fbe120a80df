package push

import (
	"github.com/tidwall/redcon"

	"kvstore/resp"
	"kvstore/storage/budget"
)

// itemKind says what an item tells.
type itemKind uint8

const (
	itemMessage        itemKind = iota // data is a message of subscription.Encode
	itemKey                            // data is a key that has changed
	itemBroadcast                      // the same for a key with a tracked prefix
	itemAllKeys                        // any key may have changed
	itemBrokenRedirect                 // data is the ID of a client that is gone, in RESP
)

// item is something that waits to be sent to a client.
type item struct {
	data       []byte // shared with other clients
	from       *subscription
	prefix     int32 // length of the prefix of an itemBroadcast
	kind       itemKind
	redirected bool // it is for another client
}

const (
	// itemSize is what an item counts for besides its data.
	itemSize = 40
	// maxLag is how far an event loop may fall behind before publishers wait. Otherwise publishers
	// on other loops could overflow the inbox of a client that reads promptly.
	maxLag = 512 << 10
	// longQueue is the size from which a client is closed when memory is short.
	longQueue = 16 << 10
	// maxIdleItems bounds the storage that an empty inbox keeps.
	maxIdleItems = 1024
	// maxBroadcast bounds the keys of one invalidation.
	maxBroadcast = 1024
)

// inbox is the queue of a client's items. Client.mu guards it.
type inbox struct {
	items     []item // items[head:] wait
	head      int
	queued    int // their size
	state     inboxState
	hasMissed bool // it was discarded because a message may not have reached this node
}

type inboxState uint8

const (
	inboxFlowing   inboxState = iota
	inboxLagging              // more than maxLag waits for the event loop
	inboxPostponed            // the items wait for the client
	inboxDiscarded            // the items are lost, and no more are taken
)

// enter changes the state of the inbox. The caller holds mu.
func (c *Client) enter(next inboxState) {
	switch {
	case c.state == next, c.state == inboxDiscarded:
		return
	case c.state == inboxLagging:
		c.broker.lagging.Add(-1)
	case next == inboxLagging:
		c.broker.lagging.Add(1)
	}
	c.state = next
}

// discard drops the items. The caller holds mu.
func (c *Client) discard() {
	c.enter(inboxDiscarded)
	c.items, c.head, c.queued = nil, 0, 0
}

// put adds an item to the inbox.
func (c *Client) put(it item) {
	c.mu.Lock()
	wake := c.queued == 0
	switch {
	case c.state == inboxDiscarded:
		wake = false
	case int64(c.queued) > c.broker.limit.Load(), c.isInTheWay(len(it.data)):
		c.discard()
		wake = true
	default:
		c.items = append(c.items, it)
		if c.queued += len(it.data) + itemSize; c.queued > maxLag && c.state == inboxFlowing {
			c.enter(inboxLagging)
		}
	}
	c.mu.Unlock()
	if wake {
		c.wake()
	}
}

// isInTheWay reports whether the client does not read a long queue, and memory is too short for more bytes.
// It asks for a large reservation now and then, so that it leaves room to small requests. The caller holds mu.
func (c *Client) isInTheWay(bytes int) bool {
	if c.state != inboxPostponed || c.queued < longQueue {
		return false
	}
	if (c.queued+bytes+itemSize)/budget.Large > c.queued/budget.Large {
		bytes = budget.Large
	}
	return budget.TryReserve(min(bytes+itemSize, budget.Large)) != nil
}

// NextBytes returns about how many bytes Drain appends for a room.
func (c *Client) NextBytes(room int) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.queued == 0 {
		return 0
	}
	return max(min(c.queued, room), len(c.items[c.head].data))
}

// Queued returns the size of the inbox.
func (c *Client) Queued() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.queued
}

// Overflowed reports whether items were lost because the client reads too slowly.
func (c *Client) Overflowed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state == inboxDiscarded && !c.hasMissed
}

// IsBroken reports whether items may be lost, for whatever reason. The connection must then be closed.
func (c *Client) IsBroken() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state == inboxDiscarded
}

// Postpone says that the next Drain depends on the client, so publishers must not wait for it.
func (c *Client) Postpone() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.enter(inboxPostponed)
}

// Drain appends items in RESP until out has grown by room bytes. It reports whether items are left.
// The client is not woken for those.
func (c *Client) Drain(out []byte, proto uint8, room int) (_ []byte, more bool) {
	first := byte('*')
	if proto >= 3 {
		first = '>'
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for end := len(out) + room; c.head < len(c.items) && len(out) < end; {
		batch := c.items[c.head : c.head+1]
		switch it := &batch[0]; {
		case it.kind == itemMessage:
			if it.from.inHub != nil {
				out = append(append(out, first), it.data...)
			}
		case proto >= 3 || it.redirected && c.Subscribed(): // RESP2 has no other way to push
			batch = sameBroadcast(c.items[c.head:])
			out = appendInvalidation(out, proto, batch)
		}
		for i := range batch {
			c.queued -= len(batch[i].data) + itemSize
		}
		c.head += len(batch)
	}
	if 2*c.head >= len(c.items) {
		n := copy(c.items, c.items[c.head:])
		clear(c.items[n:])
		if c.items, c.head = c.items[:n], 0; n == 0 && cap(c.items) > maxIdleItems {
			c.items = nil
		}
	}
	c.enter(inboxFlowing)
	return out, c.queued > 0
}

// sameBroadcast returns the first item, and the following ones for the same prefix.
func sameBroadcast(items []item) []item {
	first, n := &items[0], 1
	for ; first.kind == itemBroadcast && n < min(len(items), maxBroadcast); n++ {
		if it := &items[n]; it.kind != itemBroadcast || string(it.data[:it.prefix]) != string(first.data[:first.prefix]) {
			break
		}
	}
	return items[:n]
}

// appendInvalidation appends one message for the items.
func appendInvalidation(out []byte, proto uint8, items []item) []byte {
	switch {
	case items[0].kind == itemBrokenRedirect:
		return append(append(out, ">2\r\n$21\r\ntracking-redir-broken\r\n"...), items[0].data...)
	case proto >= 3:
		out = append(out, ">2\r\n$10\r\ninvalidate\r\n"...)
	default:
		out = append(out, "*3\r\n$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n"...)
	}
	if items[0].kind == itemAllKeys {
		return resp.AppendNull(out, proto)
	}
	out = redcon.AppendArray(out, len(items))
	for i := range items {
		out = resp.AppendBulk(out, items[i].data)
	}
	return out
}
