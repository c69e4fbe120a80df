package replicate

import (
	"bytes"
	"math/bits"
	"sync"
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/flush"
	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/invariant"
)

// Replication sends an object that is stored here to the other nodes of its partition, and counts their
// acknowledgements. A client's write has one, and so has each partition of a transaction.
//
// Before Start and after its end, one goroutine has it and needs no lock. In between, answers, lost
// connections and timers reach it from any goroutine. Each of them is one step under mu.
type Replication struct {
	c       *Coordinator
	of      Write
	mu      sync.Mutex
	id      uint64 // guarded by mu; 0 unless it waits
	to      *Target
	payload Payload
	acks
	unacked    []ring.Token // see BeginUnacked
	offered    []byte       // see OfferLink
	offeredFor []ring.Token // the keys of those links
	overtaken  []byte       // links of earlier versions that may not be sent yet
	others     []byte       // memory for the nodes that a relay passes the object on to
}

// Write is what a replication belongs to.
type Write interface {
	// Keep copies what is borrowed, and Size says how much that is.
	Keep()
	Size() int
	// Replicated is called once after each Start, on any goroutine.
	Replicated(Outcome)
}

// Init ties the replication to a write and its target, for all its uses.
func (r *Replication) Init(c *Coordinator, of Write, to *Target) {
	r.c, r.of, r.to = c, of, to
}

var (
	// ErrStale: too few replicas have acknowledged, because some hold what the write has not seen. There is
	// time for a second run, and the grant is held again unless it is lost.
	ErrStale = op.Internal("replicas hold versions that the write does not cover")
	// errWaits is the result of a step after which the replication goes on.
	errWaits = op.Internal("acknowledgements are missing")
)

// acks counts which nodes have the object. Nodes are named by their position in the preference list; a
// fallback has that of the replica in whose place it takes the write.
type acks struct {
	tally    quorum.Tally
	local    int               // the position that this node's copy counts for, its own or a replica's; -1 for none
	assigned quorum.Assignment // which fallback serves which position
	hinted   uint64            // positions for which this node keeps hints
	progress
}

// progress is what has happened to a replication since its start.
type progress struct {
	sent           time.Time         // of the object
	waits          deadline.Deadline // for its acknowledgements. The write's own deadline says whether it may run again.
	relays         uint64            // positions whose nodes pass the object on within their data centre
	behind         uint64            // positions whose nodes work by another ring, and have not been asked again
	refusing       uint64            // positions whose nodes have lately refused the object for a ring; they are not late
	differs        uint64            // positions that hold another version of a key that was only read
	stale          uint64            // positions that hold a version which the object does not cover
	unseen         [][]byte          // their answers
	handedAt       hlc.Timestamp     // of the request for the lead that got the object; 0 if none did
	unflushed      flush.Position    // for which the local copy waits; see flush.go
	unvouched      uint64            // positions whose nodes have replies, and wait for wire.Vouched
	isLate         bool              // it has waited for liveness.PingEvery
	takesFallbacks bool              // the replicas that are still trusted are too few, so fallbacks count
	outdated       bool              // a node has a newer ring, in which the partition has changed
	recounts       bool              // it is counted by a later ring than it began with
	final          bool              // a client may have seen the outcome already, so the operation does not run again
	leadLost       bool              // see Outcome
}

// step runs one step. Nothing happens if the replication does not wait under this id any more.
func (r *Replication) step(id uint64, decide func() error) {
	r.mu.Lock()
	if r.id != id {
		r.mu.Unlock()
		return
	}
	r.leave(decide())
}

// leave unlocks the replication after a step. If that has ended it, nothing finds it under its id any
// more. The caller holds mu, and must not touch it afterwards.
func (r *Replication) leave(outcome error) {
	if outcome == errWaits {
		r.mu.Unlock()
		return
	}
	if r.id != 0 {
		r.c.node.Waiters.Remove(r.id)
		r.id = 0
	}
	if r.mu.Unlock(); r.isLate && outcome == nil {
		r.c.node.Progress.Moved()
	}
	r.of.Replicated(r.outcome(outcome))
}

// outcome describes a replication that has ended.
func (r *Replication) outcome(err error) Outcome {
	if invariant.Enabled && err == nil {
		if isRequired := r.c.node.KeepsRule(term.Majority) && r.c.node.KeepsRule(term.Resume); isRequired && !r.tally.MetBy(r.counted()) {
			panic("replicate: a write succeeds without its quorum")
		}
	}
	if err == nil && r.unvouched != 0 {
		r.recallReplies()
	}
	o := Outcome{Err: err, Unseen: r.unseen, LeadLost: r.leadLost}
	if r.payload.IsList {
		suffice := func(positions uint64) bool { return !r.recounts && r.tally.MetBy(positions) }
		o.Met = r.tally.MetBy(r.counted())
		o.Confirmed = r.differs == 0 || suffice(r.counted()&^r.differs)
		o.StoredStale = r.stale != 0 && suffice(r.counted()|r.stale)
	}
	return o
}

