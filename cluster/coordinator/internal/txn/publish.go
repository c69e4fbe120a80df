package txn

import (
	"time"

	"kvstore/cluster/coordinator/internal/sequence"
	"kvstore/cluster/owner/journal"
	"kvstore/cluster/ring"
)

// A transaction releases its keys before its replicas have answered, and may send its messages only afterwards. So
// while it holds the keys, it takes a place in their order (package sequence). The node of its program then
//
//  1. waits until the commit is acknowledged and the place is first,
//  2. sends the messages, and leaves the place, because the messages of one node keep their order,
//  3. waits until other nodes have them, because the client's next message may take another way, and replies.
//
// A branch at another node takes its place before the commit. It answers once that is first, and the messages of its
// own node have arrived. It keeps the place until the third step is over.
//
// Only the order depends on this. Each wait has a bound, after which the messages leave anyway.

// publication has the places of a run with messages. The methods of a nil publication do nothing.
type publication struct {
	c      *Coordinator
	place  *sequence.Place
	within time.Duration // bounds the wait for it
	run    journal.ID
	others []ring.NodeID // that keep a place for the run
}

// Publish implements Tx. The messages of a client in a data centre with its own primaries stay behind its earlier ones,
// which may be waiting at its node.
func (t *txn) Publish(send func()) bool {
	if v := t.local.v; v.Ring.AreApart(v.Self, t.client()) {
		return false
	}
	t.after, t.publisher = append(t.after, send), t.job
	return true
}

// mayPublishTwice reports whether a retry has to find the present request although it may have written nothing.
func (t *txn) mayPublishTwice() bool { return t.publisher == t.job && !t.job.HasLocalClient() }

// joinSequence returns a place for the keys of the branch, which it holds.
func (b *branch) joinSequence() *sequence.Place {
	keys := make([]ring.Token, len(b.keys))
	for i := range keys {
		keys[i] = b.tokenAt(i)
	}
	return b.c.sequence.Join(keys)
}

// takePlace comes before the commit.
func (t *txn) takePlace() {
	if t.publisher != nil && !t.discarded {
		t.publication = &publication{c: t.c, place: t.local.joinSequence(), within: t.local.reportWithin()}
	}
}

// takePlaces is takePlace at all branches.
func (d *detached) takePlaces() error {
	if d.takePlace(); d.publication == nil || len(d.remotes) == 0 {
		return nil
	}
	p, asked := d.publication, d.voters()
	for _, r := range asked {
		r.send(branchTakePlace, nil)
		p.run, p.others = d.id, append(p.others, r.node)
	}
	d.c.node.Options.EndTurn()
	return awaitAll(asked)
}

// dropPlaces follows a run that has failed.
func (t *txn) dropPlaces() {
	t.publication.leave()
	t.publication = nil
}

func (p *publication) leave() {
	if p == nil {
		return
	}
	p.place.Leave()
	for _, node := range p.others {
		_ = p.c.node.Send(node, p.c.node.View(), runMessage(branchLeavePlace, p.run, nil)) // a lost connection ends the place too
	}
}

// send calls the functions of a committed run in its place, and then reply. It does not block.
func (p *publication) send(after []func(), reply func()) {
	p.c.when(p.place.First(), p.within, func() {
		callAll(after)
		p.place.Leave()
		p.c.when(p.c.node.Options.MessagesArrived(), p.within, func() {
			p.leave()
			reply()
		})
	})
}

func callAll(fns []func()) {
	for _, fn := range fns {
		fn()
	}
}

// when calls then once a channel is closed, or a time has passed. A node without room for the wait calls it at once.
func (c *Coordinator) when(closed <-chan struct{}, within time.Duration, then func()) {
	select {
	case <-closed:
		then()
		return
	default:
	}
	c.open.Add(1)
	goOn := func() { then(); c.open.Add(-1) }
	if !c.node.Tasks.Go(0, func() { c.awaitClose(closed, within); goOn() }) {
		goOn()
	}
}

// awaitClose ends the turn, and waits until a channel is closed or a time has passed.
func (c *Coordinator) awaitClose(closed <-chan struct{}, within time.Duration) {
	c.node.Options.EndTurn()
	select {
	case <-closed:
	case <-time.After(within):
	case <-c.node.Tasks.Context().Done():
	}
}

// keptPlace is the place of a run at another node. It outlasts the branch.
type keptPlace struct {
	place *sequence.Place
	lease *time.Timer
}

// takePlace serves branchTakePlace.
func (s *served) takePlace() {
	c, id, place := s.c, s.id, s.joinSequence()
	c.servedMu.Lock()
	c.places[id] = keptPlace{place, time.AfterFunc(s.timeout(), func() { c.leavePlace(id) })}
	c.servedMu.Unlock()
	c.awaitClose(place.First(), s.reportWithin())
	c.awaitClose(c.node.Options.MessagesArrived(), s.reportWithin())
}

// leavePlace serves branchLeavePlace.
func (c *Coordinator) leavePlace(id branchID) {
	c.servedMu.Lock()
	defer c.servedMu.Unlock()
	c.leavePlaceLocked(id)
}

// leavePlaceLocked is leavePlace for a caller that holds servedMu.
func (c *Coordinator) leavePlaceLocked(id branchID) {
	if kept, ok := c.places[id]; ok {
		delete(c.places, id)
		kept.lease.Stop()
		kept.place.Leave()
	}
}
