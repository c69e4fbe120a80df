package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"kvstore/storage"
)

// mayFlushAlways gives most runs the default policy, and flushes that take time. Where machines may be killed, all of
// them also lose their power together. A run whose machines lose writes with their power keeps its policy.
func (c *Config) mayFlushAlways(r *rand.Rand) {
	losesWrites := slices.Contains(c.Faults, Power) || slices.Contains(c.Faults, LoseBesideRestart)
	if c.Storage.Fsync != storage.SyncAlways && (losesWrites || r.IntN(4) == 0) {
		return
	}
	c.Storage.Fsync, c.FlushTime = storage.SyncAlways, time.Millisecond<<r.IntN(5)
	if mayEnd := slices.Contains(c.Faults, Kill) || slices.Contains(c.Faults, Power); mayEnd && !c.Single {
		c.Faults = append(slices.Clone(c.Faults), Power, SlowFlush, Blackout)
	}
}

// slowFlushes slows the flushes of one log, or of all.
func (w *World) slowFlushes(s Strike) {
	slow, each := w.machines, time.Duration(s.Draw>>1%uint64(time.Second))
	if s.Draw%2 == 0 {
		slow = slow[s.Machine:][:1]
	}
	w.note("fault: the flushes of %d machines from %s on take %v, for %v", len(slow), slow[0].name(), each, s.Length)
	for _, m := range slow {
		m.slowLog.Store(&slowness{each, time.Now().Add(s.Length)})
	}
}

// blackOut cuts the power of all machines. The flushes of all but one stand still just before, so that this one is
// alone with the last writes. It returns last.
func (w *World) blackOut(s Strike) {
	const stall = 100 * time.Millisecond
	for _, m := range w.machines {
		if m.index != s.Machine {
			m.slowLog.Store(&slowness{2 * stall, time.Now().Add(2 * stall)})
		}
	}
	w.loop.after(stall, func() {
		if w.ending || w.countDown() > 0 {
			return
		}
		w.note("fault: all machines lose their power, for %v", s.Length)
		for _, m := range w.machines {
			if m.process == nil || m.out || m.index < w.c.Spared {
				continue
			}
			m.shouldRun = false
			if m.cutPower(); m.index == s.Machine {
				w.loop.after(3*s.Length, m.start)
			} else {
				w.loop.after(s.Length, m.start)
			}
		}
	})
}
