package sim

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	steps "kvstore/cluster/node/transition"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// Switch lets a cluster with a strict profile begin with registers, unless At is 0.
type Switch struct {
	At time.Duration // from then on it may switch to logs
	// The times of Strikes count from the moment at which a machine first begins Step.
	Step    SwitchStep
	Strikes []Strike
}

// getsLogs reports whether the cluster has replicated logs, or may switch to them.
func (c *Config) getsLogs() bool { return !c.Registers }

// SwitchStep is a function of transition.Logs.
type SwitchStep int

// The steps, in their order.
const (
	PauseStep SwitchStep = iota
	JournalsStep
	WritesStep
	CloseStep
	FlushStep
	switchSteps
)

// switching is how far the switch is.
type switching struct {
	isAllowed atomic.Bool
	strike    sync.Once
	struck    int // belongs to the loop
}

func (w *World) allowSwitch() {
	w.switching.isAllowed.Store(true)
	for _, m := range w.machines {
		if node := m.up(); node != nil {
			node.Transition.Adopted()
		}
	}
}

// wrapSwitch is node.Testing.WrapSwitch.
func (w *World) wrapSwitch(logs *steps.Logs) {
	own := *logs
	logs.Check = func() error {
		if !w.switching.isAllowed.Load() {
			return op.ErrOldMember
		}
		return own.Check()
	}
	logs.Pause = func(ctx context.Context) (func(), error) { w.beginSwitchStep(PauseStep); return own.Pause(ctx) }
	logs.EmptyJournals = func(ctx context.Context, r *ring.Ring) error {
		w.beginSwitchStep(JournalsStep)
		return own.EmptyJournals(ctx, r)
	}
	logs.AwaitWrites = func(ctx context.Context) error { w.beginSwitchStep(WritesStep); return own.AwaitWrites(ctx) }
	logs.Close = func(r *ring.Ring) { w.beginSwitchStep(CloseStep); own.Close(r) }
	logs.Flush = func() error { w.beginSwitchStep(FlushStep); return own.Flush() }
}

// awaitSwitchStrikes fails the run unless the switch reaches its step. The pauses of transactions may come before it.
func (w *World) awaitSwitchStrikes() {
	if count := len(w.c.Switch.Strikes); w.switching.struck < count {
		w.await(time.Minute, "the step of the switch", func() bool { return w.switching.struck == count })
		w.runFor(time.Second)
	}
}

func (w *World) beginSwitchStep(step SwitchStep) {
	if step != w.c.Switch.Step {
		return
	}
	w.switching.strike.Do(func() {
		w.loop.after(0, func() { w.note("the switch to logs is at step %d", step) })
		for _, s := range w.c.Switch.Strikes {
			w.loop.after(s.At, func() { w.strike(s); w.switching.struck++ })
		}
	})
}
