package merkle

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
)

var (
	// ErrRefused is wrapped by errors of Peers.Ask when a node refuses this one because of clock
	// skew. It then refuses requests on keys, too.
	ErrRefused = errors.New("the clocks are apart")
	// ErrNotNotified is wrapped by errors of Introduction.Run when only other nodes have not got the
	// new node's horizons.
	ErrNotNotified = errors.New("a node was not told what is collected")
)

// Introduction exchanges the collected horizons of all partitions between a newly connected node
// and those connected before. Of two replicas that this node reaches, one may have an old disk and
// not reach the other. One goroutine uses an Introduction.
type Introduction struct {
	k        *Keeper
	id       ring.NodeID
	contacts map[ring.NodeID]*contact
}

// contact is a node with which an introduction exchanges horizons.
type contact struct {
	id      ring.NodeID
	ps      []ring.Partition                 // the partitions whose horizons it must know
	knows   map[ring.Partition]hlc.Timestamp // the horizons that it knows
	awaited *exchange                        // nil while it is not asked
}

// NewIntroduction returns the introduction of a node whose connection has just been made.
func (k *Keeper) NewIntroduction(id ring.NodeID) *Introduction {
	return &Introduction{k: k, id: id, contacts: make(map[ring.NodeID]*contact)}
}

// Greet returns the first request of Run for Keeper.Serve of the new node, so that it can share a call
// with others. Run does without it once finish has taken the answer. Both are nil without a ring.
func (in *Introduction) Greet(ring.NodeID) (request []byte, finish func(context.Context, []byte) error) {
	k, r := in.k, in.k.o.Ring()
	if r == nil || !k.loaded() || k.checkSize(r) != nil {
		return nil, nil
	}
	met := in.newNodeBy(r)
	return withDoublings(r, k.appendKnown([]byte{opKnown}, met.ps)), func(_ context.Context, answer []byte) error {
		if err := k.checkSize(r); err != nil {
			return err
		}
		knows, err := k.takeKnown(met.id, met.ps, answer)
		maps.Copy(met.knows, knows)
		return err
	}
}

// Run returns nil when none of the nodes trusts an older copy, and none keeps outdated foreign
// records. After an error, the next call asks only the nodes that have not answered.
func (in *Introduction) Run(ctx context.Context) error {
	r := in.k.o.Ring()
	if r == nil || !in.k.loaded() {
		return errNoRing
	}
	all := in.contactsBy(r)
	// The new node comes first. In the last pass, each node gets the horizons of the others.
	for _, pass := range [][]*contact{all[:1], all, all} {
		for _, a := range pass {
			in.ask(a)
		}
		var failure error
		for _, a := range pass {
			switch err := a.await(ctx); {
			case err == nil:
			case a.id == in.id:
				return err
			case !errors.Is(err, ErrRefused) && in.k.o.Peers.Connected(a.id): // otherwise it is introduced itself later
				failure = fmt.Errorf("%w: node %s: %w", ErrNotNotified, in.k.o.Peers.Name(a.id), err)
			}
		}
		if failure != nil {
			return failure
		}
	}
	return in.k.checkSize(r)
}

// contactsBy returns the nodes to ask. The first is the new node. Then follow the other connected nodes, with the
// partitions that they share with it.
func (in *Introduction) contactsBy(r *ring.Ring) []*contact {
	all := []*contact{in.newNodeBy(r)}
	for _, p := range in.k.partitionsOf(r, in.id) {
		for _, other := range writersOf(r, p) {
			if other == in.id || other == in.k.o.Self || !in.k.o.Peers.Connected(other) {
				continue
			}
			a := in.contactOf(other)
			if !slices.Contains(all, a) {
				a.ps, all = nil, append(all, a)
			}
			a.ps = append(a.ps, p)
		}
	}
	return all
}

// newNodeBy returns the new node, with all partitions that it or this node has.
func (in *Introduction) newNodeBy(r *ring.Ring) *contact {
	met := in.contactOf(in.id)
	met.ps = slices.Concat(in.k.partitionsOf(r, in.id), in.k.partitionsOf(r, in.k.o.Self))
	slices.Sort(met.ps)
	met.ps = slices.Compact(met.ps)
	return met
}

func (in *Introduction) contactOf(id ring.NodeID) *contact {
	if in.contacts[id] == nil {
		in.contacts[id] = &contact{id: id, knows: make(map[ring.Partition]hlc.Timestamp)}
	}
	return in.contacts[id]
}

// ask has a node sent the horizons that it does not know, unless its answer is still awaited. The
// first request covers all partitions.
func (in *Introduction) ask(a *contact) {
	if a.awaited != nil {
		return
	}
	var ps []ring.Partition
	for _, p := range a.ps {
		own := in.k.partitionState(p)
		if said, asked := a.knows[p]; !asked || said < own.known() {
			ps = append(ps, p)
		}
	}
	if len(ps) > 0 {
		a.awaited = in.k.nextExchange(a.id, ps)
	}
}

// await waits for the answer of a node that was asked. If ctx ends first, the answer stays awaited.
func (a *contact) await(ctx context.Context) error {
	e := a.awaited
	if e == nil {
		return nil
	}
	select {
	case <-e.done:
	case <-ctx.Done():
		return ctx.Err()
	}
	a.awaited = nil
	maps.Copy(a.knows, e.knows)
	return e.err
}

// serveKnown answers exchangeKnown.
func (k *Keeper) serveKnown(from ring.NodeID, m *reader) (out []byte, err error) {
	if !k.loaded() {
		return nil, errNoRing
	}
	for m.More() {
		p := ring.Partition(m.Uint16())
		horizon := m.horizon()
		if m.Failed() {
			return nil, errMalformed
		}
		if err := k.learnHorizon(p, from, horizon); err != nil {
			return nil, err
		}
		own := k.partitionState(p)
		out = binary.BigEndian.AppendUint64(out, uint64(own.known()))
	}
	return out, m.err()
}

// loaded reports whether Load has read the marks.
func (k *Keeper) loaded() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.parts) > 0
}
