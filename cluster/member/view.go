package member

import (
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/rs/zerolog"

	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/ring"
)

// View is the ring that the node goes by. Everyone reads it with Load, which returns nil while
// there is none.
type View struct {
	atomic.Pointer[ring.Ring]
	self ring.NodeID
	// changing has a token during Hold, which may wait for the disk. It is no mutex, because
	// simulated time stands still while a goroutine waits for one.
	changing chan struct{}
	joined   chan struct{} // closed when the node first has a ring
	lost     bool          // the directory lacks the ring that it once had
	former   *ring.Ring    // the ring from which the directory's last node was removed, or nil
}

// NewView returns a view without a ring.
func NewView() *View {
	return &View{changing: make(chan struct{}, 1), joined: make(chan struct{})}
}

// IsNew follows Open, and reports whether the directory has never had a ring.
func (s *View) IsNew(known *ring.Ring) bool { return known == nil && !s.lost }

// Open reads the ring that a node had. It returns nil if the node had none or has lost it. The caller
// stores the ring in the view once its data goes by it.
func (s *View) Open(dir datadir.Dir, self ring.NodeID, cluster string, log *zerolog.Logger) (*ring.Ring, error) {
	s.self = self
	known, err := dir.Ring()
	if err != nil {
		return nil, err
	}
	was, err := dir.WasMember()
	if err != nil {
		return nil, err
	}
	if s.lost = was && known == nil; s.lost {
		log.Error().Msg("the directory lacks its ring: the node has to hear it from the other members, and founds no cluster; " +
			"if it was the only one, put the file `ring` back from a backup, or start with an empty directory")
	}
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

// Joined is closed once the node has a ring.
func (s *View) Joined() <-chan struct{} { return s.joined }

// Hold runs fn while no other ring is adopted.
func (s *View) Hold(fn func() error) error {
	s.changing <- struct{}{}
	defer func() { <-s.changing }()
	return fn()
}

// Epoch returns the epoch of the ring, 0 while there is none.
func (s *View) Epoch() ring.Epoch {
	if r := s.Load(); r != nil {
		return r.Epoch
	}
	return 0
}

// cluster returns the id of the ring's cluster, 0 while there is none.
func (s *View) cluster() uint64 {
	if r := s.Load(); r != nil {
		return r.ClusterID
	}
	return 0
}

// Name returns a node's name, its id when the ring does not have the node.
func (s *View) Name(id ring.NodeID) string {
	if r := s.Load(); r != nil {
		if m := r.Member(id); m != nil {
			return m.Name
		}
	}
	return id.String()
}

// seesAll implements gossip.Options.Complete: it reports whether all other members are among
// the nodes that gossip knows to be alive. A node without a ring may lack any of them.
func (s *View) seesAll(alive []ring.NodeID) bool {
	return s.Load() != nil && len(s.unseen(alive)) == 0
}

// unseen implements gossip.Options.Missing.
func (s *View) unseen(alive []ring.NodeID) (addrs []string) {
	if r := s.Load(); r != nil {
		for _, m := range r.Members {
			if m.State != ring.Removed && m.ID != s.self && !slices.Contains(alive, m.ID) {
				addrs = append(addrs, m.Gossip)
			}
		}
	}
	return addrs
}
