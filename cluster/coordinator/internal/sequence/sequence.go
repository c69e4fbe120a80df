// Package sequence keeps the order of commits beyond the locks of their keys.
//
// A transaction joins the queues of its keys while it holds them. Its Place is first once all earlier places with a
// common key have left. A place joins all its queues at once, so no two wait for each other.
//
// All methods may be called concurrently.
package sequence

import (
	"slices"
	"sync"

	"kvstore/cluster/ring"
)

// Queues has a queue for each key with a place. The zero value is empty.
type Queues struct {
	mu    sync.Mutex
	byKey map[ring.Token][]*Place // guarded by mu
}

// Place is a transaction in the queues of its keys.
type Place struct {
	queues *Queues
	first  chan struct{}
	keys   []ring.Token // guarded by Queues.mu; nil once it has left
	behind int          // guarded by Queues.mu: the queues in which it is not first
}

// Join returns a place behind all others of some keys. It keeps the slice.
func (q *Queues) Join(keys []ring.Token) *Place {
	slices.Sort(keys)
	p := &Place{queues: q, first: make(chan struct{}), keys: slices.Compact(keys)}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.byKey == nil {
		q.byKey = make(map[ring.Token][]*Place)
	}
	for _, key := range p.keys {
		queue := q.byKey[key]
		q.byKey[key], p.behind = append(queue, p), p.behind+min(len(queue), 1)
	}
	if p.behind == 0 {
		close(p.first)
	}
	return p
}

// First returns a channel that is closed once the place is first in all its queues.
func (p *Place) First() <-chan struct{} { return p.first }

// Leave gives the place up, whether it is first or not. Further calls do nothing.
func (p *Place) Leave() {
	q := p.queues
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, key := range p.keys {
		switch queue := q.byKey[key]; {
		case len(queue) == 1:
			delete(q.byKey, key)
		case queue[0] != p:
			q.byKey[key] = slices.DeleteFunc(queue, func(other *Place) bool { return other == p })
		default:
			q.byKey[key] = queue[1:]
			if queue[1].behind--; queue[1].behind == 0 {
				close(queue[1].first)
			}
		}
	}
	p.keys = nil
}
