package ring

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cespare/xxhash/v2"
)

// Restore returns the first ring of a cluster that is restored from backups. The same members hold
// the same partitions, with a new cluster id and new incarnations. The result depends only on the
// arguments. So every node that is restored with the same ring, name and word computes the same
// ring, and nodes restored with different ones cannot form a cluster.
func Restore(r *Ring, name, word string) (*Ring, error) {
	if word == "" {
		return nil, errors.New("a new life needs a word that names it")
	}
	h := xxhash.New()
	_, _ = fmt.Fprintf(h, "kvstore life %q %q %016x %016x", name, word, r.ClusterID, r.Hash()) // a hash takes everything
	id := h.Sum64() | 1
	d := r.draft()
	d.ClusterID, d.ClusterName, d.Generation, d.Prev = id, name, r.Generation+1, nil
	for i := range d.Members {
		d.Members[i].Incarnation = restoredIncarnation(id, d.Members[i].ID)
	}
	return d.seal()
}

func restoredIncarnation(cluster uint64, id NodeID) uint64 {
	var seed [16]byte
	binary.BigEndian.PutUint64(seed[:], cluster)
	binary.BigEndian.PutUint64(seed[8:], uint64(id))
	return xxhash.Sum64(seed[:]) | 1<<32
}

// IsRestored reports whether a member still has the incarnation that Restore gave it.
func (r *Ring) IsRestored(m *Member) bool {
	return m.Incarnation == restoredIncarnation(r.ClusterID, m.ID)
}

// Missing returns the partitions that a node holds by this ring but not by an earlier one. A data
// directory from the time of the earlier ring does not contain them.
func (r *Ring) Missing(earlier *Ring, id NodeID) (ps []Partition) {
	for p := range Partition(r.Q) {
		has := r.Q == earlier.Q && earlier.Holds(p, id)
		if r.Holds(p, id) && !has {
			ps = append(ps, p)
		}
	}
	return ps
}
