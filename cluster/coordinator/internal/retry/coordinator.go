package retry

import (
	"context"
	"sync"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/logged"
	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/op"
)

// Coordinator has the cases of a node. All methods may be called concurrently.
type Coordinator struct {
	node   *nodestate.Node
	logs   *logged.Coordinator
	writes *writes.Coordinator
	submit func(*op.Request)

	mu      sync.Mutex
	arrived map[message.KeyName][]*write // guarded by mu; a key has an entry while its case is open
}

// New returns a coordinator that begins its requests by submit.
func New(node *nodestate.Node, logs *logged.Coordinator, w *writes.Coordinator, submit func(*op.Request)) *Coordinator {
	return &Coordinator{node: node, logs: logs, writes: w, submit: submit, arrived: make(map[message.KeyName][]*write)}
}

// Take implements writes.Retries.
func (c *Coordinator) Take(lost writes.Lost) bool {
	key := message.KeyName{DB: lost.Home.DB, Name: string(lost.Home.Name)}
	w := &write{lost: lost, since: time.Now()}
	w.followed = lost.Request.Track.Leave() && lost.Request.Op != op.Transaction
	c.mu.Lock()
	defer c.mu.Unlock()
	waiting, isOpen := c.arrived[key]
	if !isOpen && !c.node.Tasks.Go(inflight.SizeOf(lost.Key, lost.Args), (&keyCase{c: c, name: key, key: lost.Home}).run) {
		return false
	}
	c.arrived[key] = append(waiting, w)
	return true
}

// collect adds the writes that have arrived for a case to those that it has. If there are none, the case is closed.
func (c *Coordinator) collect(key message.KeyName, open []*write) []*write {
	c.mu.Lock()
	defer c.mu.Unlock()
	if open, c.arrived[key] = append(open, c.arrived[key]...), nil; len(open) == 0 {
		delete(c.arrived, key)
	}
	return open
}

// completions is the owner of the requests of do.
type completions chan struct{}

// Complete implements op.Completer.
func (c completions) Complete(*op.Request) { c <- struct{}{} }

// do runs requests at the same time, and waits for them.
func (c *Coordinator) do(requests ...*op.Request) {
	done := make(completions, len(requests))
	for _, r := range requests {
		r.Done = done
		c.submit(r)
	}
	c.node.Options.EndTurn()
	for range requests {
		<-done
	}
}

// within returns a context that also ends with the node.
func (c *Coordinator) within(d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(c.node.Tasks.Context(), d)
}
