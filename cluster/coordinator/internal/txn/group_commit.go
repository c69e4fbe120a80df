package txn

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/vary"
)

// An entry of a journal holds its keys for a round trip, and a transaction on several nodes for more. So a busy queue
// would get one transaction in that time. Instead they wait in a group; see planStart. A goroutine runs all that wait
// as one program, so they share their claims, their messages and their outcome.
//
// A run begins when the last one is acknowledged. So its keys are mostly free and the local replicas current, and
// it need not claim the keys of other nodes in advance.

// groupCommits has the groups of a node.
type groupCommits struct {
	open atomic.Int32
	mu   sync.Mutex
	ties map[tie]tieUse // guarded by mu

	// unacked counts the transactions on several keys that have run at once and wait for replicas, by a hash of their first key.
	unacked [4096]atomic.Int32
}

// groupCommit is the transactions that wait for common keys. groupCommits.mu guards its fields.
type groupCommit struct {
	running   *sharedProgram // the run for which the next one waits
	taken     int            // transactions, by that run
	waiting   []*groupedTxn
	successor *groupCommit // takes the new transactions; see unite
	hasEnded  bool
}

const (
	// maxGrouped bounds the transactions that run together, and maxWaiting those that wait in a group.
	maxGrouped = 256
	maxWaiting = 8 * maxGrouped
	// maxGroupedKeys is the number of keys beyond which a run takes no further transaction.
	maxGroupedKeys = 1024
	// minPause is the shortest pause between two runs that a timer can keep.
	minPause = 250 * time.Microsecond
	// distant is the round trip above which a run waits for the acknowledgements of the last only if its keys do.
	distant = 2 * time.Millisecond
	// maxShare is the time after which a transaction leaves a run, and after which the run takes no further one.
	maxShare = writes.ScriptLease / 2
	// fewSteps are those of a transaction that is only slow because other nodes are. By itself it would be no quicker, and
	// its steps so far would be in vain.
	fewSteps = 8
)

// busyFrom is the number of unacknowledged transactions from which those behind them gain by sharing their
// records and messages, although they could run at once.
const busyFrom = 4

func (s *groupCommits) unackedOf(t ring.Token) *atomic.Int32 {
	return &s.unacked[uint64(t)%uint64(len(s.unacked))]
}

// hasManyUnacked reports whether transactions with a first key should be in a group.
func (s *groupCommits) hasManyUnacked(token ring.Token) bool {
	return int(s.unackedOf(token).Load()) >= vary.BusyKey.Or(busyFrom)
}

// wantsAny reports whether a group has a transaction that is tied to one of some keys.
func (s *groupCommits) wantsAny(keys []ring.Token) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(keys, func(t ring.Token) bool { return s.groupOf(tieOfKey(t)) != nil })
}