// Start sends the object. now may be a little early, which spares a look at the clock.
func (r *Replication) Start(p *Payload, now time.Time) {
	r.mu.Lock()
	if invariant.Enabled && r.id != 0 {
		panic("replicate: a replication starts while it waits")
	}
	if r.payload = *p; r.overtaken != nil {
		r.payload.Links = append(r.overtaken, p.Links...)
	}
	r.sent, r.waits, r.stale, r.unseen = now, r.to.Deadline, 0, nil
	r.isLate, r.takesFallbacks, r.unflushed = false, false, r.unflushedPosition()
	if r.tally.OK = 0; r.local >= 0 {
		r.tally.OK = 1 << uint(r.local)
	}
	r.leave(r.distribute())
}

// register lets answers and requests for the lead find the replication. From then on the object moves with
// the lead, unless it keeps its grant. The caller holds mu.
func (r *Replication) register() (ok bool) {
	r.of.Keep() // for a second run
	if r.id, ok = r.c.node.Waiters.AddWithin(r.of, r, r.of.Size()+len(r.payload.Object)); !ok || r.recounts {
		return ok
	}
	// The term protects a single strict write, and the reply of a plain one is right in any case.
	needsLead := r.payload.Depends
	if r.to.Strict {
		needsLead = r.payload.IsList
	}
	if r.leadLost = needsLead && r.c.node.Owner.Check(&r.to.Grant) == owner.Lost; r.leadLost {
		r.to.OriginPos, r.payload.Replies = -1, nil // the origin must not tell its client
	}
	return true
}

// keepsGrant reports whether the next holder of the lead waits for the end of the replication. Its term would
// refuse a strict object. And beside a digest, its writes would look like versions that the run has missed.
func (r *Replication) keepsGrant() bool { return r.to.Strict || r.payload.Confirms }

// distribute sends the object that is stored here to the other nodes. Messages are sent by the steps
// themselves, under mu: sending only encodes them, and an answer must not end the write before the
// last one has left. The caller holds mu.
func (r *Replication) distribute() error {
	done := r.met() || r.to.Strict && !r.c.node.KeepsRule(term.Majority)
	if done {
		r.to.OriginPos = -1 // nobody acknowledges, so the origin waits for this node's answer
	} else if !r.register() {
		r.c.node.NoteBypass(r.to.View, r.to.Partition)
		return op.ErrTimeout
	}
	if r.unvouched = 0; r.isUnflushed() && !done {
		r.c.node.Options.Flusher.Await(r.unflushed, r.payload.Urgency, r, r.id)
	}
	if !r.keepsGrant() {
		r.c.node.Owner.Release(&r.to.Grant)
	}
	r.sendAll()
	r.vouch()
	r.withdrawLinks()
	switch {
	case done:
		return nil
	case r.tally.Hopeless():
		return op.ErrTimeout
	}
	left := r.waits.Left(r.sent)
	if wait := liveness.PingEvery + deadline.TransferTime(len(r.payload.Object)) + r.distance(); left > wait {
		r.c.node.Timers.Set(r.id, inflight.WakeSilent, wait) // which sets the next one
	} else {
		r.c.node.Timers.Set(r.id, inflight.WakeDeadline, left)
	}
	return errWaits
}

// Receive implements inflight.Waiter: a node acknowledges the object, or says why not.
func (r *Replication) Receive(id uint64, from ring.NodeID, m *wire.Message) {
	r.step(id, func() error { return r.acknowledged(from, m) })
}

// acknowledged notes the answer of a node. The caller holds mu.
func (r *Replication) acknowledged(from ring.NodeID, m *wire.Message) error {
	pos := r.to.View.PositionOf(r.to.Partition, from, &r.assigned)
	if m.Status == wire.Running {
		r.waits.HeardSign(time.Now())
		r.c.node.Progress.Moved()
	}
	if pos < 0 || m.Kind != wire.ReplicateAck {
		return errWaits
	}
	bit := uint64(1) << uint(pos)
	status := m.Status
	if status == wire.Stale && r.isExcused(m.Object) {
		status = wire.Differs
	}
	switch status {
	case wire.OK:
		r.tally.OK |= bit
		r.noteDelivered(from)
	case wire.Differs:
		r.tally.OK, r.differs = r.tally.OK|bit, r.differs|bit
		if pos == r.to.OriginPos {
			r.to.OriginPos = -1
		}
	case wire.WrongEpoch:
		r.unrelay(pos)
		return r.otherRing(pos, from, m.Epoch)
	case wire.Stale:
		r.tally.Bad |= bit &^ r.tally.OK
		if pos == r.to.OriginPos {
			r.to.OriginPos = -1
		}
		r.stale, r.unseen = r.stale|bit, append(r.unseen, bytes.Clone(m.Object))
	default:
		r.unrelay(pos)
		r.refusedBy(pos, from)
	}
	return r.decide()
}

