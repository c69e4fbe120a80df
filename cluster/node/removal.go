package node

import (
	"context"
	"slices"
	"time"

	"kvstore/cluster/member/removal"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
	"kvstore/storage"
)

const (
	// handOverWithin bounds how long a stopping node hands over, however much time it has.
	handOverWithin = 2 * time.Minute
	// sealAgain is the time between looks for requests that are still under way.
	sealAgain = 10 * time.Millisecond
)

// openRemover builds the part that removes dead members.
func (n *Node) openRemover() (err error) {
	n.remover, err = removal.New(removal.Options{
		After: n.o.RemoveAfter, Self: n.id.Node, Incarnation: n.id.Incarnation, Dir: n.dir, Clock: n.clock, Ring: n.ring.Load, Change: n.Members.Change,
		WriteQuorum: func(r *ring.Ring) int { return writeQuorum(r, n.Coordination.Defaults().W, r.N) },
		Seal:        n.seal, Sync: n.Storage.Sync, Copies: n.Repair, Reach: n.reach, Calls: n.calls, Work: n.work, Logger: n.log,
	})
	return err
}

// mayBeRemoved returns coordinator.Options.MayBeRemoved.
func (n *Node) mayBeRemoved() func() bool {
	if n.o.RemoveAfter == 0 {
		return nil
	}
	return func() bool { return n.remover.MayBeRemoved() }
}

// Removals returns the number of members that are dead for longer than Options.RemoveAfter, and the
// number that this node has removed.
func (n *Node) Removals() (overdue int, removed uint64) {
	return n.remover.Overdue(), n.remover.Removed()
}

// serveAntiEntropy answers only once the node is a confirmed member and has met the others. Until
// then no other node can introduce it, so their requests do not use it.
func (n *Node) serveAntiEntropy(ctx context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	if err := n.remover.AwaitConfirmed(ctx); err != nil {
		return nil, err
	}
	n.notices.awaitMet(ctx)
	return n.Repair.Serve(ctx, from, body)
}

// handOver prepares for the case that the node stays away and is removed. A node that the cluster
// has rejected has no data that the others may trust.
func (n *Node) handOver(ctx context.Context) {
	if n.rpc == nil || n.Members.Rejected() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, share(ctx, handOverWithin))
	defer cancel()
	n.remover.HandOver(ctx)
}

// shareLogs comes before handOver, while this node still counts for its logs. Afterwards they may lack a majority, and no other way
// brings their entries to a replica that is behind.
func (n *Node) shareLogs(ctx context.Context) {
	r := n.ring.Load()
	if n.o.RemoveAfter == 0 || r == nil || n.Members.Rejected() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, share(ctx, finishWithin))
	defer cancel()
	logs := slices.DeleteFunc(n.Logs.Replicas(), func(l *replog.Log) bool { return l.Last() == 0 })
	replog.AtOnce(logs, func(l *replog.Log) error {
		for _, id := range r.Replicas(l.Partition()) {
			if id != n.id.Node && n.logs.Reaches(id) {
				_ = l.HandOver(ctx, id) // that node gets no receipt then
			}
		}
		return nil
	})
}

// seal implements removal.Options.Seal. Its first pause is for requests that have not arrived yet.
func (n *Node) seal(ctx context.Context) {
	for end := time.Now().Add(share(ctx, finishWithin)); time.Now().Before(end); {
		if time.Sleep(sealAgain); n.Coordination.Waiting() == 0 {
			break
		}
	}
	n.Replica.Seal()
}

// discardRemoved deletes the data and the identity of a node that was removed automatically. The
// data may contain keys that were deleted since. The identity goes last, so the next start repeats
// an interrupted attempt.
func (n *Node) discardRemoved() error {
	if id, _, err := n.dir.Identity(); err != nil || !id.AutoRemoved {
		return nil // Dir.Start reports the error
	}
	n.log.Warn().Msg("deleting the data that the node had before its removal; it joins as a new node")
	return n.discard()
}

// discard deletes the engine, and then the identity.
func (n *Node) discard() error {
	if err := storage.Destroy(n.dir.FS, n.dir.Path); err != nil {
		return err
	}
	return n.dir.ForgetNode()
}
