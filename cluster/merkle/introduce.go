package merkle

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
)

var (
	// ErrRefused is wrapped by errors of Peers.Ask when a node refuses this one because of clock
	// skew. It then refuses requests on keys, too.
	ErrRefused = errors.New("the clocks are apart")
	// ErrNotNotified is wrapped by errors of Introduce when only other nodes have not got the new node's
	// horizons.
	ErrNotNotified = errors.New("a node was not told what is collected")
)

// contact is a node with which collected horizons are exchanged.
type contact struct {
	id    ring.NodeID
	ps    []ring.Partition                 // the partitions whose horizons it must know
	knows map[ring.Partition]hlc.Timestamp // the horizons that it knows
	err   error
}

// Introduce exchanges the collected horizons of all partitions between a newly connected node and
// those connected before. Of two replicas that this node reaches, one may have an old disk and not
// reach the other. When Introduce returns nil, none of these nodes trusts an older copy, and none
// keeps outdated foreign records.
func (k *Keeper) Introduce(ctx context.Context, id ring.NodeID) error {
	r := k.o.Ring()
	if r == nil || !k.loaded() {
		return errNoRing
	}
	all := k.contacts(r, id)
	if err := k.exchangeKnown(ctx, all[0]); err != nil {
		return err
	}
	for range 2 { // in the second pass, the first nodes get the horizons of the others
		var wg sync.WaitGroup
		for _, a := range all {
			wg.Go(func() { a.err = k.exchangeKnown(ctx, a) })
		}
		wg.Wait()
		for _, a := range all {
			switch {
			case a.err == nil:
			case a.id == id:
				return a.err
			case !errors.Is(a.err, ErrRefused) && k.o.Peers.Connected(a.id): // otherwise it is introduced itself later
				return fmt.Errorf("%w: node %s: %w", ErrNotNotified, k.o.Peers.Name(a.id), a.err)
			}
		}
	}
	return nil
}

// contacts returns the nodes for Introduce. The first is the new node, with all partitions that it
// or this node has. Then follow the other connected nodes, with the partitions that they share with
// it.
func (k *Keeper) contacts(r *ring.Ring, id ring.NodeID) []*contact {
	met := &contact{id: id, knows: make(map[ring.Partition]hlc.Timestamp)}
	all := []*contact{met}
	others := make(map[ring.NodeID]*contact)
	for n := range ring.Partition(r.Q) {
		theirs := concerns(r, n, id)
		if theirs || concerns(r, n, k.o.Self) {
			met.ps = append(met.ps, n)
		}
		holders := r.Replicas(n)
		if _, partner, ok := r.Partner(n); ok {
			holders = append(slices.Clip(holders), partner)
		}
		for _, other := range holders {
			if !theirs || other == id || other == k.o.Self || !k.o.Peers.Connected(other) {
				continue
			}
			if others[other] == nil {
				others[other] = &contact{id: other, knows: make(map[ring.Partition]hlc.Timestamp)}
				all = append(all, others[other])
			}
			others[other].ps = append(others[other].ps, n)
		}
	}
	return all
}

// exchangeKnown sends a node the horizons that it does not know, and processes its answer, which
// may show that copies here are outdated. The first request covers all partitions.
func (k *Keeper) exchangeKnown(ctx context.Context, a *contact) error {
	var ps []ring.Partition
	for _, p := range a.ps {
		own := k.partitionState(p)
		if said, asked := a.knows[p]; !asked || said < own.known() {
			ps = append(ps, p)
		}
	}
	if len(ps) == 0 {
		return nil
	}
	var t Tally
	answer, err := k.askNow(ctx, k.pace, a.id, k.appendKnown([]byte{opKnown}, ps), &t)
	if err != nil {
		return err
	}
	m := &reader{codec.NewReader(answer)}
	for _, p := range ps {
		horizon := m.horizon()
		if m.Failed() {
			return errMalformed
		}
		if err := k.learnHorizon(p, a.id, horizon); err != nil {
			return err
		}
		a.knows[p] = horizon
	}
	return nil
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
