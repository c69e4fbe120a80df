package keyspace

import (
	"context"
	"math/rand/v2"
	"sync"

	"kvstore/cluster/quorum"
	"kvstore/cluster/replica/hold"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// A member that loses the node of a flush does not know whether the flush has reached other members. A write that it
// took now could build on a value that the flush has deleted elsewhere. So it keeps the hold until it has asked them.
// Each of them answers once the flush's node has ended its hold, or is lost there too.

// ofOrphan is the request of call.Flushed from a member that has lost the node of a flush.
const ofOrphan = "o"

// openHolds are the holds whose nodes may still send their flushes.
type openHolds struct {
	mu  sync.Mutex
	all map[hold.ID]openHold // guarded by mu
}

type openHold struct {
	dbs    hold.Databases
	closed chan struct{}
}

func (o *openHolds) add(id hold.ID, dbs hold.Databases) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.all == nil {
		o.all = map[hold.ID]openHold{}
	}
	if _, isOpen := o.all[id]; !isOpen {
		o.all[id] = openHold{dbs, make(chan struct{})}
	}
}

// closeIf closes some holds, and returns their databases.
func (o *openHolds) closeIf(matches func(hold.ID) bool) (dbs hold.Databases) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for id, h := range o.all {
		if matches(id) {
			dbs |= h.dbs
			close(h.closed)
			delete(o.all, id)
		}
	}
	return dbs
}

func (o *openHolds) close(id hold.ID) { o.closeIf(func(other hold.ID) bool { return other == id }) }

// list returns a channel for each hold, which is closed with it.
func (o *openHolds) list() (closed []<-chan struct{}) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, h := range o.all {
		closed = append(closed, h.closed)
	}
	return closed
}

// PeerDown takes over the holds of a node whose connection is lost, and ends them once their outcome is known.
func (k *Keyspace) PeerDown(id ring.NodeID) {
	holds := k.o.Replica.Holds()
	if dbs := k.open.closeIf(func(h hold.ID) bool { return h.Node == id }); dbs != 0 {
		own := hold.ID{Node: k.o.Self, Number: rand.Uint64()}
		holds.Begin(own, dbs, holdLease, k.meetAll)
		k.o.Work.TryGo(func() {
			k.learnOutcome()
			holds.End(own)
			k.meetAll() // for the members that have not answered in time
		})
	}
	holds.EndAllOf(id)
}

// learnOutcome takes the flushes of the connected members.
func (k *Keyspace) learnOutcome() {
	ctx, cancel := context.WithTimeout(k.o.Work.Context(), holdWithin+quorum.RoundTrips*k.o.Requests.View().RoundTrip())
	defer cancel()
	var asking sync.WaitGroup
	for _, m := range k.o.Ring().Members {
		if m.ID == k.o.Self || !k.o.Calls.Connected(m.ID) {
			continue
		}
		asking.Go(func() {
			if answer, err := k.o.Calls.Ask(ctx, m.ID, call.Flushed, []byte(ofOrphan)); err == nil {
				_ = k.exchangeHorizons(ctx, m.ID, answer) // meetAll repeats it
			}
		})
	}
	asking.Wait()
}
