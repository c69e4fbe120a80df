package writes

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

const (
	// ScriptLease is how long a program that may never end holds its keys. It leaves time to answer the
	// writes behind it within a fifth of a second.
	ScriptLease = 150 * time.Millisecond
	// CommitLease is the lease of other programs, and of one that has ended. Only a node that stands
	// still uses it up.
	CommitLease = owner.Patience
	// addWait is how long a run waits for the writes of a key that it has not claimed. They may need its grants.
	addWait = 20 * time.Millisecond
)

// Claim holds keys for a transaction in the way in which a write holds one: later writes and claims wait
// in the queues of the keys. It ends by itself when its lease is over.
type Claim struct {
	c       *Coordinator
	locks   *replica.Group
	lease   time.Duration
	travel  time.Duration // is added to every lease
	granted chan struct{} // gets a token when the last missing key is granted, from evict, or from turnAway
	writes  atomic.Bool   // see NoteEffect

	isOfScript   atomic.Bool // see NoteScript
	isTurnedAway atomic.Bool // see turnAway

	mu      sync.Mutex
	held    map[ring.Token]struct{} // guarded by mu; nil once the claim has ended
	missing int                     // guarded by mu: keys in whose queues it waits
	until   time.Time               // guarded by mu; zero while no lease runs
	stuckAt time.Time               // guarded by mu: when a pinned claim should have ended
	timer   *time.Timer             // guarded by mu
}

// NewClaim returns a claim without keys. It locks keys through locks, and adds travel to every lease.
func (c *Coordinator) NewClaim(locks *replica.Group, lease, travel time.Duration) *Claim {
	return &Claim{c: c, locks: locks, lease: lease, travel: travel, granted: make(chan struct{}, 1), held: make(map[ring.Token]struct{})}
}

// SetLease changes the lease of a claim that has no keys yet.
func (l *Claim) SetLease(d time.Duration) { l.lease = d }

// NoteEffect says that the claim's transaction has an effect on one of its keys.
func (l *Claim) NoteEffect() { l.writes.Store(true) }

// HasUnstoredEffects reports whether a transaction holds a key, and has effects at this node.
func (c *Coordinator) HasUnstoredEffects(t ring.Token) bool {
	l := c.claimOf(t)
	return l != nil && l.writes.Load()
}

// NoteScript says that the claim's transaction may compute for long.
func (l *Claim) NoteScript() { l.isOfScript.Store(true) }

// ClaimOfScript returns the claim by which such a transaction holds a key, or nil.
func (c *Coordinator) ClaimOfScript(t ring.Token) *Claim {
	if l := c.claimOf(t); l != nil && l.isOfScript.Load() {
		return l
	}
	return nil
}

func (c *Coordinator) claimOf(t ring.Token) *Claim {
	if c.queues.open.Load() == 0 {
		return nil
	}
	st := c.queues.stripe(t)
	st.mu.Lock()
	defer st.mu.Unlock()
	if k := st.keys[t]; k != nil {
		return k.holder
	}
	return nil
}

// Await claims distinct keys, and starts the lease when it has all of them. Claims join their queues
// one after the other. So any two have the same order in all queues, and never wait for each other.
func (l *Claim) Await(tokens []ring.Token, timeout time.Duration) error {
	l.missing = len(tokens)
	for _, t := range tokens { // or the claims of all other keys would wait too
		l.c.node.Options.Replica.AwaitKey(t, true)
	}
	l.c.claiming.Lock()
	for _, t := range tokens {
		l.join(t, func(*keyQueue) bool { return true })
	}
	l.c.claiming.Unlock()
	if len(tokens) > 0 && len(l.granted) == 0 {
		l.c.node.Options.EndTurn() // an earlier run may have left messages
		if err := l.awaitGranted(tokens, timeout); err != nil {
			return err
		}
	}
	if l.isTurnedAway.Load() {
		return message.ErrExpiring
	}
	if l.lease == CommitLease {
		l.lease += time.Duration(len(tokens)) * deadline.TimePerKey
	}
	l.Extend(l.lease)
	return nil
}

// awaitGranted waits for the last key, for as long as all queues move. A handover delays each holder before it,
// which no client should notice. So a queue may then stand for longer.
func (l *Claim) awaitGranted(tokens []ring.Token, timeout time.Duration) error {
	stands := func(t ring.Token) bool { return !l.c.queues.isMoving(t, timeout) }
	node, now := l.c.node, time.Now()
	for d := node.Deadline(now, timeout, 0); d.Left(now) > 0; {
		select {
		case <-l.granted:
			return nil
		case <-node.Tasks.Context().Done():
			return op.ErrChanging
		case now = <-time.After(d.Left(now)):
		}
		if !slices.ContainsFunc(tokens, stands) {
			d.AllowProgress(now, timeout)
		} else if node.HasHandedOver(timeout) {
			node.AllowHandover(&d, timeout)
		}
	}
	return op.ErrContended
}

// Add claims one more key if it is free, or if only writes use it and soon end. It never waits for another claim.
// After false the claim must end. After the end of the claim it takes nothing, and returns true.
func (l *Claim) Add(t ring.Token) bool {
	l.mu.Lock()
	_, has := l.held[t]
	ended, first := l.held == nil, l.timer == nil
	l.mu.Unlock()
	if first {
		l.Extend(l.lease)
	}
	queued := false
	if has || ended || l.join(t, func(k *keyQueue) bool { queued = l.followsWrites(k); return queued }) {
		return true
	}
	if !queued {
		return false
	}
	l.c.node.Options.EndTurn()
	select {
	case <-l.granted:
		return !l.isTurnedAway.Load()
	case <-time.After(addWait + l.travel):
		return false
	}
}

