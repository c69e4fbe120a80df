package merkle

import (
	"errors"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/internal/work"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
)

// An exchange with a node is followed by a rest of restFactor times its duration, within these
// bounds. So a node that answers slowly is asked less often, for more introductions at once.
// Requests wait for introductions, and a small cluster has few that could share an exchange. So the
// upper bound grows with the members.
const (
	restFactor          = 2
	leastRest, mostRest = 5 * time.Millisecond, time.Second
	mostRestPerMember   = 15 * time.Millisecond
)

var errClosed = errors.New("the node stops")

// exchange is one request for horizons, which all introductions share that wait for its node.
type exchange struct {
	ps   []ring.Partition // guarded by exchanges.mu until the exchange begins
	done chan struct{}    // closed when the fields below are set

	knows map[ring.Partition]hlc.Timestamp
	err   error
}

// exchanges keeps at most one exchange under way with each node.
type exchanges struct {
	mu sync.Mutex
	// next has an entry for each node with a goroutine in runExchanges. It is nil while no
	// introduction waits. Guarded by mu.
	next   map[ring.NodeID]*exchange
	closed bool // guarded by mu
}

// close ends the start of goroutines.
func (x *exchanges) close() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.closed = true
}

// nextExchange adds partitions to the next exchange with a node. Its request is sent after this
// call. An earlier answer would not do: the node may have collected more since.
func (k *Keeper) nextExchange(id ring.NodeID, ps []ring.Partition) *exchange {
	x := &k.exchanges
	x.mu.Lock()
	defer x.mu.Unlock()
	e, running := x.next[id]
	if e == nil {
		e = &exchange{done: make(chan struct{})}
		if x.closed {
			e.err = errClosed
			close(e.done)
			return e
		}
		x.next[id] = e
	}
	if !running {
		k.wg.Go(func() { k.runExchanges(id) })
	}
	e.ps = append(e.ps, ps...)
	return e
}

// take returns the exchange that begins now. After nil, the caller's goroutine has to end.
func (x *exchanges) take(id ring.NodeID) *exchange {
	x.mu.Lock()
	defer x.mu.Unlock()
	e := x.next[id]
	if x.next[id] = nil; e == nil {
		delete(x.next, id)
	}
	return e
}

// runExchanges returns when no introduction waits for a node.
func (k *Keeper) runExchanges(id ring.NodeID) {
	for e := k.exchanges.take(id); e != nil; e = k.exchanges.take(id) {
		began := time.Now()
		slices.Sort(e.ps)
		e.knows, e.err = k.exchangeKnown(id, slices.Compact(e.ps))
		close(e.done)
		work.Sleep(k.ctx.Done(), restAfter(time.Since(began), len(k.o.Ring().Members)))
	}
}

// restAfter returns the rest after an exchange.
func restAfter(took time.Duration, members int) time.Duration {
	return min(max(restFactor*took, leastRest), time.Duration(members)*mostRestPerMember, mostRest)
}

// exchangeKnown sends a node the horizons of partitions, and returns those that it knows. They may
// show that copies here are outdated.
func (k *Keeper) exchangeKnown(id ring.NodeID, ps []ring.Partition) (map[ring.Partition]hlc.Timestamp, error) {
	answer, err := k.askNow(k.ctx, k.repairLimit, id, k.appendKnown([]byte{opKnown}, ps), new(Tally))
	if err != nil {
		return nil, err
	}
	return k.takeKnown(id, ps, answer)
}

// takeKnown takes the answer of serveKnown.
func (k *Keeper) takeKnown(id ring.NodeID, ps []ring.Partition, answer []byte) (map[ring.Partition]hlc.Timestamp, error) {
	m, knows := &reader{codec.NewReader(answer)}, make(map[ring.Partition]hlc.Timestamp, len(ps))
	for _, p := range ps {
		if knows[p] = m.horizon(); m.Failed() {
			return nil, errMalformed
		}
		if err := k.learnHorizon(p, id, knows[p]); err != nil {
			return nil, err
		}
	}
	return knows, nil
}
