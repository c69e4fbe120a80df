package replica

import (
	"context"
	"testing"

	"kvstore/cluster/ring"
)

// interrupting is a context that takes its next step whenever someone waits for it.
type interrupting struct {
	context.Context
	steps []func()
}

func (c *interrupting) Done() <-chan struct{} {
	c.steps[0]()
	c.steps = c.steps[1:]
	return c.Context.Done()
}

// A recount clears the counts of a slot before it reads the slot.
func TestCountWaitsForARecountThatBeginsMeanwhile(t *testing.T) {
	const slot = 7
	var (
		r    Replica
		done chan struct{}
	)
	begin := func() { done = r.beginCount(); r.counts.clearSlot(slot) }
	end := func() { r.counts.change(0, slot, notKey, forever); close(done) }
	begin()
	end()
	keys, err := r.Count(&interrupting{t.Context(), []func(){begin, end}}, 0, 0, ring.Slots-1)
	if err != nil || keys.Living != 1 {
		t.Errorf("%d keys and the error %v, want one key", keys.Living, err)
	}
}