// followsWrites prepares the wait for one more key, unless its queue has a claim. The caller holds the stripe's mu.
func (l *Claim) followsWrites(k *keyQueue) bool {
	if k.holder != nil || k.hasWaitingClaim() {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.missing, l.granted = 1, make(chan struct{}, 1)
	return true
}

func (k *keyQueue) hasWaitingClaim() bool {
	return slices.ContainsFunc(k.waiting, func(e Queued) bool { return e.claim != nil })
}

// join takes a key if it is free, and reports whether it is. Otherwise the claim joins the key's queue
// if it waits.
func (l *Claim) join(t ring.Token, waits func(*keyQueue) bool) (free bool) {
	l.locks.Lock(1, func(int) ring.Token { return t }, true)
	defer l.locks.Unlock()
	q := &l.c.queues
	st := q.stripe(t)
	st.mu.Lock()
	defer st.mu.Unlock()
	k := st.keys[t]
	switch {
	case k == nil && l.grant(t):
		q.openLocked(st, t).holder = l
	case k != nil && k.isExpiring():
		l.turnAway()
	case k != nil && waits(k):
		k.waiting = append(k.waiting, Queued{claim: l})
	}
	return k == nil
}

// grant gives the claim a key. It returns false if the claim has ended.
func (l *Claim) grant(t ring.Token) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.held == nil {
		return false
	}
	l.held[t] = struct{}{}
	if l.missing--; l.missing == 0 {
		l.wakeLocked()
	}
	return true
}

// wakeLocked ends the wait for keys. The caller holds mu.
func (l *Claim) wakeLocked() {
	select {
	case l.granted <- struct{}{}:
	default:
	}
}

// Extend lets the claim last for d from now. It returns false if the claim has ended.
func (l *Claim) Extend(d time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.held == nil {
		return false
	}
	d += l.travel
	if l.until = time.Now().Add(d); l.timer == nil {
		l.timer = time.AfterFunc(d, l.expire)
	} else {
		l.timer.Reset(d)
	}
	return true
}

// Pin lets the claim last until End is called, which is due within a time. It returns false if the claim has ended.
func (l *Claim) Pin(within time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.until, l.stuckAt = time.Time{}, time.Now().Add(within)
	return l.held != nil
}

// isStuck reports whether a pinned claim is overdue. Any other claim ends by itself.
func (l *Claim) isStuck() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.until.IsZero() && !l.stuckAt.IsZero() && time.Now().After(l.stuckAt)
}

// Prolong lets a lease that runs last for at least CommitLease from now. Any goroutine may call it.
func (l *Claim) Prolong() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if d := CommitLease + l.travel; l.held != nil && !l.until.IsZero() && time.Until(l.until) < d {
		l.until = time.Now().Add(d)
		l.timer.Reset(d)
	}
}

// Left returns the rest of the lease.
func (l *Claim) Left() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(time.Until(l.until), 0)
}

// expire ends the claim if its lease is over. The scripts that wait for its keys lose their claims too,
// because each could use up another lease.
func (l *Claim) expire() {
	l.mu.Lock()
	if l.held == nil || l.until.IsZero() || time.Now().Before(l.until) {
		l.mu.Unlock()
		return
	}
	done := l.c.node.Tasks.Join() // the goroutine of the claim still counts
	defer done()
	l.c.node.Metrics.ClaimsExpired.Add(1)
	for keys := slices.Collect(maps.Keys(l.endLocked())); len(keys) > 0; keys = keys[1:] {
		for _, waiting := range l.c.queues.waitingClaims(keys[0]) {
			keys = slices.AppendSeq(keys, maps.Keys(waiting.claim.evict()))
		}
		l.c.release(keys[0])
	}
	l.c.node.Options.EndTurn()
}

// evict ends a waiting claim if it belongs to a script, and returns the keys to release. The script runs at
// once, as it would after its lease.
func (l *Claim) evict() map[ring.Token]struct{} {
	if l.mu.Lock(); l.held == nil || l.lease > ScriptLease {
		l.mu.Unlock()
		return nil
	}
	l.wakeLocked()
	return l.endLocked()
}

// End releases the keys, and runs the writes that have waited for them.
func (l *Claim) End() {
	l.mu.Lock()
	for t := range l.endLocked() {
		l.c.release(t)
	}
}

// endLocked ends the claim, and returns the keys to release. The caller holds mu; endLocked unlocks it.
func (l *Claim) endLocked() map[ring.Token]struct{} {
	held := l.held
	if l.held = nil; l.timer != nil {
		l.timer.Stop()
	}
	l.mu.Unlock()
	return held
}

// waitingClaims returns the claims that wait for a held key, and puts them behind the writes.
func (q *queues) waitingClaims(t ring.Token) []Queued {
	st := q.stripe(t)
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.keys[t].writesFirst()
}

// writesFirst lets the writes that wait for a held key pass the claims, each of which could use up a
// lease or several round trips. Writes keep their order, and so do claims, which it returns. The caller holds the
// stripe's mu.
func (k *keyQueue) writesFirst() (claims []Queued) {
	if !k.hasWaitingClaim() {
		return nil
	}
	var writes []Queued
	for _, e := range k.waiting {
		if e.claim == nil {
			writes = append(writes, e)
		} else {
			claims = append(claims, e)
		}
	}
	k.waiting, k.beforeRead, k.covered = append(writes, claims...), 0, 0
	return claims
}
