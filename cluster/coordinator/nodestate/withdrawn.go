package nodestate

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/coordinator/internal/progress"
)

const (
	// WithdrawAgainAfter is the time from which the sender of a withdrawn request answers a sign by withdrawing it again.
	WithdrawAgainAfter = 10 * time.Second
	// withdrawnFor is longer than that time, together with the time for which a request waits without a sign.
	withdrawnFor = time.Minute
)

// withdrawals has the forwarded requests that must not begin: their clients have given up, or this node has refused
// them. A write that follows such a request must not begin either.
type withdrawals struct {
	exist atomic.Bool // changes under mu
	mu    sync.RWMutex
	at    map[progress.Sender]time.Duration // guarded by mu: the Uptime of each
}

// NoteWithdrawn says that a forwarded request must not begin. The request may still be on its way.
func (n *Node) NoteWithdrawn(request progress.Sender) {
	w := &n.withdrawals
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.at == nil {
		w.at = make(map[progress.Sender]time.Duration)
		w.exist.Store(true)
		time.AfterFunc(withdrawnFor, n.forgetWithdrawn)
	}
	w.at[request] = n.Uptime()
}

func (n *Node) forgetWithdrawn() {
	w, before := &n.withdrawals, n.Uptime()-withdrawnFor
	w.mu.Lock()
	defer w.mu.Unlock()
	if maps.DeleteFunc(w.at, func(_ progress.Sender, at time.Duration) bool { return at <= before }); len(w.at) > 0 {
		time.AfterFunc(withdrawnFor, n.forgetWithdrawn)
		return
	}
	w.at = nil
	w.exist.Store(false)
}

func (w *withdrawals) has(s Sending) bool {
	if !w.exist.Load() || s.by == nil {
		return false
	}
	w.mu.RLock()
	defer w.mu.RUnlock()
	_, isWithdrawn := w.at[progress.Sender{Node: s.by.ID, ID: s.request}]
	_, followsOne := w.at[progress.Sender{Node: s.by.ID, ID: s.follows}]
	return isWithdrawn || followsOne
}