// joinGroup lets a transaction wait in the group of its ties. It returns false if it cannot.
func (t *txn) joinGroup() bool {
	c, j, s := t.c, t.job, &t.c.groups
	j.Keep()
	m := &groupedTxn{own: t, joined: time.Now()}
	m.ties = slices.Grow(m.fewTies[:0], len(t.tiedKeys)+1)
	for _, key := range t.tiedKeys {
		m.ties = append(m.ties, tieOfKey(key))
	}
	m.ties = append(m.ties, tieOfSlot(t.token, t.routed))
	if t.isWide {
		m.ties = append(m.ties, tieOfWide(j.To.Partition))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	g := s.unite(m.ties)
	if g == nil {
		if g = new(groupCommit); !c.startGroup(g) {
			return false
		}
		s.open.Add(1)
	}
	if len(g.waiting) >= maxWaiting {
		return false
	}
	if s.tie(m.ties, g); !j.HasLocalClient() {
		m.signs = c.node.Progress.Keep(j.Sender(), j.To.Deadline)
	}
	t.dropRest()
	t.after, t.discarded, g.waiting = nil, false, append(g.waiting, m)
	return true
}

// runGroup runs the transactions of a group until none waits, or another goroutine has taken over.
func (c *Coordinator) runGroup(g *groupCommit) {
	shared := c.pool.Get().(*txn)
	for p := c.nextRun(g, nil); p != nil; p = c.nextRun(g, p) {
		roundTrip := c.node.View().RoundTripAt(p.first.To.Levels.W)
		if p.passBlocked(); len(p.txns) == 0 {
			time.Sleep(lookAtScripts)
			continue
		}
		overdue := time.AfterFunc(writes.CommitLease+quorum.RoundTrips*roundTrip, p.giveWay)
		isSpread := p.txns[0].own.usesOtherNodes
		p.commit(shared)
		overdue.Stop()
		c.node.Options.EndTurn()
		// Clients answer a reply with their next transaction, which would just miss the next run. A run on several nodes
		// takes so long that the pause pays even while others wait.
		if pause := min(time.Since(p.began), roundTrip) / 8; pause >= minPause && (isSpread || !c.groups.hasWaiting(g)) {
			time.Sleep(pause)
		}
	}
	if !shared.local.large {
		c.pool.Put(shared)
	}
	c.open.Add(-1)
}

func (s *groupCommits) hasWaiting(g *groupCommit) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(g.waiting) > 0
}

// startGroup gives a group a goroutine, if the node has room for one.
func (c *Coordinator) startGroup(g *groupCommit) bool {
	c.open.Add(1)
	started := c.node.Tasks.Go(0, func() { c.runGroup(g) })
	if !started {
		c.open.Add(-1)
	}
	return started
}

// nextRun takes the transactions for the run after last from a group. If there are none, it ends the group.
func (c *Coordinator) nextRun(g *groupCommit, last *sharedProgram) *sharedProgram {
	s := &c.groups
	s.mu.Lock()
	defer s.mu.Unlock()
	if last != nil {
		s.untie(last.txns)
	}
	if g.running != last {
		return nil
	}
	if len(g.waiting) == 0 {
		s.end(g)
		return nil
	}
	p, n := &sharedProgram{c: c, group: g, first: g.waiting[0].own.job, began: time.Now()}, 0
	p.most = c.boundsAt(p.first.To.View.RoundTripAt(p.first.To.Levels.W))
	for keys, size := 0, 0; n < min(len(g.waiting), vary.Grouped.Or(maxGrouped)); n++ {
		m := g.waiting[n]
		size += m.own.job.Size()
		isFull := size > p.most.effects || keys > maxGroupedKeys
		if n > 0 && isFull || !p.fits(m.own.job) {
			break
		}
		keys += len(m.ties)
	}
	p.txns, g.waiting, g.running, g.taken = g.waiting[:n:n], g.waiting[n:], p, n
	return p
}

// end ends a group in which nothing waits. The caller holds mu.
func (s *groupCommits) end(g *groupCommit) {
	g.running, g.hasEnded = nil, true
	s.open.Add(-1)
}

// runBounds bounds the bytes of a shared run.
type runBounds struct {
	effects int
	message int // with the replies to other nodes
}

// boundsAt returns the bounds for a round trip. Between near nodes, replicas merge the effects on an event loop, and the
// message keeps its order. Without spans it has each byte twice. Between distant nodes a further run costs more than a
// large message.
func (c *Coordinator) boundsAt(roundTrip time.Duration) runBounds {
	bytes := min(op.Large*3/8*int(max(roundTrip/distant, 1)), maxEntries/2)
	if most := wire.MaxInOrder * 3 / 4; bytes <= most {
		return runBounds{effects: op.Large * 3 / 4, message: most}
	}
	return runBounds{bytes, bytes}
}

// giveWay lets the next run begin beside this one, which may be waiting for a dead or distant node.
func (p *sharedProgram) giveWay() {
	s := &p.c.groups
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.group.running == p && p.c.startGroup(p.group) {
		p.group.running = nil
	}
}
