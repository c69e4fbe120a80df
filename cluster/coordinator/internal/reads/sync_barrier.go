package reads

import (
	"sync"
	"sync/atomic"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/storage/invariant"
)

// syncBarrier keeps Sync and SyncReply behind the writes that are stored, and not sent yet. Without it, one
// event loop could answer while another one is between the two.
//
// Writes pass in phases, as readers do in RCU. A message that finds writes inside begins a new phase,
// and the last write of the old phase sends it. So no goroutine waits, and later writes delay nothing.
type syncBarrier struct {
	send func(*syncMessage)
	// state has the number of the phase in its upper half, and the writes inside that have entered in
	// this phase in its lower half.
	state atomic.Uint64

	mu    sync.Mutex
	older uint32        // guarded by mu: the writes inside that have entered in the phase before
	held  []syncMessage // guarded by mu: wait for those writes
	next  []syncMessage // guarded by mu: wait for the writes of this phase, too
}

// BarrierPass is the state of the barrier after a write has entered; 0 for a write that is not inside.
type BarrierPass uint64

// EnterBarrier is called under the key's lock, before a write stores what it will send to all replicas.
// It reports whether the write is in order: this node is the first replica, by its current ring. The
// write calls LeaveBarrier after its last message, or after it has failed. A long edit is never in order, because it
// would hold up the reads of all keys.
func (c *Coordinator) EnterBarrier(s *replica.Scratch, v *quorum.View, p ring.Partition, pass *BarrierPass) (inOrder bool) {
	if v.Local[p] != 0 || v != c.node.View() || s.IsLong() {
		return false
	}
	if len(v.Lists[p]) > 1 && *pass == 0 {
		*pass = c.syncer.barrier.enter()
	}
	return true
}

// LeaveBarrier reverses EnterBarrier. Messages that it releases leave at the end of the caller's turn.
func (c *Coordinator) LeaveBarrier(pass BarrierPass) {
	if pass != 0 {
		c.syncer.barrier.leave(pass)
	}
}

func (g *syncBarrier) enter() BarrierPass { return BarrierPass(g.state.Add(1)) }

func (g *syncBarrier) leave(pass BarrierPass) {
	for state := g.state.Load(); state>>32 == uint64(pass)>>32; state = g.state.Load() {
		if g.state.CompareAndSwap(state, state-1) {
			return
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if invariant.Enabled && g.older == 0 {
		panic("reads: a write leaves the barrier twice")
	}
	g.older--
	g.advance()
}

// pass sends a copy of a message once the writes that are inside now have left.
func (g *syncBarrier) pass(m syncMessage) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.next = inflight.Extend(g.next)
	kept := &g.next[len(g.next)-1]
	m.partitions = append(kept.partitions[:0], m.partitions...)
	*kept = m
	g.advance()
}

// advance sends the messages that wait for no write, and begins a new phase for the others. The caller
// holds mu.
func (g *syncBarrier) advance() {
	for g.older == 0 {
		for i := range g.held {
			g.send(&g.held[i])
		}
		if g.held, g.next = g.next, g.held[:0]; len(g.held) == 0 {
			return
		}
		g.older = uint32(g.state.Swap((g.state.Load()>>32 + 1) << 32))
	}
}
