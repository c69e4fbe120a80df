package node

import (
	"cmp"
	"errors"
	"fmt"

	"kvstore/cluster/op"
	"kvstore/cluster/replica/engine"
	"kvstore/storage"
	"kvstore/storage/plural"
)

// Ready returns nil when the node is in a ring and takes requests on all keys.
func (n *Node) Ready() error {
	if err := n.checkItself(nil); err != nil {
		return err
	}
	if k := n.Coordination.Unserved(); k > 0 {
		return cmp.Or(checkRestored(n.Coordination.View()), fmt.Errorf("%w: %s no writes", op.ErrNoQuorum, plural.Either(k, "partition takes", "partitions take")))
	}
	return n.checkVotes()
}

// Serves returns nil if this node can serve the clients that it has. Keys that lack a quorum lack it at every node, so they
// count only if no key is left. A full disk does not count, because clients have to read and delete then.
func (n *Node) Serves() error {
	if err := cmp.Or(n.checkItself(storage.ErrFull), checkRestored(n.Coordination.View()), n.CutOff()); err != nil {
		return err
	}
	if err := n.checkVotes(); err != nil && n.Votes.BlocksAll() {
		return err
	}
	return nil
}

// TakesClients returns nil if clients may come to this node: it serves, and does not leave them to others while it
// catches up. It waits for no other node.
func (n *Node) TakesClients() error {
	if err := n.Serves(); err != nil {
		return err
	}
	if n.refusesWrites() {
		return nil // the full disk is why it has no reliable copy
	}
	return n.Spare.StepsBack()
}

// Reachable is TakesClients for a caller that can wait for the latest word of the other nodes.
func (n *Node) Reachable() error {
	n.askWhoTakesClients()
	return n.TakesClients()
}

func (n *Node) askWhoTakesClients() {
	if n.Serves() == nil && !n.refusesWrites() {
		n.Spare.Review(n.work.Context())
	}
}

// checkItself returns why this node takes no requests, whatever the others do.
func (n *Node) checkItself(tolerated error) error {
	if err := n.Members.Ready(); err != nil {
		return err
	}
	if err := n.remover.Confirmed(); err != nil {
		return fmt.Errorf("%w: %w", op.ErrNoQuorum, err)
	}
	if err := n.Storage.WriteError(); err != nil && !errors.Is(err, tolerated) {
		return engine.Error(err)
	}
	if k := n.Repair.Unrestored(); k > 0 {
		return fmt.Errorf("%w: %s no restored replica, because all were started empty: restore %s, or go on without their keys by kvstore repair --forget-lost",
			op.ErrNoQuorum, plural.Either(k, "partition has", "partitions have"), n.o.Name)
	}
	return nil
}
