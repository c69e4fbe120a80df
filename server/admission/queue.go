package admission

import (
	"cmp"
	"container/heap"
	"time"
)

// Client is one connection in one lane.
type Client struct {
	// Wake is called when a wait is over, on any goroutine. It must not block, or call the gate.
	Wake func()

	at     *Gate   // where it has asked last
	credit Ticket  // what it may begin without asking; the window counts that already
	wants  int     // while it waits
	start  float64 // the virtual time from which its next turn is due
	number uint64  // orders clients with the same end
	place  int     // in the queue, from 1; 0 if it does not wait
	since  time.Time
}

// end returns the virtual time at which the turn of a waiting client would end.
func (c *Client) end() float64 { return c.start + float64(c.wants) }

// queue has the waiting clients, in a heap by their end.
type queue struct {
	clients []*Client
	now     float64 // virtual time: the work that each busy client has been allowed
	joined  uint64
}

func (q *queue) join(c *Client) {
	q.joined++
	c.start, c.number = max(c.start, q.now), q.joined
	heap.Push(q, c)
}

// next removes the client whose turn it is.
func (q *queue) next() *Client {
	c := heap.Pop(q).(*Client)
	if c.start > q.now {
		q.now = c.start
	} else { // time passes even if new clients take all turns, so that the others get theirs
		q.now += float64(c.wants) / float64(4*(q.Len()+1))
	}
	c.start = q.now + float64(c.wants)
	return c
}

func (q *queue) remove(c *Client) { heap.Remove(q, c.place-1) }

// The methods below implement heap.Interface.

func (q *queue) Len() int { return len(q.clients) }

func (q *queue) Less(i, j int) bool {
	a, b := q.clients[i], q.clients[j]
	return cmp.Or(cmp.Compare(a.end(), b.end()), cmp.Compare(a.number, b.number)) < 0
}

func (q *queue) Swap(i, j int) {
	q.clients[i], q.clients[j] = q.clients[j], q.clients[i]
	q.clients[i].place, q.clients[j].place = i+1, j+1
}

func (q *queue) Push(c any) {
	q.clients = append(q.clients, c.(*Client))
	c.(*Client).place = len(q.clients)
}

func (q *queue) Pop() any {
	last := len(q.clients) - 1
	c := q.clients[last]
	q.clients[last], q.clients, c.place = nil, q.clients[:last], 0
	return c
}
