package node

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"kvstore/cluster/coordinator/txn"
	"kvstore/cluster/ring"
)

// serveLull answers the steps of call.Backup that surround "begin".
func (b *backups) serveLull(q stagedRequest) (known bool, err error) {
	switch q.Step {
	case "flush": // what is flushed now does not lengthen the lull
		if err = b.checkNode(); err == nil {
			err = b.db.Flush()
		}
	case "lull":
		err = b.lulls.BeginLull(q.ID)
	case "journals":
		err = b.lulls.AwaitJournals(q.ID)
	case "check":
		err = b.lulls.CheckLull(q.ID)
	case "resume":
		b.lulls.EndLull(q.ID)
	default:
		return false, nil
	}
	return true, err
}

// membersToBackUp returns the members that can be reached, if they are a majority of each partition. They then have
// every write that a quorum has acknowledged.
func (n *Node) membersToBackUp(r *ring.Ring) ([]ring.NodeID, error) {
	present, absent := []ring.NodeID{n.id.Node}, []string(nil)
	for i := range r.Members {
		switch m := &r.Members[i]; {
		case m.ID == n.id.Node || m.State == ring.Removed:
		case n.calls.Connected(m.ID):
			present = append(present, m.ID)
		default:
			absent = append(absent, m.Name)
		}
	}
	for p := ring.Partition(0); int(p) < r.Q && absent != nil; p++ {
		replicas := r.Replicas(p)
		missing := slices.DeleteFunc(slices.Clone(replicas), func(id ring.NodeID) bool { return slices.Contains(present, id) })
		if 2*len(missing) >= len(replicas) {
			return nil, fmt.Errorf("%s cannot be reached, and a backup of the cluster needs a majority of the replicas of each partition: start or remove the nodes that are down, or back up single nodes", strings.Join(absent, ", "))
		}
	}
	return present, nil
}

// beginBackups begins the backups of the reader's nodes. Those of several nodes begin in a lull, once all know it.
func (n *Node) beginBackups(ctx context.Context, r *backupReader) (err error) {
	if len(r.nodes) == 1 {
		_, err = r.askAll(ctx, "begin")
		return err
	}
	const attempts = 3 // a late message of an earlier commit spoils a lull
	for range attempts {
		if err = r.beginInLull(ctx); err == nil || !strings.Contains(err.Error(), txn.ErrNoLull.Error()) {
			return err
		}
		_, _ = r.askAll(ctx, "end") // a backup that stays fails the next attempt
	}
	return fmt.Errorf("%w: do it again when kvstore status shows no slow or suspect node", txn.ErrNoLull)
}

func (r *backupReader) beginInLull(ctx context.Context) error {
	defer func() { _, _ = r.askAll(context.WithoutCancel(ctx), "resume") }() // otherwise the lull ends by itself
	for _, step := range []string{"flush", "lull", "journals", "begin", "fixed", "check"} {
		if _, err := r.askAll(ctx, step); err != nil {
			return err
		}
	}
	return nil
}
