package merkle

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
)

// sources contains the states of the other replicas of a copy that is to be filled.
type sources struct {
	states map[ring.NodeID]state // of the reachable replicas
	order  []ring.NodeID         // the replicas, nearest first
	living int                   // number of replicas that are not declared dead
	// need is the number of whole replicas from which a copy must be filled. One of them has any
	// write that the lost copy helped to acknowledge. Dead replicas cannot contribute, so need
	// never exceed living.
	need int
	// needToAnswer is need for a copy that has not given up its vote. Strict writes have only a majority.
	needToAnswer int

	// restores has the restorers, for the repair of damage in place.
	restores map[ring.NodeID]bool

	horizon hlc.Timestamp // highest horizon that any replica has collected
	failure error         // why some replicas cannot be used
}

// findSources requests the states of the other replicas of a partition. It passes the highest
// collected horizon to replicas that do not know it, which may then cease to be whole or sound.
func (k *Keeper) findSources(ctx context.Context, r *ring.Ring, n ring.Partition) *sources {
	o := &sources{states: make(map[ring.NodeID]state)}
	list := r.Replicas(n)
	o.order = r.NearestFirst(k.o.Self, slices.Sorted(slices.Values(list)))
	for _, id := range list {
		if m := r.Member(id); id == k.o.Self || m == nil || m.State == ring.Removed {
			continue
		}
		o.living++
		var t Tally
		s, err := k.states(ctx, id, []ring.Partition{n}, &t)
		if err == nil && s[0].flags&flagNotReplica != 0 {
			err = errNotReplica
		}
		if err != nil {
			o.addFailure(k.o.Peers.Name(id), err)
			continue
		}
		o.states[id] = s[0]
	}
	own := k.partitionState(n)
	o.horizon = own.known() // the replicas have reported what they know
	for id, s := range o.states {
		if s.known >= o.horizon && (!s.whole() || s.clean >= o.horizon) {
			continue
		}
		s, err := k.stateAt(ctx, id, n)
		if o.states[id] = s; err != nil {
			delete(o.states, id)
			o.addFailure(k.o.Peers.Name(id), err)
		}
	}
	o.need = min(k.sources(len(list)), o.living)
	o.needToAnswer = max(o.need, min((len(list)+1)/2, o.living))
	if o.isAfterParting() && k.evictable() != nil { // half of the replicas have all strict writes, and the rest is a cache
		o.need = min(o.need, (len(list)+1)/2)
	}
	return o
}

// addFailure records why a replica cannot be used.
func (o *sources) addFailure(name string, err error) {
	o.failure = errors.Join(o.failure, fmt.Errorf("node %s: %w", name, err))
}

// whole returns the number of whole replicas.
func (o *sources) whole() (n int) {
	for _, s := range o.states {
		if s.whole() {
			n++
		}
	}
	return n
}

// usableNow returns the number of whole replicas that can be used as sources now, without damage
// and with exact sums.
func (o *sources) usableNow() (n int) {
	for _, s := range o.states {
		if unfit(s) == nil {
			n++
		}
	}
	return n
}

// all reports whether all living replicas are reached. Then copies that lack data themselves count
// too, because together they have all that is left.
func (o *sources) all() bool { return len(o.states) == o.living }

// suffice reports whether the reachable replicas have all that is left of what a damaged copy has acknowledged.
func (o *sources) suffice() bool { return o.all() || o.usableNow() >= o.needToAnswer }

// nearestFirst iterates over the reachable replicas. Later sources only add what the earlier ones lack.
func (o *sources) nearestFirst(yield func(ring.NodeID, state) bool) {
	for _, id := range o.order {
		if s, ok := o.states[id]; ok && !yield(id, s) {
			return
		}
	}
}

// reachable returns the reachable replicas, nearest first.
func (o *sources) reachable() (all []copyState) {
	for id, s := range o.nearestFirst {
		all = append(all, copyState{id, s})
	}
	return all
}

// firstSource returns the source by which a copy becomes clean. That is the whole replica with the
// highest collected horizon, preferably one that can be used now, and the nearest among equals. If there is none, it is a sound
// copy, or else any copy. In both of these cases it may be this node itself.
func (o *sources) firstSource(self ring.NodeID, own *partition) (source ring.NodeID) {
	source, most, best := self, own.collected, 0
	if own.sound() {
		best = 1
	}
	for id, s := range o.nearestFirst {
		rank := 0
		switch {
		case unfit(s) == nil:
			rank = 3
		case s.whole():
			rank = 2
		case s.sound():
			rank = 1
		}
		winsTie := source == self && id < self
		isFurther := s.collected > most || s.collected == most && winsTie
		if rank > best || rank == best && isFurther {
			source, most, best = id, s.collected, rank
		}
	}
	return source
}

// usable returns why a copy cannot be a source beside the first one, or nil.
func (o *sources) usable(s state) error {
	if s.clean < o.horizon || !s.whole() && !o.all() {
		return errFilling
	}
	return nil
}
