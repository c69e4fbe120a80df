package coordinator

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/hlc"
	"kvstore/cluster/ring"
)

// leads has the partitions of which this node has the lead: the right to run writes; see
// writeOp.mustLead. Only one replica has the lead at a time, as long as the replicas can reach each
// other. A node that needs it asks all other replicas. They give it up once the operations that
// they have begun are stored.
//
// This is the mutual exclusion of Ricart and Agrawala (1981): if two nodes ask at the same time,
// one of them yields (yieldsTo). The lead stays with a node until another one asks for it.
type leads struct {
	mu      sync.Mutex
	parts   []lead // guarded by mu; by partition
	leaving bool   // guarded by mu: the node takes no more leads
}

// lead is this node's part in the lead of one partition.
type lead struct {
	state leadState
	since time.Time     // when the node got the lead
	stamp hlc.Timestamp // of the request under way, if state is leadWanted
	// round counts the requests, and the connections that broke meanwhile. Answers to an earlier
	// round are void.
	round uint32
	// ran says that operations may have run here. informed has the nodes that know it.
	ran      bool
	informed []ring.NodeID
	// holder is the last node that this one has given the lead to, 0 if unknown. epoch is the epoch
	// of that node's ring.
	holder ring.NodeID
	epoch  ring.Epoch
	// former has nodes that may still have the lead by an older ring; see FormerReplicas.
	former  []ring.NodeID
	waiting []uint64 // ids of the operations that wait for the lead
}

type leadState uint8

const (
	leadNone   leadState = iota // another node may have the lead
	leadWanted                  // the other replicas are being asked
	leadHeld
)

const (
	// leadHold is how long a node keeps the lead at least, so that the operations that have waited
	// for it can run.
	leadHold = 5 * tick
	// leadGrace is how long a stored operation may take until it is registered as waiting for
	// acknowledgements. An operation that takes longer is not acknowledged; see writeOp.overstays.
	leadGrace = 4 * tick
	// leadPoll is the interval at which a node checks whether it may give up a lead.
	leadPoll = time.Millisecond
)

// Reasons for which a write cannot run at once; see copyState.needs.
const (
	needsQuorum  = 1 << iota // another node may have written what this one has not seen: read a quorum first
	needsLead                // another node may have the lead: get it first
	needsCatchUp             // like needsQuorum, and that node had the lead: plain writes read a quorum too
	needsMask    = needsQuorum | needsLead | needsCatchUp
	leadUnit     = needsMask + 1 // one unit of the lead count, in the remaining bits
)

// allocate makes the leads of a ring with another number of partitions. If asks is false, because
// Options.Lead is not set, there are no leads, and every replica runs the operations that it gets.
func (l *leads) allocate(v *view, asks bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !asks || len(l.parts) == len(v.states) {
		return
	}
	l.parts = make([]lead, len(v.states))
	for i := range v.states {
		v.states[i].needs.Or(needsLead)
	}
}

// sinceCreated returns a time as copyState.leadChanged stores it.
func (c *Coordinator) sinceCreated(t time.Time) int64 { return int64(t.Sub(c.created)) }

// countLead notes that the lead of a partition has come or gone. The caller holds the leads' mu.
func (c *Coordinator) countLead(s *copyState) {
	s.leadChanged.Store(c.sinceCreated(time.Now()))
	s.needs.Add(leadUnit)
}

// MissingLeads appends the partitions whose first replica is this node, and whose lead it does not have.
// It appends none while other replicas are preferred to this node.
func (c *Coordinator) MissingLeads(ps []ring.Partition) []ring.Partition {
	v := c.view.Load()
	if c.avoided() {
		return ps
	}
	c.leads.mu.Lock()
	defer c.leads.mu.Unlock()
	for i := range c.leads.parts {
		if l := &c.leads.parts[i]; l.state == leadNone && v.local[i] == 0 && len(v.lists[i]) > 1 && v.epoch >= l.epoch {
			ps = append(ps, ring.Partition(i))
		}
	}
	return ps
}

// BeginLead notes that this node asks the other replicas for the lead of a partition. From now on,
// requests of other nodes with a later stamp have to wait. The result is an argument of TakeLead.
func (c *Coordinator) BeginLead(p ring.Partition, stamp hlc.Timestamp) (round uint32) {
	c.leads.mu.Lock()
	defer c.leads.mu.Unlock()
	l := &c.leads.parts[p]
	if l.state != leadHeld {
		l.state, l.stamp, l.holder = leadWanted, stamp, 0
		l.round++
	}
	return l.round
}

