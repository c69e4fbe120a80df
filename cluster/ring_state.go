package cluster

import (
	"fmt"
	"slices"
	"sync/atomic"

	"kvstore/cluster/datadir"
	"kvstore/cluster/ring"
)

// ringState is the ring that the node goes by. Everyone reads it with Load, which returns nil while
// there is none.
type ringState struct {
	atomic.Pointer[ring.Ring]
	self ring.NodeID
	// changing has a token during hold, which may wait for the disk. It is no mutex, because
	// simulated time stands still while a goroutine waits for one.
	changing chan struct{}
	joined   chan struct{} // closed when the node first has a ring
	lost     bool          // the directory lacks the ring that it once had
	former   *ring.Ring    // the ring from which the directory's last node was removed, or nil
}

func newRingState() *ringState {
	return &ringState{changing: make(chan struct{}, 1), joined: make(chan struct{})}
}

// open reads the ring that a node had. It returns nil if the node had none or has lost it. The node
// goes by the ring once its data does; see ringData.resume.
func (s *ringState) open(dir datadir.Dir, self ring.NodeID, cluster string) (*ring.Ring, error) {
	s.self = self
	known, err := dir.Ring()
	if err != nil {
		return nil, err
	}
	was, err := dir.WasMember()
	if err != nil {
		return nil, err
	}
	s.lost = was && known == nil
	if known != nil && known.Member(self) == nil {
		// Either the node joins again after its removal, and must found no cluster. Or the process
		// ended while the node took its old place; see reclaimer.
		if was {
			s.lost, s.former = true, known
		}
		return nil, nil
	}
	if known != nil && known.ClusterName != cluster {
		return nil, fmt.Errorf("%w: it is of cluster %q, not of %q", ErrOtherCluster, known.ClusterName, cluster)
	}
	return known, nil
}

// hold runs fn while no other ring is adopted.
func (s *ringState) hold(fn func() error) error {
	s.changing <- struct{}{}
	defer func() { <-s.changing }()
	return fn()
}

// epoch returns the epoch of the ring, 0 while there is none.
func (s *ringState) epoch() ring.Epoch {
	if r := s.Load(); r != nil {
		return r.Epoch
	}
	return 0
}

// cluster returns the id of the ring's cluster, 0 while there is none.
func (s *ringState) cluster() uint64 {
	if r := s.Load(); r != nil {
		return r.ClusterID
	}
	return 0
}

// name returns a node's name, its id when the ring does not have the node.
func (s *ringState) name(id ring.NodeID) string {
	if r := s.Load(); r != nil {
		if m := r.Member(id); m != nil {
			return m.Name
		}
	}
	return id.String()
}

// seesAll implements membership.Options.Complete: it reports whether all other members are among
// the nodes that gossip knows to be alive. A node without a ring may lack any of them.
func (s *ringState) seesAll(alive []ring.NodeID) bool {
	r := s.Load()
	return r != nil && !slices.ContainsFunc(r.Members, func(m ring.Member) bool {
		return m.State != ring.Removed && m.ID != s.self && !slices.Contains(alive, m.ID)
	})
}
