package node

import (
	"context"
	"errors"

	"kvstore/cluster/node/erasure"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/ring"
	"kvstore/cluster/ring/transfer"
	"kvstore/cluster/rpc/call"
)

// openEraser connects package erasure to the node.
func (n *Node) openEraser(store engine.Store) error {
	stored, err := n.dir.Erasure()
	if err != nil {
		return err
	}
	local := &erasure.Local{
		Self: n.id.Node, Ring: n.ring.Load, Now: n.o.Now, Clock: n.clock, Engine: n.Storage, Replica: n.Replica, Requests: n.Coordination,
		Repair: n.Repair, Pacer: n.pacer, Purging: n.Keyspace.Purging, DropExpired: n.Cache.DropExpired,
		DropCheckpoints: n.Backups.Flushed().DropAll, AwaitBackup: n.Backups.AwaitStaged,
		HasForeign: func(r *ring.Ring, p ring.Partition) bool {
			return transfer.Concerns(r, p, n.id.Node) || holdsForeign(store, r, p, n.id.Node)
		},
	}
	n.Erasure = erasure.New(erasure.Options{
		Self: n.id.Node, Ring: n.ring.Load, Peers: n.calls, Local: local.Run, Save: n.dir.SaveErasure, Stored: stored, Logger: n.log,
	})
	n.calls.Handle(call.Erase, n.Erasure.Serve)
	return nil
}

// DropFlushed removes the checkpoints of flushes at all members, and returns their number. It then starts an erasure at
// all members, because their own tables have the flushed values too.
func (n *Node) DropFlushed(ctx context.Context) (checkpoints int, err error) {
	checkpoints, err = n.Backups.DropFlushed(ctx)
	_, unstored := n.Erasure.Start(n.ring.Load() != nil)
	return checkpoints, errors.Join(err, unstored)
}
