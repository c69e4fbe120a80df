package node

import (
	"errors"
	"time"

	"kvstore/cluster/backup/job"
	"kvstore/storage"
)

// openBackups connects the backups to the node.
func (n *Node) openBackups() (err error) {
	n.Backups, err = job.Open(job.Options{
		Dir: n.dir, Identity: &n.id, Name: n.o.Name, ClusterName: n.o.ClusterName, Ring: n.ring.Load, DB: n.Storage, Calls: n.calls,
		Lulls: n.coord.Lulls(), Filling: n.Repair.Metrics.Filling.Load, Illnesses: n.Health.Findings, CatchUp: n.logs.catchUp, HasHole: n.logs.hasHole,
		OpenBucket: n.o.OpenBucket, Pacer: n.pacer, Rate: n.o.Transfer.Rate, Nice: n.o.Storage.Nice,
		KeepFlushed: n.o.KeepFlushed, IsShort: n.needsSpace, Now: n.o.Now, Work: n.work, Logger: n.log,
	})
	return err
}

// beforeFlush keeps the data that a flush is about to delete. A cache can lose keys at any time, and its disk is
// sized for its limit alone.
func (n *Node) beforeFlush(at time.Time, keys func() int64) {
	if n.Replica.HoldsData() && n.Cache.Stats().Limit == 0 {
		n.Backups.Flushed().Before(at, keys)
	}
}

// needsSpace reports whether the disk is so full that the node would give data away, or the engine would soon
// put off merges.
func (n *Node) needsSpace() bool {
	const memtables = 8
	room := n.Load.Room()
	return room.Part() < roomLow || room.Free < memtables*n.o.Storage.MemtableSize || errors.Is(n.Storage.WriteError(), storage.ErrFull)
}
