package node

import (
	"context"
	"errors"
	"time"

	"kvstore/cluster/rpc/call"
	"kvstore/storage"
)

const (
	// leaveWithin bounds how long a leaving node tells the others by gossip, which takes about a
	// second.
	leaveWithin = 3 * time.Second
	// finishWithin bounds how long a leaving node waits for the operations that it runs. They have
	// a second by default.
	finishWithin = 1500 * time.Millisecond
	// partWithin bounds how long a leaving node waits until the others have heard it.
	partWithin = 500 * time.Millisecond
	// closeWithin is kept for closing the directory, which waits for the disk several times.
	closeWithin = 2 * time.Second
)

// Shutdown leaves the cluster and closes the directory. Requests under way end with an error; the
// caller has answered its clients before. A deadline of ctx shortens the time that other nodes get.
// It does not bound the closing of the directory.
func (n *Node) Shutdown(ctx context.Context) error {
	var err error
	n.shutdown.Do(func() { err = n.stop(ctx) })
	return err
}

// forPeers returns the context of all waits for other nodes. It leaves closeWithin for the
// directory, or half of the time if that is less, however many of the waits run out.
func forPeers(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, deadline.Add(-share(ctx, closeWithin)))
}

// share returns how long a step may wait for other nodes that take at most so long: half of the
// time that is left until the deadline of ctx, so that later steps have time as well. It is never
// 0.
func share(ctx context.Context, most time.Duration) time.Duration {
	deadline, ok := ctx.Deadline()
	if !ok {
		return most
	}
	return max(time.Millisecond, min(most, time.Until(deadline)/2))
}

// stopLeading has other nodes run the operations that depend on values, before they hear one after
// the other that this node leaves.
func (n *Node) stopLeading(ctx context.Context) {
	if n.ring.Load() == nil || n.rpc == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, share(ctx, finishWithin))
	defer cancel()
	if err := n.coord.StopLeading(ctx); err != nil {
		n.log.Warn().Err(err).Msg("the node leaves while operations are under way")
	}
	n.Requests.EndTurn()
}

// part tells the other members that the node leaves. Gossip does too, but there a leaving node
// looks like a dead one. The answers of this node would contradict that until its connections are
// closed. A member that does not hear it finds the connection closed.
func (n *Node) part(ctx context.Context) {
	r := n.ring.Load()
	if r == nil || n.rpc == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, share(ctx, partWithin))
	defer cancel()
	n.calls.AskOthers(ctx, r, call.Parting, nil)()
}

func (n *Node) stop(ctx context.Context) error {
	var errs []error
	ctx, cancel := forPeers(ctx)
	defer cancel()
	n.shareLogs(ctx)
	n.stopLeading(ctx)
	n.notices.AwaitDelayed(share(ctx, finishWithin))
	n.notices.closeDebts(share(ctx, finishWithin))
	n.part(ctx)
	n.handOver(ctx)
	n.work.Cancel()
	n.Members.Leave(share(ctx, leaveWithin))
	n.Requests.EndTurn()
	n.Transfers.Close()
	n.Repair.Close()
	n.coord.Close()
	n.Requests.EndTurn() // for what Close completed
	n.work.Wait()
	if gossip := n.Members.Gossip(); gossip != nil {
		errs = append(errs, gossip.Close())
	}
	if n.rpc != nil {
		errs = append(errs, n.rpc.Close())
	}
	n.Replica.Close()
	n.commits.stop()
	refused := n.Storage.WriteError()
	healthy := refused == nil || errors.Is(refused, storage.ErrShortage)
	if healthy {
		errs = append(errs, n.Storage.Commit())
	}
	errs = append(errs, n.Storage.Close(), n.cache.Close())
	if n.Members.Rejoins() { // the state of the engine does not matter any more
		errs, healthy = nil, true
	}
	if err := errors.Join(errs...); err != nil || !healthy {
		return err
	}
	// No timestamp is issued any more, so the next start need not wait for the time that was
	// reserved and not used.
	return errors.Join(n.dir.SaveClock(n.clock.Last()), n.dir.SaveIdentity(n.Members.Last()))
}

// abandon ends what open began.
func (n *Node) abandon() error {
	n.work.Cancel()
	if n.Members != nil {
		n.Members.Leave(0) // gossip has not begun
	}
	if n.Transfers != nil {
		n.Transfers.Close()
		n.Repair.Close()
	}
	if n.coord != nil {
		n.coord.Close()
	}
	n.work.Wait()
	if n.Replica != nil {
		n.Replica.Close()
	}
	if n.commits != nil {
		n.commits.stop()
	}
	if n.Storage != nil {
		return errors.Join(n.Storage.Close(), n.cache.Close())
	}
	return nil
}
