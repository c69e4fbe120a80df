package cluster

import (
	"context"
	"encoding/binary"
	"slices"
	"sync/atomic"

	"kvstore/cluster/call"
	"kvstore/cluster/coordinator"
	"kvstore/cluster/datadir"
	"kvstore/cluster/engine"
	"kvstore/cluster/ring"
	"kvstore/cluster/term"
	"kvstore/storage"
	"kvstore/storage/key"
)

// spaceTerms is the space of the system keys that hold, for each partition (2 bytes, big endian), the
// record of package term. The key without a partition exists once the node has met all members in a
// release with strict keys.
const spaceTerms = 0x4a

// strictKeys connects package term to a node. It implements coordinator.Elections.
//
// Strict records have the same format as collections: a node that stores one locks older releases out.
// The mode strict is older than the records, so no client has asked for that. Therefore a node that was
// upgraded makes none before it has met every member in a new release.
type strictKeys struct {
	*term.Keeper
	n      *Node
	table  *term.Table
	metAll atomic.Bool
}

// StrictKeys reports whether the mode strict makes keys linearizable. It does not during an upgrade
// from a release without strict keys.
func (n *Node) StrictKeys() bool { return n.strict.Allowed() }

// Terms returns the node's part in the terms of all partitions.
func (n *Node) Terms() *term.Table { return n.strict.table }

func (s *strictKeys) open(n *Node, found opened) error {
	s.n, s.table = n, term.NewTable(term.TableOptions{
		Self: n.id.Node, Store: termStore{n.db}, Without: n.o.Without, Incarnation: func() uint64 { return n.id.Incarnation },
		Synced: n.o.Storage.Fsync == storage.SyncAlways, Original: found.how == datadir.Stayed && !found.filled,
		Unused: found.fresh || !found.filled && !found.reborn && !n.collections.Adopted(),
	})
	_, metAll, err := n.db.Get(nil, key.AppendSystem(nil, spaceTerms, nil))
	if s.metAll.Store(metAll); found.fresh {
		s.noteMetAll()
	}
	return err
}

// Allowed implements coordinator.Elections.
func (s *strictKeys) Allowed() bool {
	if s.n.collections.Adopted() {
		return true
	}
	s.meet()
	return s.metAll.Load() && s.n.AllSpeak(collectionsSince)
}

// meet finds out whether all members are upgraded. A term proves that another node has found so.
func (s *strictKeys) meet() {
	mayBeOld := func(m ring.Member) bool {
		return m.ID != s.n.id.Node && m.State != ring.Removed && s.n.calls.Speaks(m.ID) < collectionsSince
	}
	if r := s.n.ring.Load(); !s.metAll.Load() && r != nil && (s.table.Used() || !slices.ContainsFunc(r.Members, mayBeOld)) {
		s.noteMetAll()
	}
}

func (s *strictKeys) noteMetAll() {
	s.metAll.Store(true)
	_ = termStore{s.n.db}.set(nil, []byte{1}) // else the next process meets them again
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
	return s.set(binary.BigEndian.AppendUint16(nil, uint16(p)), record)
}

// set uses the reserve of a full disk, because deleting a strict key needs a term.
func (s termStore) set(name, record []byte) error {
	_, err := s.db.SetUrgent(key.AppendSystem(nil, spaceTerms, name), record, 0)
	return engine.Error(err)
}

func (s termStore) Sync() error { return s.db.Sync() }

// termHost implements term.Host.
type termHost struct {
	*coordinator.Coordinator
	n *Node
}

func (h termHost) Ring() *ring.Ring { return h.n.ring.Load() }

func (h termHost) Epoch(r *ring.Ring) ring.Epoch { return coordinator.EpochOf(r) }

func (h termHost) NewerRing(id ring.NodeID, epoch ring.Epoch) { h.n.member.newerRing(id, epoch) }

func (h termHost) AwaitWrites() { h.n.replica.Exclusively(func() {}) }

func (h termHost) Adopt() error { return h.n.replica.CheckFormat(true) }

func (h termHost) Compare(ctx context.Context, p ring.Partition, with ring.NodeID) error {
	return h.n.keeper.Compare(ctx, p, with)
}

// Ask uses only nodes that requests may use. Before that, either disk may turn out to be an old one.
func (h termHost) Ask(ctx context.Context, id ring.NodeID, body []byte) ([]byte, error) {
	if h.ReachOf(id) < coordinator.Slow {
		return nil, call.ErrLost
	}
	if v := h.n.calls.Speaks(id); v != 0 && v < collectionsSince {
		return nil, term.ErrOldRelease
	}
	return h.n.calls.Ask(ctx, id, call.Terms, body)
}
