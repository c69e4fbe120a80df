package admission

import (
	"cmp"
	"container/heap"
	"container/list"
	"time"
)

// Client is one connection in one lane.
type Client struct {
	// Wake is called when a wait is over, on any goroutine. It must not block, or call the gate.
	Wake func()

	at     *Gate         // where it has asked last
	credit Ticket        // what it may begin without asking; the window counts that already
	wants  int           // while it waits
	start  float64       // the virtual time from which its next turn is due
	number uint64        // orders clients with the same end
	place  int           // in the heap of the queue, from 1, or 0
	passed *list.Element // in the stale clients of the queue, or nil
	since  time.Time
}

func (c *Client) isWaiting() bool { return c.place != 0 || c.passed != nil }

// end returns the virtual time at which the turn of a waiting client would end.
func (c *Client) end() float64 { return c.start + float64(c.wants) }

// queue has the waiting clients.
type queue struct {
	fresh    byEnd
	stale    list.List // the clients that were stale at their turn, in that order
	patience patience
	began    time.Time // since when clients have waited without a break
	now      float64   // virtual time: the work that each busy client has been allowed
	joined   uint64
}

func (q *queue) len() int { return len(q.fresh) + q.stale.Len() }

// hasLastedSince reports whether clients have waited at every moment since a time.
func (q *queue) hasLastedSince(t time.Time) bool { return q.len() > 0 && !q.began.After(t) }

func (q *queue) join(c *Client) {
	if q.len() == 0 {
		q.began = c.since
	}
	q.joined++
	c.start, c.number = max(c.start, q.now), q.joined
	heap.Push(&q.fresh, c)
}

// next removes the client whose turn it is.
func (q *queue) next(now time.Time) *Client {
	c := q.choose(now)
	if q.remove(c); c.start > q.now {
		q.now = c.start
	} else { // time passes even if new clients take all turns, so that the others get theirs
		q.now += float64(c.wants) / float64(4*(q.len()+1))
	}
	c.start = q.now + float64(c.wants)
	return c
}

// choose passes over the stale clients. Each of them goes first once it is stale no more. If only stale ones wait, the
// last has the best chance.
func (q *queue) choose(now time.Time) *Client {
	if first := q.stale.Front(); first != nil && !q.patience.isStale(first.Value.(*Client).since, now) {
		return first.Value.(*Client)
	}
	for len(q.fresh) > 0 {
		c := q.fresh[0]
		if !q.patience.isStale(c.since, now) {
			return c
		}
		q.remove(c)
		c.passed = q.stale.PushBack(c)
	}
	return q.stale.Back().Value.(*Client)
}

func (q *queue) remove(c *Client) {
	if c.passed == nil {
		heap.Remove(&q.fresh, c.place-1)
		return
	}
	q.stale.Remove(c.passed)
	c.passed = nil
}

// byEnd is a heap of clients. It implements heap.Interface.
type byEnd []*Client

func (h byEnd) Len() int { return len(h) }

func (h byEnd) Less(i, j int) bool {
	return cmp.Or(cmp.Compare(h[i].end(), h[j].end()), cmp.Compare(h[i].number, h[j].number)) < 0
}

func (h byEnd) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].place, h[j].place = i+1, j+1
}

func (h *byEnd) Push(c any) {
	*h = append(*h, c.(*Client))
	c.(*Client).place = len(*h)
}

func (h *byEnd) Pop() any {
	last := len(*h) - 1
	c := (*h)[last]
	(*h)[last], *h, c.place = nil, (*h)[:last], 0
	return c
}