// CancelLead gives up getting the lead of a partition that this node does not replicate any more.
func (c *Coordinator) CancelLead(p ring.Partition) {
	c.leads.mu.Lock()
	l := &c.leads.parts[p]
	if l.state == leadWanted {
		l.state = leadNone
	}
	waiting := l.waiting
	l.waiting = nil
	c.leads.mu.Unlock()
	c.wakeAll(waiting)
}

// MissedLead notes that a request for a lead has to be repeated. Replicas that have answered it do not
// say again that operations have run there.
func (c *Coordinator) MissedLead(p ring.Partition) { c.view.Load().inherit(p) }

// wakeAll has writes decide again which node runs them.
func (c *Coordinator) wakeAll(waiting []uint64) {
	for _, id := range waiting {
		c.wake(id, timerRing)
	}
	c.o.EndTurn()
}

// TakeLead says that all other replicas that can be reached have given up the lead of a partition.
// others says whether operations have run at any of them. TakeLead returns false if the other
// replicas have to be asked again, because a connection broke or this node yielded to another one
// meanwhile.
func (c *Coordinator) TakeLead(p ring.Partition, round uint32, others bool) bool {
	v := c.view.Load()
	if others { // even if they have to be asked again, because they say it only once
		v.inherit(p)
	}
	c.leads.mu.Lock()
	l := &c.leads.parts[p]
	if c.leads.leaving || l.state != leadWanted || l.round != round {
		done := c.leads.leaving || l.state == leadHeld || len(l.waiting) == 0
		if done && l.state == leadWanted {
			l.state = leadNone // no request follows, so other nodes must not wait for one
		}
		c.leads.mu.Unlock()
		return done
	}
	l.state, l.since, l.ran, l.informed, l.holder, l.former = leadHeld, time.Now(), true, nil, 0, nil
	c.countLead(&v.states[p])
	v.states[p].needs.And(^uint32(needsLead))
	waiting := l.waiting
	l.waiting = nil
	c.leads.mu.Unlock()
	c.wakeAll(waiting)
	return true
}

// LeadRequest is a request of another node for leads.
type LeadRequest struct {
	From  ring.NodeID
	Stamp hlc.Timestamp // the earliest of several requests is served first
	Epoch ring.Epoch    // of the node's ring; see EpochOf
}

// GiveLead gives up the lead of partitions to another node. For each of them it returns whether
// operations have run here. It also returns the objects that such operations have stored and that
// are not acknowledged yet. Together with what a quorum holds, they contain everything that the
// other node has to see.
func (c *Coordinator) GiveLead(ctx context.Context, to LeadRequest, ps []ring.Partition) (ran []bool, begun []UnfinishedWrite, err error) {
	if v := c.view.Load(); v != nil {
		v.noteHandover(ps, 1)
		defer v.noteHandover(ps, -1)
	}
	c.expectAsker(to.From)
	ran = make([]bool, len(ps))
	led := make(map[ring.Partition]bool)
	for i, p := range ps {
		var ever bool
		if ran[i], ever, err = c.leads.giveUp(ctx, c, p, &to); err != nil {
			return nil, nil, err
		}
		if ever {
			led[p] = true
		}
	}
	begun, err = c.unfinished(ctx, led, maxBegun, to.Stamp)
	return ran, begun, err
}

// giveUp waits until the lead of a partition may go to another node, and gives it up. ran says that
// operations have run here since that node last asked, ever that any have run.
func (l *leads) giveUp(ctx context.Context, c *Coordinator, p ring.Partition, to *LeadRequest) (ran, ever bool, err error) {
	for {
		l.mu.Lock()
		if int(p) >= len(l.parts) {
			l.mu.Unlock()
			return false, false, nil
		}
		at := &l.parts[p]
		if l.leaving || at.state == leadNone || at.state == leadHeld && time.Since(at.since) >= leadHold || at.state == leadWanted && c.yieldsTo(p, to) {
			if ran = at.ran && !slices.Contains(at.informed, to.From); ran {
				at.informed = append(at.informed, to.From)
			}
			at.holder, at.epoch, ever = to.From, to.Epoch, at.ran
			c.dropLeadLocked(p)
			var waiting []uint64
			if at.state == leadWanted {
				// Some replicas may have answered this node before it yielded.
				at.state, waiting, at.waiting = leadNone, at.waiting, nil
				at.round++
			}
			l.mu.Unlock()
			c.wakeAll(waiting) // the other node runs them
			return ran, ever, nil
		}
		l.mu.Unlock()
		select {
		case <-ctx.Done():
			return false, false, ctx.Err()
		case <-time.After(leadPoll):
		}
	}
}

