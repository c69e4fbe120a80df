package sim

import (
	"fmt"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// Apart is the part of a Config for data centres that have their own primaries.
type Apart struct {
	LocalPrimaries bool            // the ring has them when the run begins
	Switches       []time.Duration // when an operator switches them off, or on again
	Distance       time.Duration   // of a round trip between data centres, once the ring has formed
	LocalDefaults  bool            // the nodes' levels are local_quorum
	OneSide        bool            // pipeliners use only the first data centre
	OnlyLinesFail  bool            // no fault strikes within a data centre; see CheckNearby
}

func (c *Config) defaultLevel() op.Level {
	if c.LocalDefaults {
		return op.LocalQuorum
	}
	return op.Quorum
}

// moveApart gives a ring that has just formed its distance, and schedules Apart.Switches.
func (w *World) moveApart() {
	w.net.SetDistance(w.c.Distance)
	for _, at := range w.c.Switches {
		w.loop.after(at, func() { w.switchPrimaries(w.rand.Uint64()) })
	}
}

// switchPrimaries gives the data centres their own primaries, or takes them away. Without a majority nothing changes.
func (w *World) switchPrimaries(draw uint64) {
	at := w.anyUp(draw)
	if w.ending || at == nil || at.up().Ring() == nil {
		return
	}
	r := at.up().Ring()
	w.operate(at, fmt.Sprint("prefer local: ", !r.LocalPrimaries), replan(ring.Prefer{IDs: r.Preferred, Local: !r.LocalPrimaries}), nil)
}

// CheckNearby checks that no operation at local levels fails, or takes as long as a packet to another data centre,
// whatever happens to the lines.
func (r *Result) CheckNearby() error {
	if !r.Config.OnlyLinesFail {
		return nil
	}
	for _, o := range r.History {
		if !o.Levels.R.IsNearby() || !o.Levels.W.IsNearby() {
			continue
		}
		if took := o.Done - o.At; o.Outcome != Acknowledged || took >= r.Config.Distance/2 {
			return fmt.Errorf("%v has taken %v", o, took)
		}
	}
	return nil
}
