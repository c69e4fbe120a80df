package node

import (
	"fmt"

	"kvstore/cluster/ring"
	"kvstore/storage"
	"kvstore/storage/offline"
)

// openOrSalvage opens the engine. If damage prevents that, and other replicas have the data, it first does what
// kvstore storage repair does. The engine then reports a repair, so the node has no vote until it is filled.
func (n *Node) openOrSalvage() (*storage.DB, error) {
	db, damage := storage.Open(n.o.Dir, n.o.Storage)
	if !storage.IsCorrupt(damage) || !n.hasOtherReplicas() {
		return db, damage
	}
	n.log.Error().Err(damage).Msg("the directory is damaged: the node salvages what is left, and gets the rest from the other replicas")
	report, err := offline.RepairLogs(n.dir.FS, n.o.Dir)
	for _, step := range report.Steps {
		n.log.Warn().Msg(step)
	}
	if err != nil {
		return nil, fmt.Errorf("%v, and cannot be salvaged: %w", damage, err)
	}
	return storage.Open(n.o.Dir, n.o.Storage)
}

// onFull is datadir.Dir.OnFull. A start must succeed on a full disk, so its writes get a part of the reserve.
func (n *Node) onFull(err error, write func() error) error {
	if n.Storage.NoteFull(err); n.wired.isOpen.Load() {
		return err
	}
	return n.Storage.RetryOpening(write)
}

// hasOtherReplicas reports whether the stored ring gives each partition a replica besides this node.
func (n *Node) hasOtherReplicas() bool {
	id, found, err := n.dir.Identity()
	if err != nil || !found {
		return false
	}
	r, err := n.dir.Ring()
	if err != nil || r == nil {
		return false
	}
	for p := range ring.Partition(r.Q) {
		if r.Holds(p, id.Node) && len(r.Replicas(p)) == 1 {
			return false
		}
	}
	return true
}