// Contests reports whether this node asks for a lead that another node asks for, too, and comes first.
func (c *Coordinator) Contests(p ring.Partition, other LeadRequest) bool {
	c.leads.mu.Lock()
	defer c.leads.mu.Unlock()
	return int(p) < len(c.leads.parts) && !c.leads.leaving && c.leads.parts[p].state == leadWanted && !c.yieldsTo(p, &other)
}

// yieldsTo reports whether another node's request for a lead that this node wants, too, comes
// first. The request of the partition's first replica comes first, then the earlier one, then that
// of the lower node id. The caller holds the leads' mu.
func (c *Coordinator) yieldsTo(p ring.Partition, to *LeadRequest) bool {
	v := c.view.Load()
	if here, there := v.local[p] == 0, v.replicaPosition(p, to.From) == 0; here != there {
		return there
	}
	if stamp := c.leads.parts[p].stamp; to.Stamp != stamp {
		return to.Stamp < stamp
	}
	return to.From < c.o.Self
}

// dropLeadLocked ends this node's lead of a partition. The caller holds the leads' mu.
func (c *Coordinator) dropLeadLocked(p ring.Partition) {
	l, s := &c.leads.parts[p], &c.view.Load().states[p]
	if l.state == leadHeld {
		l.state = leadNone
		s.needs.Or(needsLead)
		c.countLead(s)
	}
}

// dropSharedLeads ends the leads of all partitions that this node shares with another one whose
// connection broke or is back. Each of the two may have taken the lead without asking the other.
func (c *Coordinator) dropSharedLeads(id ring.NodeID) {
	v := c.view.Load()
	c.leads.mu.Lock()
	defer c.leads.mu.Unlock()
	for i := range c.leads.parts {
		if p := ring.Partition(i); v.replicaPosition(p, id) >= 0 {
			c.dropLeadLocked(p)
			c.leads.parts[i].round++
			c.leads.parts[i].holder = 0
		}
	}
}

// FormerReplicas returns the nodes that an older ring gave a partition to, if that now has fewer
// replicas. They may not know the new ring yet, and have to be asked for the lead like the replicas.
// A replica that another one replaces is its partner for a while, and needs no such rule.
func (c *Coordinator) FormerReplicas(p ring.Partition) []ring.NodeID {
	c.leads.mu.Lock()
	defer c.leads.mu.Unlock()
	if int(p) >= len(c.leads.parts) {
		return nil
	}
	return slices.Clone(c.leads.parts[p].former)
}

