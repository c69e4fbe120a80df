package merkle

import (
	"context"

	"kvstore/cluster/ring"
)

// beginCopy waits until no other copy of a partition runs. A node that enters may also fill the partition. Side by
// side, both would fetch every record, and only one could store them as tables.
func (k *Keeper) beginCopy(ctx context.Context, n ring.Partition) (end func(), err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for running := k.copies[n]; running != nil; running = k.copies[n] {
		k.mu.Unlock()
		select {
		case <-running:
		case <-ctx.Done():
		}
		if k.mu.Lock(); ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}
	ended := make(chan struct{})
	k.copies[n] = ended
	return func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		delete(k.copies, n)
		close(ended)
	}, nil
}

// copyRange copies all differences of a range. It first pulls whole stretches that are empty here
// or in which many leaves differ, and then exchanges the remaining differences.
func (c *pair) copyRange(ctx context.Context, l leafRange) error {
	end, err := c.k.beginCopy(ctx, c.p)
	if err != nil {
		return err
	}
	defer end()
	c.differing = make(map[uint32]bool)
	stretches, nothing, err := c.differences(ctx, []leafRange{l})
	if err != nil {
		return err
	}
	for _, run := range stretches {
		if run.hi-run.lo < bulkLeaves && run != l && !run.all(nothing) {
			continue
		}
		if err := c.pullAs(ctx, run.tokens(), true); err != nil {
			return err
		}
	}
	return c.repair(ctx, l)
}

// bulkLeaves is the number of adjacent differing leaves that are pulled without a comparison of
// lists. On a node with millions of keys they have a few hundred.
const bulkLeaves = 8
