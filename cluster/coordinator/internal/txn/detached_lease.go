package txn

import (
	"slices"
	"sync"
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// A script may never end, so its first run has a short lease, and goes on without its keys after that. If the run
// ends and cannot commit, it has shown how long the script takes. The node of the program then prolongs the claims
// of the next run for a multiple of that time. Each lease stays short, so a node that dies holds no key for long.

const (
	// minLease is the lease of a script that has waited for its keys for most of writes.ScriptLease.
	minLease = 5 * time.Millisecond
	// holdFactor is how much longer than the last run the next one may take.
	holdFactor = 4
)

// leasing is what the runs of a transaction have learnt about the time that they need.
type leasing struct {
	mayBeEndless bool
	hold         time.Duration // for how long the claims of a run are prolonged
}

// lease returns the lease with which a run begins. Commands behind a script may have waited as long as it has.
func (l *leasing) lease(waited time.Duration) time.Duration {
	if l.mayBeEndless && l.hold == 0 {
		return max(writes.ScriptLease-waited, minLease)
	}
	return writes.CommitLease
}

// allow lets later runs take as long as one has, and reports whether that is more than before.
func (l *leasing) allow(took time.Duration) bool {
	if took < l.hold {
		return false
	}
	l.hold = max(holdFactor*took, minLease)
	return true
}

// hasHeldItsKeys reports whether no other write has run on the keys of the run since its program began.
func (d *detached) hasHeldItsKeys() bool {
	for _, k := range d.local.keys {
		if !k.carried && !d.local.isClaimedFirst(k.key.Token) {
			return false
		}
	}
	for token := range d.away {
		if _, isListed := slices.BinarySearch(d.tokens, token); !isListed || d.boldness == guessFree {
			return false
		}
	}
	hasLapsed := func(r *remote) bool { return time.Until(r.until) <= 0 }
	return (len(d.local.keys) == 0 || d.local.claim.Left() > 0) && !slices.ContainsFunc(d.remotes, hasLapsed)
}

// prolonger keeps the claims of a run, also while the run waits for the keys of further nodes. The methods of a nil
// prolonger do nothing.
type prolonger struct {
	c     *Coordinator
	local *writes.Claim
	name  uint64 // of the branches

	mu    sync.Mutex    // guards the rest
	timer *time.Timer   // nil after stop
	nodes []ring.NodeID // of the other branches
	until time.Time     // zero before the program runs
	used  bool
}

func (c *Coordinator) startProlonger(local *writes.Claim, name uint64) *prolonger {
	p := &prolonger{c: c, local: local, name: name}
	p.update(func() { p.timer = time.AfterFunc(deadline.Every, func() { c.node.Tasks.Go(0, p.beat) }) })
	return p
}

func (p *prolonger) update(fn func()) {
	if p != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		fn()
	}
}

func (p *prolonger) add(node ring.NodeID) { p.update(func() { p.nodes = append(p.nodes, node) }) }

func (p *prolonger) endAfter(d time.Duration) { p.update(func() { p.until = time.Now().Add(d) }) }

func (p *prolonger) stop() { p.update(func() { p.timer.Stop(); p.timer = nil }) }

// wasUsed reports whether a claim may be older than its lease.
func (p *prolonger) wasUsed() (used bool) {
	p.update(func() { used = p.used })
	return used
}

func (p *prolonger) beat() {
	p.mu.Lock()
	defer p.mu.Unlock()
	node, isOver := p.c.node, !p.until.IsZero() && time.Now().After(p.until)
	if p.timer == nil || isOver || node.Options.Stopped() {
		return
	}
	p.used = true
	p.timer.Reset(deadline.Every)
	p.local.Prolong()
	for _, to := range p.nodes {
		v, m := node.View(), &wire.Message{Kind: wire.Branch, Method: branchProlong, Digest: p.name}
		node.Stamp(m, node.PeerIn(v, to), time.Now())
		_ = node.Send(to, v, m) // the run notices a lost connection
	}
}
