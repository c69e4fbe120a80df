package node

import (
	"cmp"
	"context"
	"encoding/binary"

	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/internal/codec"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage"
	"kvstore/storage/key"
)

// spaceTerms is the space of the system keys that hold, for each partition (2 bytes, big endian), the
// record of package term. Directories may also have a key without a partition, which means nothing.
const spaceTerms = 0x4a

// strictKeys connects package term to a node. It implements nodestate.Elections.
type strictKeys struct {
	*term.Keeper
	table *term.Table
}

// Terms returns the node's part in the terms of all partitions.
func (n *Node) Terms() *term.Table { return n.strict.table }

func (s *strictKeys) open(n *Node, found opened) {
	complete := !found.Filled && !found.reborn
	s.table = term.NewTable(term.TableOptions{
		Self: n.id.Node, Store: termStore{n.Storage}, Without: n.o.Testing.Without, Incarnation: func() uint64 { return n.id.Incarnation },
		Synced: n.o.Storage.Fsync == storage.SyncAlways, Original: !found.Filled,
		Unused: found.fresh || complete && n.id.Format < datadir.FormatCollections, Clocks: n.clocks,
	})
}

// termStore implements term.Store.
type termStore struct{ db *storage.DB }

func (s termStore) Load(p ring.Partition) ([]byte, error) {
	record, found, err := s.db.Get(nil, key.AppendSystem(nil, spaceTerms, binary.BigEndian.AppendUint16(nil, uint16(p))))
	if !found {
		return nil, err
	}
	return record, err
}

func (s termStore) Save(p ring.Partition, record []byte) error {
	return engine.Store{DB: s.db}.SetOwn(key.AppendSystem(nil, spaceTerms, binary.BigEndian.AppendUint16(nil, uint16(p))), record)
}

func (s termStore) Sync() error { return s.db.Sync() }

// termHost implements term.Host.
type termHost struct {
	*nodestate.Node
	n *Node
}

func (h termHost) Ring() *ring.Ring { return h.n.ring.Load() }

func (h termHost) Epoch(r *ring.Ring) ring.Epoch { return quorum.EpochOf(r) }

func (h termHost) NewerRing(id ring.NodeID, epoch ring.Epoch) { h.n.Members.NewerRing(id, epoch) }

func (h termHost) Lead(p ring.Partition) (count uint32, held bool) { return h.Owner.LeadForTerm(p) }

func (h termHost) Complete(p ring.Partition) bool { return h.Owner.Lacks(p) == 0 }

func (h termHost) AwaitWrites(isIn func(ring.Partition) bool) {
	h.n.Replica.AwaitKeys(func(t ring.Token) bool {
		r := h.n.ring.Load()
		return r == nil || isIn(r.PartitionOf(t))
	})
}

func (h termHost) Compare(ctx context.Context, p ring.Partition, with ring.NodeID) error {
	return h.n.Repair.Compare(ctx, p, with)
}

// Sweep asks for the late records last, so that the answer covers all that the comparison has seen. A log that has all keys needs no sweep.
func (h termHost) Sweep(ctx context.Context, p ring.Partition, with ring.NodeID) (doubtsFrom hlc.Timestamp, err error) {
	if h.LogsDatabase(h.View().Ring, 0) {
		return 0, nil
	}
	lacksFrom, err := h.n.Repair.Sweep(ctx, p, with)
	if err != nil {
		return term.AllLate, err
	}
	answer, err := h.n.calls.Ask(ctx, with, call.Late, binary.BigEndian.AppendUint16(nil, uint16(p)))
	if len(answer) != 8 {
		return term.AllLate, cmp.Or(err, call.ErrMalformed)
	}
	return vclock.Earlier(lacksFrom, hlc.Timestamp(binary.BigEndian.Uint64(answer))), nil
}

func (n *Node) serveLate(_ context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
	in, v := codec.NewReader(body), n.Coordination.View()
	p := ring.Partition(in.Uint16())
	if in.Failed() || v == nil || int(p) >= v.Ring.Q {
		return nil, call.ErrMalformed
	}
	return binary.BigEndian.AppendUint64(nil, uint64(n.strict.table.At(p).LateFrom())), nil
}

// Ask uses only nodes that requests may use. Before that, either disk may turn out to be an old one. A vote
// waits for a flush, so Ask waits while the voter is heard.
func (h termHost) Ask(ctx context.Context, id ring.NodeID, body []byte) ([]byte, error) {
	if h.ReachOf(id) < quorum.Slow {
		return nil, call.ErrLost
	}
	return h.n.calls.Ask(ctx, id, call.Terms, body)
}

// campaigns implements nodestate.Campaigns.
type campaigns struct{ n *Node }

func (c campaigns) Campaign(known map[ring.Partition]vclock.Term) {
	c.n.strict.Campaign(known)
	for p := range known {
		c.n.Logs.Review(p)
	}
	c.n.commits.EndTurn() // the logs campaign in their new terms
}

func (c campaigns) Tell(to ring.NodeID, body []byte) { c.n.calls.Tell(to, call.Election, body) }

func (c campaigns) Ping(id ring.NodeID) { c.n.ping(id) }
