package txn

import (
	"sync"
	"time"

	"kvstore/cluster/coordinator/writes"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// keepalive tells the node that has sent a transaction, or a request to a branch, that it still runs. That
// node then waits beyond the request's timeout.
type keepalive struct {
	c  *Coordinator
	to ring.NodeID
	id uint64

	mu    sync.Mutex
	timer *time.Timer // guarded by mu; nil after stop
	until time.Time   // guarded by mu: how long the other node waits
}

func (c *Coordinator) startKeepalive(to ring.NodeID, id uint64, deadline time.Time) *keepalive {
	p := &keepalive{c: c, to: to, id: id, until: deadline}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.timer = time.AfterFunc(min(writes.KeepaliveEvery, time.Until(deadline)/2), p.beat)
	return p
}

func (p *keepalive) beat() {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if p.timer == nil || now.After(p.until) || p.c.node.Options.Stopped() {
		return
	}
	if p.c.node.Send(p.to, p.c.node.View(), &wire.Message{Kind: wire.WriteReply, ID: p.id, Status: wire.Running}) != nil {
		return
	}
	if until := now.Add(quorum.AbandonAfter); until.After(p.until) {
		p.until = until
	}
	p.timer.Reset(writes.KeepaliveEvery)
	p.c.node.Options.Ping(p.to)     // it may be waiting for another node first, and the request needs contact
	p.c.node.Tasks.Go(0, func() {}) // ends the turn, unless the node has stopped
}

func (p *keepalive) stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.timer.Stop()
	p.timer = nil
}

// missed reports whether the other node has given up. Its client may have written something else since,
// so the transaction must not commit. p may be nil.
func (p *keepalive) missed() bool {
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Now().After(p.until)
}
