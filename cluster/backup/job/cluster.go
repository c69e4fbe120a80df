package job

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"kvstore/cluster/gossip/health"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// serveLull answers the steps of call.Backup that surround "begin".
func (b *Runner) serveLull(q stagedRequest) (known bool, err error) {
	switch q.Step {
	case "flush": // what is flushed now does not lengthen the lull
		err = b.prepare()
	case "lull":
		err = b.o.Lulls.BeginLull(q.ID)
	case "journals":
		err = b.o.Lulls.AwaitJournals(q.ID)
	case "check":
		err = b.o.Lulls.CheckLull(q.ID)
	case "resume":
		b.o.Lulls.EndLull(q.ID)
	default:
		return false, nil
	}
	return true, err
}

// prepare serves the step "flush". Afterwards the tables have all that was acknowledged before.
func (b *Runner) prepare() error {
	if err := b.checkWhole(); err != nil {
		return err
	}
	if err := b.o.CatchUp(b.o.Work.Context()); err != nil {
		return err
	}
	return b.o.DB.Flush()
}

// backupMembers are the nodes of a backup of the cluster.
type backupMembers struct {
	reached []ring.NodeID
	parts   []ring.NodeID // those of them that are backed up
	resting []ring.NodeID // those of them that take part in a lull
	absent  []string      // the members without a part
	// isMinority says that the parts may lack strict writes, or have half of a transaction.
	isMinority bool
}

func (b *Runner) isConnected(id ring.NodeID) bool {
	return id == b.o.Identity.Node || b.o.Calls.Connected(id)
}

// surveyMembers asks the members whether they can be backed up, and chooses among them. It does so by the step
// "flush", which those that can have to do anyway. A member that fails in it is left out, like one that is down.
func (b *Runner) surveyMembers(ctx context.Context, r *ring.Ring, dc string) (backupMembers, error) {
	reader, refusals := backupReader{calls: b.o.Calls}, make([]error, len(r.Members))
	incomplete := b.sparedDisks(r, dc)
	var asking sync.WaitGroup
	for i, m := range r.Members {
		isWanted, isPresent := dc == "" || m.DC == dc, m.State != ring.Removed && b.isConnected(m.ID)
		if isWanted && isPresent && !incomplete[m.ID] {
			asking.Go(func() { _, refusals[i] = reader.ask(ctx, m.ID, stagedRequest{Step: "flush"}) })
		}
	}
	asking.Wait()
	if err := ctx.Err(); err != nil {
		return backupMembers{}, err
	}
	for i, err := range refusals {
		if err != nil {
			incomplete[r.Members[i].ID] = true
			b.o.Logger.Warn().Err(err).Msg("a node cannot take part in the backup")
		}
	}
	c, err := chooseMembers(r, dc, b.isConnected, incomplete)
	if err != nil {
		err = errors.Join(err, errors.Join(refusals...))
	}
	return c, err
}

// sparedDisks returns the members whose disks are ill, if a backup can do without them. Its lull would wait for those.
func (b *Runner) sparedDisks(r *ring.Ring, dc string) map[ring.NodeID]bool {
	ill := make(map[ring.NodeID]bool)
	for _, found := range b.o.Illnesses() {
		ill[found.Node] = ill[found.Node] || found.Cause == health.Disk
	}
	if _, err := chooseMembers(r, dc, b.isConnected, ill); err != nil {
		clear(ill)
	}
	return ill
}

// says reports whether the error of a call, which travels as text, has a reason.
func says(err, reason error) bool { return err != nil && strings.Contains(err.Error(), reason.Error()) }

// chooseMembers returns the members that can be reached and have all their data, if they are a majority of each
// partition. They then have every write that a quorum has acknowledged. With a dc, only the replicas in that data
// centre count. An incomplete member still takes part in a lull, because it runs the transactions of its clients.
func chooseMembers(r *ring.Ring, dc string, isReached func(ring.NodeID) bool, incomplete map[ring.NodeID]bool) (c backupMembers, err error) {
	whole, wanted := make([]bool, len(r.Members)), make([]bool, len(r.Members))
	var down []string
	for i, m := range r.Members {
		if wanted[i] = dc == "" || m.DC == dc; m.State == ring.Removed {
			continue
		}
		if isReached(m.ID) {
			c.reached, whole[i] = append(c.reached, m.ID), !incomplete[m.ID]
		}
		switch {
		case whole[i] && wanted[i]:
			c.parts = append(c.parts, m.ID)
		case wanted[i]:
			c.absent, down = append(c.absent, m.Name), append(down, m.Name)
		default:
			c.absent = append(c.absent, m.Name)
		}
	}
	slices.Sort(c.absent)
	c.resting = c.reached
	for p := range ring.Partition(r.Q) {
		var all, up, here, parts int
		for _, i := range r.ReplicaIndexes(p) {
			all, up, here, parts = all+1, up+one(whole[i]), here+one(wanted[i]), parts+one(whole[i] && wanted[i])
		}
		switch {
		case here == 0:
			return c, fmt.Errorf("data centre %q has no replica of partition %d; kvstore status has the data centres, and replication.per_dc gives each all keys", dc, p)
		case 2*parts <= here && down != nil:
			return c, fmt.Errorf("%s cannot be reached or lacks data, and a backup of the cluster needs a majority of the replicas of each partition: start or remove the nodes that are down, wait for those that are being filled, or back up single nodes with --node", strings.Join(down, ", "))
		case 2*up <= all && dc != "":
			c.resting = nil // open transactions cannot end, and the check of a lull would prove nothing
		}
		c.isMinority = c.isMinority || c.resting == nil || 2*parts < all
	}
	return c, nil
}

func one(counts bool) int {
	if counts {
		return 1
	}
	return 0
}

// beginBackups begins the backups of the reader's nodes. Those of several nodes begin in a lull, once all know it.
func (b *Runner) beginBackups(ctx context.Context, r *backupReader) (err error) {
	if len(r.resting) <= 1 {
		_, err = r.askAll(ctx, "begin")
		return err
	}
	const attempts = 3 // a late message of an earlier commit spoils a lull
	for range attempts {
		if err = r.beginInLull(ctx); !says(err, op.ErrNoLull) {
			return err
		}
		_, _ = r.askAll(ctx, "end")   // a backup that stays fails the next attempt
		_, _ = r.askAll(ctx, "flush") // the next attempt reports its error
	}
	return fmt.Errorf("%w: do it again when kvstore status shows no slow or suspect node", op.ErrNoLull)
}

func (r *backupReader) beginInLull(ctx context.Context) error {
	defer func() { _, _ = r.askEach(context.WithoutCancel(ctx), r.resting, "resume") }() // otherwise the lull ends by itself
	for _, step := range []string{"lull", "journals", "begin", "fixed", "check"} {
		nodes := r.resting
		if step == "begin" || step == "fixed" {
			nodes = r.nodes
		}
		if _, err := r.askEach(ctx, nodes, step); err != nil {
			return err
		}
	}
	return nil
}