// noteFormer notes the former replicas of partitions that have fewer replicas by a new ring.
func (l *leads) noteFormer(before, now *view) {
	if before == nil || before.ring.Q != now.ring.Q {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.parts {
		p := ring.Partition(i)
		was, is := before.ring.Replicas(p), now.ring.Replicas(p)
		if len(was) <= len(is) {
			continue
		}
		now.states[p].shrunk.Store(true)
		for _, id := range was {
			if !slices.Contains(is, id) && id != now.self && !slices.Contains(l.parts[i].former, id) {
				l.parts[i].former = append(l.parts[i].former, id)
			}
		}
	}
}

// dropForeignLeads ends the leads of partitions that this node does not replicate by a new ring.
// Other nodes do not ask it for these leads any more, and it may become a replica again later.
func (c *Coordinator) dropForeignLeads(v *view) {
	c.leads.mu.Lock()
	defer c.leads.mu.Unlock()
	for i := range c.leads.parts {
		if v.local[i] < 0 {
			c.dropLeadLocked(ring.Partition(i))
			c.leads.parts[i].round++
			c.leads.parts[i].holder = 0
		}
	}
}

// LoseLeads ends all leads. It is called when this process was stopped for so long that other nodes
// may have taken the leads without asking it.
func (c *Coordinator) LoseLeads() {
	c.leads.mu.Lock()
	defer c.leads.mu.Unlock()
	for i := range c.leads.parts {
		c.dropLeadLocked(ring.Partition(i))
		c.leads.parts[i].round++
		c.leads.parts[i].holder = 0
	}
}

// StopLeading gives up all leads for good, and waits until the operations that have begun are
// acknowledged or over. It must be called before the node tells others that it stops.
func (c *Coordinator) StopLeading(ctx context.Context) error {
	led := make(map[ring.Partition]bool)
	c.mu.Lock()
	if v := c.view.Load(); v != nil {
		leaving := *v
		leaving.leaving = true
		c.view.Store(&leaving)
	}
	c.mu.Unlock()
	c.leads.mu.Lock()
	c.leads.leaving = true
	var waiting []uint64
	for i := range c.leads.parts {
		l := &c.leads.parts[i]
		if led[ring.Partition(i)] = l.ran; l.state == leadHeld {
			c.view.Load().states[i].handovers.Add(1) // see awaitClaims
			c.dropLeadLocked(ring.Partition(i))
		}
		waiting = append(waiting, l.waiting...)
		l.waiting = nil
	}
	c.leads.mu.Unlock()
	for _, id := range waiting {
		if a, ok := c.pending.find(id).(*leadWait); ok && a.take(id) {
			a.w.enter(a.w.turnedAway())
		}
	}
	_, err := c.unfinished(ctx, led, 0, 0)
	return err
}

// UnfinishedWrite is an object that an operation has stored, and that too few replicas have acknowledged yet.
type UnfinishedWrite struct {
	DB          uint8
	Key, Object []byte
}

// maxBegun bounds the bytes that are passed on with a lead. If more are under way, the node waits
// until some operations are over.
const maxBegun = 1 << 20

// unfinished returns the objects of writes that are still under way, and have begun while this node had
// the lead of their partition, one of led. The node must have given up these leads. unfinished waits
// until the objects have at most so many bytes. asked is the stamp of the request that gets them.
func (c *Coordinator) unfinished(ctx context.Context, led map[ring.Partition]bool, most int, asked hlc.Timestamp) ([]UnfinishedWrite, error) {
	if len(led) == 0 {
		return nil, nil
	}
	c.view.Load().awaitClaims(ctx, led)
	// Drain waits for every lock once, so a write that is stored from now on sees that the lead is
	// gone.
	if err := c.o.Replica.Drain(ctx, 0, 0); err != nil {
		return nil, err
	}
	changed, v := int64(0), c.view.Load()
	for p := range led {
		changed = max(changed, v.states[p].leadChanged.Load())
	}
	for wait := leadGrace - time.Duration(c.sinceCreated(time.Now())-changed); ; wait = leadPoll {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(wait):
		}
		if begun, size := c.unfinishedIn(led, asked); size <= most {
			return begun, nil
		}
	}
}

// unfinishedIn returns the objects for unfinished, and their size, which is at least 1 if there are
// any.
func (c *Coordinator) unfinishedIn(led map[ring.Partition]bool, asked hlc.Timestamp) (begun []UnfinishedWrite, size int) {
	_, ws := c.pending.all()
	for _, waits := range ws {
		w, ok := waits.(*writeOp)
		if !ok {
			continue
		}
		w.mu.Lock()
		if w.id != 0 && led[w.part] && w.outlivesLead() { // the id may be a new one
			if w.strict { // the next term would refuse it
				if c.sinceCreated(time.Now())-w.v.states[w.part].leadChanged.Load() < int64(silentAfter) {
					size += maxBegun
				}
			} else if w.group != nil {
				begun = w.group.appendUnfinished(begun)
			} else {
				begun = append(begun, UnfinishedWrite{w.key.DB, bytes.Clone(w.key.Name), bytes.Clone(w.enc)})
			}
			w.handOver(asked)
			size += 1 + len(w.key.Name) + len(w.enc)
		}
		w.mu.Unlock()
	}
	return begun, size
}

// ChangedSince reports whether this node's ring gives a partition other replicas, or another move,
// than it had in an epoch; see EpochOf.
func (c *Coordinator) ChangedSince(p ring.Partition, epoch ring.Epoch) bool {
	v := c.view.Load()
	return v != nil && int(p) < len(v.since) && v.since[p] > epoch
}
