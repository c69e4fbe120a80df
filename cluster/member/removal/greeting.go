package removal

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/vclock/hlc"
)

// confirmWithin bounds one wait for the voters. The caller tries again.
const confirmWithin = time.Second

var errUnconfirmed = errors.New("cluster.remove_after is set, and fewer than half of the members have confirmed that this node is still one of them")

// greetings counts the members that know of this start of the node.
type greetings struct {
	time      atomic.Int64  // the hlc.Timestamp of all greetings; 0 before the first
	confirmed chan struct{} // closed once half of the voters know

	mu    sync.Mutex
	heard map[ring.NodeID]bool // guarded by mu; nil once confirmed
}

func (g *greetings) open(needed bool) {
	g.confirmed = make(chan struct{})
	if needed {
		g.heard = make(map[ring.NodeID]bool)
	} else {
		close(g.confirmed)
	}
}

// count notes that a member knows of the start.
func (g *greetings) count(r *ring.Ring, id ring.NodeID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.heard == nil {
		return
	}
	g.heard[id] = true
	if halfOfVoters(r, func(voter ring.NodeID) bool { return g.heard[voter] }) {
		g.heard = nil
		close(g.confirmed)
	}
}

// Greet voids the receipt that a newly connected member has of this node. Requests may use the
// connection only after Greet has returned nil.
func (m *Remover) Greet(ctx context.Context, id ring.NodeID) error {
	if m.o.After == 0 {
		return nil
	}
	m.absences.end(id)
	now, err := m.o.Clock.Now()
	if err == nil {
		m.greetings.time.CompareAndSwap(0, int64(now))
		err = m.ask(ctx, id, call.Receipt, notice{Receipt: receipt{Time: hlc.Timestamp(m.greetings.time.Load())}}, nil)
	}
	if err != nil {
		return m.Confirmed()
	}
	m.greetings.count(m.o.Ring(), id)
	return m.AwaitConfirmed(ctx)
}

// Confirmed returns nil if the node may serve requests together with others.
func (m *Remover) Confirmed() error {
	select {
	case <-m.greetings.confirmed:
		return nil
	default:
		return errUnconfirmed
	}
}

// AwaitConfirmed is Confirmed, but waits a moment for greetings that are under way.
func (m *Remover) AwaitConfirmed(ctx context.Context) error {
	if m.Confirmed() == nil {
		return nil
	}
	select {
	case <-m.greetings.confirmed:
	case <-ctx.Done():
	case <-time.After(confirmWithin):
	}
	return m.Confirmed()
}