// Lost implements inflight.Waiter.
func (r *Replication) Lost(id uint64, node ring.NodeID) {
	r.step(id, func() error {
		pos := r.to.View.PositionOf(r.to.Partition, node, &r.assigned)
		if pos < 0 {
			return errWaits
		}
		r.unrelay(pos)
		r.refusedBy(pos, node)
		return r.decide()
	})
}

// refusedBy notes that a node will not acknowledge. The caller holds mu.
func (r *Replication) refusedBy(pos int, node ring.NodeID) {
	if r.tally.OK>>uint(pos)&1 == 0 && r.to.View.NodeAt(r.to.Partition, pos, &r.assigned).ID == node {
		r.replace(pos)
	}
}

// decide ends the write if its fate is known. The caller holds mu.
func (r *Replication) decide() error {
	r.vouch()
	met := r.met()
	if met && r.to.OriginPos >= 0 {
		// The origin completes the client's request by itself, with its own acknowledgement. If that
		// is lost, no client waits for this node any more.
		met = (r.tally.OK|r.tally.Bad)>>uint(r.to.OriginPos)&1 != 0
	}
	switch {
	case met:
		return nil
	case !r.tally.Hopeless(), r.payload.IsList && r.awaitsAnswers():
		return errWaits
	case r.stale != 0 && r.mayRunAgain():
		r.c.node.Owner.Hold(&r.to.Grant) // until a request for the lead can find the second run
		return ErrStale
	}
	return op.ErrTimeout
}

// mayRunAgain reports whether there is time for a second run, and no client has the reply of the first.
// The caller holds mu.
func (r *Replication) mayRunAgain() bool {
	isAnswered := r.to.OriginPos >= 0 || r.final
	return !isAnswered && !r.payload.IsList && r.to.Deadline.MayBegin(time.Now())
}

// awaitsAnswers reports whether entries that have met stale replicas need further answers, to know that
// enough replicas have their other keys. The caller holds mu.
func (r *Replication) awaitsAnswers() bool {
	return !r.tally.MetBy(r.counted()|r.stale) && r.tally.MetBy(r.tally.OK|r.stale|r.unanswered())
}

// met reports whether enough nodes have acknowledged, and all replicas that the write has passed over
// have it. Fallbacks count only where the replicas would be too few without them; see late. Once
// the missing replicas are back, reads ask replicas, which must have the write by then. The caller
// holds mu.
func (r *Replication) met() bool {
	if !r.tally.MetBy(r.counted()) || r.passedOver() != 0 {
		return false
	}
	fallbacks := r.assigned.ByFallbacks()
	if fallbacks == 0 || r.takesFallbacks {
		return true
	}
	replicas := r.tally
	replicas.OK &^= fallbacks
	replicas.Bad |= fallbacks
	return replicas.Met() || replicas.Hopeless()
}

// passedOver returns the positions of replicas before this one that have not got the write, and that
// may not know that another replica writes in their place: such a replica goes on to run operations
// that depend on the value on its own copy. One that is lost finds out by itself.
func (r *Replication) passedOver() (positions uint64) {
	if r.payload.Fenced {
		return 0
	}
	for set := r.otherPrimaries() &^ (r.tally.OK | r.tally.Bad); set != 0; set &= set - 1 {
		pos := bits.TrailingZeros64(set)
		if p := r.to.View.PeerAt(r.to.Partition, pos); p.Reach() > quorum.Slow && r.c.node.Contact(p) != liveness.Lost {
			positions |= 1 << uint(pos)
		}
	}
	return positions
}

// unanswered returns the positions from which an answer is to come. The caller holds mu.
func (r *Replication) unanswered() uint64 {
	return r.to.Place().Writers() & r.to.Scope() &^ r.tally.OK &^ r.tally.Bad
}

// Reset prepares the next use. Late events of the last one read only mu and id.
func (r *Replication) Reset() {
	if invariant.Enabled && len(r.unacked)+len(r.offered) > 0 {
		panic("replicate: a write ends while its records count as unacknowledged or unsent")
	}
	r.payload, r.progress, r.hinted = Payload{}, progress{}, 0
}
