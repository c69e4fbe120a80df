package member

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"sync/atomic"
	"time"

	"kvstore/cluster/gossip"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// fetcher fetches newer rings from the nodes that have them, and tells gossip which ring this node
// has.
type fetcher struct {
	*shared
	adopt func(*ring.Ring) error

	wake   chan struct{} // holds a token when there is a newer ring, here or elsewhere
	news   chan struct{} // holds a token when gossip may have to be told
	heard  atomic.Pointer[gossip.Meta]
	newest atomic.Pointer[aheadNode]
}

// aheadNode is a node whose messages are of a newer ring than this node's.
type aheadNode struct {
	id    ring.NodeID
	epoch ring.Epoch // see quorum.EpochOf
}

const (
	// fetchWithin bounds an attempt to fetch a ring. The answer needs no disk, and any node has it.
	fetchWithin = 5 * time.Second
	// fetchAgain is the time between attempts.
	fetchAgain = time.Second
)

func newFetcher(f *fetcher) *fetcher {
	f.wake, f.news = make(chan struct{}, 1), make(chan struct{}, 1)
	f.calls.Handle(call.Ring, f.serve)
	return f
}

// serve answers with this node's ring. The body may be the hash of the caller's ring, 8 bytes, big
// endian. The answer may then be a delta.
func (f *fetcher) serve(_ context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	r := f.ring.Load()
	if r == nil {
		return nil, call.ErrNoRing
	}
	if err := f.refuseNewcomer(r, from); err != nil {
		return nil, err
	}
	if len(body) == 8 {
		return f.recent.Delta(r, f.recent.Find(binary.BigEndian.Uint64(body))), nil
	}
	return r.Encode(), nil
}

// notify has run look for a newer ring, and announce tell gossip of this node's.
func (f *fetcher) notify() {
	for _, c := range []chan struct{}{f.wake, f.news} {
		select {
		case c <- struct{}{}:
		default:
		}
	}
}

// hear notes what gossip says of another node's ring.
func (f *fetcher) hear(m gossip.Meta) {
	r := f.ring.Load()
	if !f.isPeer(m, r) || !isNewer(m, r) {
		return
	}
	f.heard.Store(&m)
	f.notify()
}

// newerRing notes that a node has a newer ring. It is called for each message of that ring. The
// first call matters, and run tries until it has the ring.
func (f *fetcher) newerRing(id ring.NodeID, epoch ring.Epoch) {
	if a := f.newest.Load(); a != nil && a.epoch >= epoch {
		return
	}
	f.newest.Store(&aheadNode{id, epoch})
	f.notify()
}

// run fetches newer rings. It returns when the node ends.
func (f *fetcher) run(peers *gossip.Members) {
	again := time.NewTimer(time.Hour)
	defer again.Stop()
	for {
		select {
		case <-f.work.Done():
			return
		case <-f.wake:
		case <-again.C:
		}
		err := f.sync(peers)
		if f.work.Jobs.Note("fetching the ring", err); err != nil {
			f.log.Warn().Err(err).Msg("a newer ring cannot be fetched")
			again.Reset(fetchAgain)
		}
	}
}

// announce keeps gossip up to date. It waits until news has been sent, which must not delay a fetch. It returns
// when the node ends.
func (f *fetcher) announce(peers *gossip.Members) {
	for {
		select {
		case <-f.work.Done():
		case <-f.news:
		}
		if f.work.Err() != nil {
			return // the node is leaving, and gossip must forget it
		}
		if err := f.describe(peers); err != nil {
			f.log.Error().Err(err).Msg("gossip does not take the node's description")
		}
	}
}

// describe tells gossip which ring this node has. Only a new cluster or generation is announced to
// all nodes. They learn of other rings by their probes.
func (f *fetcher) describe(peers *gossip.Members) error {
	self, said := f.meta(), peers.Self()
	switch {
	case self.ClusterID != said.ClusterID || self.Generation != said.Generation:
		return peers.UpdateMeta(self)
	case self.Epoch == said.Epoch:
		return nil
	}
	return peers.SetEpoch(self.Epoch, self.RingHash)
}

// sync fetches the ring of a node that has a newer one, as gossip or its messages say.
func (f *fetcher) sync(peers *gossip.Members) error {
	if m := f.heard.Load(); m != nil && isNewer(*m, f.ring.Load()) {
		if err := f.fetch(*m); err != nil {
			return err
		}
	}
	a, r := f.newest.Load(), f.ring.Load()
	if a == nil || r != nil && a.epoch <= quorum.EpochOf(r) {
		return nil
	}
	for _, m := range peers.Members() {
		if m.NodeID == a.id {
			err := f.fetch(m.Meta)
			if err == nil {
				f.newest.CompareAndSwap(a, nil) // if this node's ring is still what it was, that node's is no newer
			}
			return err
		}
	}
	return fmt.Errorf("node %s has a newer ring, and gossip does not know where it is", f.ring.Name(a.id))
}

// isNewer reports whether a node says that it has a newer ring than r, which may be nil.
func isNewer(m gossip.Meta, r *ring.Ring) bool {
	return r == nil || cmp.Or(cmp.Compare(m.Generation, r.Generation), cmp.Compare(m.Epoch, r.Epoch)) > 0
}

// fetch adopts the ring of another node.
func (f *fetcher) fetch(m gossip.Meta) error {
	ctx, cancel := context.WithTimeout(f.work.Context(), fetchWithin)
	defer cancel()
	var has []byte
	own := f.ring.Load()
	if own != nil {
		has = binary.BigEndian.AppendUint64(nil, own.Hash())
	}
	b, err := f.calls.AskAt(ctx, m.Name, m.RPC, call.Ring, has)
	if err != nil {
		return err
	}
	r, err := ring.DecodeDelta(b, func(uint64) *ring.Ring { return own })
	if err != nil {
		return fmt.Errorf("ring from node %s: %w", m.Name, err)
	}
	return f.adopt(r)
}

// adoptAgain is the time between looks for a ring that await waits for.
const adoptAgain = 10 * time.Millisecond

// await waits until this node goes by a ring of an epoch (see quorum.EpochOf) that another
// node has.
func (f *fetcher) await(ctx context.Context, from ring.NodeID, epoch ring.Epoch) (*ring.Ring, error) {
	for {
		r := f.ring.Load()
		if r != nil && quorum.EpochOf(r) >= epoch {
			return r, nil
		}
		f.newerRing(from, epoch)
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-f.work.Done():
			return nil, f.work.Err()
		case <-time.After(adoptAgain):
		}
	}
}
