package node

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/merkle"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/ring"
	"kvstore/storage/plural"
)

// restoredMembers remembers across restarts which members of a restored cluster this node has met. See
// quorum.View.Awaits. One goroutine calls its methods.
type restoredMembers struct {
	dir   datadir.Dir
	state *nodestate.Node
	saved []ring.NodeID
	// isEmpty says that this node has taken a restored place without its data, and is not filled yet.
	isEmpty atomic.Bool
}

// load reads what earlier runs have saved. r may be nil.
func (m *restoredMembers) load(r *ring.Ring) error {
	if r != nil {
		m.saved = m.dir.Met(r.ClusterID)
	}
	for _, id := range m.saved {
		m.state.PeerOf(id).NoteMet()
	}
	isEmpty, err := m.dir.IsUnrestored()
	m.isEmpty.Store(isEmpty)
	return err
}

// noteFill removes the mark of an empty node once it is filled.
func (m *restoredMembers) noteFill(progress func() merkle.FillProgress) {
	if !m.isEmpty.Load() {
		return
	}
	if f := progress(); f.Partitions > 0 && f.Done == f.Partitions && m.dir.SetUnrestored(false) == nil {
		m.isEmpty.Store(false)
	}
}

// save stores the members that were met. After an error the next call tries again.
func (m *restoredMembers) save() {
	v := m.state.View()
	if v == nil {
		return
	}
	var met []ring.NodeID
	for i, p := range v.Peers {
		if p.WasMet() && v.Ring.IsRestored(&v.Ring.Members[i]) {
			met = append(met, p.ID)
		}
	}
	if !slices.Equal(met, m.saved) && m.dir.SaveMet(v.Ring.ClusterID, met) == nil {
		m.saved = met
	}
}

// checkRestored names the members for whose restored data some partitions wait. v may be nil.
func checkRestored(v *quorum.View) error {
	partitions, names := 0, map[string]bool{}
	for p := ring.Partition(0); v != nil && int(p) < v.Ring.Q; p++ {
		if !v.LacksRestored(p) {
			continue
		}
		partitions++
		for _, m := range v.Ring.ReplicaIndexes(p) {
			if v.Awaits(m) {
				names[v.Ring.Members[m].Name] = true
			}
		}
	}
	if partitions == 0 {
		return nil
	}
	return fmt.Errorf("%w: %s no restored replica: restore and start %s",
		op.ErrNoQuorum, plural.Either(partitions, "partition has", "partitions have"), strings.Join(slices.Sorted(maps.Keys(names)), ", "))
}
