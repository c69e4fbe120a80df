package node

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/internal/work"
	"kvstore/cluster/member"
	"kvstore/cluster/node/load"
	"kvstore/cluster/ring"
	"kvstore/cluster/ring/transfer"
)

const (
	// weighEvery is the time between looks at the disk.
	weighEvery = time.Minute
	// weighWithin bounds one look, and the change of the ring that follows.
	weighWithin = 15 * time.Second
)

// autoWeight changes this node's weight in the ring when its disk is low; see weigher. Each node
// changes only its own weight, so no two nodes decide about one.
type autoWeight struct {
	self     ring.NodeID
	every    time.Duration // 0 for weighEvery
	ring     *member.View
	change   func(context.Context, func(*ring.Ring) (*ring.Ring, error)) (*ring.Ring, error)
	reporter *reporter
	driver   *transfer.Driver
	load     *load.Meter
	work     *work.Group
	log      zerolog.Logger

	changes atomic.Uint64 // of its weight that this node has made
}

// run returns when the node ends.
func (a *autoWeight) run() {
	every := a.every
	if every == 0 {
		every = weighEvery
	}
	var w weigher
	for {
		select {
		case <-a.work.Done():
			return
		case <-time.After(every*3/4 + rand.N(every/2)):
		}
		a.look(&w)
	}
}

// look looks at the disks once.
func (a *autoWeight) look(w *weigher) {
	ctx, cancel := context.WithTimeout(a.work.Context(), weighWithin)
	defer cancel()
	r := a.ring.Load()
	if r == nil {
		return
	}
	self := r.Member(a.self)
	if self == nil || self.State != ring.Active || self.Weight == 0 {
		return
	}
	var others []load.Room
	reports := a.reporter.all(ctx, false)
	for i := range r.Members {
		m := &r.Members[i]
		takesData := m.State == ring.Active && m.Weight > 0
		if report := reports[m.ID]; report != nil && m.ID != self.ID && takesData {
			others = append(others, load.Room{Free: report.Free, Stored: report.Stored})
		}
	}
	own, part := a.load.Room(), partOf(self)
	next := w.look(own, others, part, atRest(r) && a.driver.Progress().Dropping == 0)
	if next == part {
		return
	}
	changed, err := a.take(ctx, part, next)
	event := a.log.Warn()
	if next > part {
		event = a.log.Info()
	}
	event = event.Err(err).Float64("from", part).Float64("to", next).Int64("free", own.Free).Int64("stored", own.Stored)
	switch {
	case err != nil:
		event.Msg("the node's weight cannot be fitted to its disk")
	case !changed:
		event.Msg("the disk is low, and no other node may take what is here: free some space, or add a node")
	case next < part:
		event.Msg("the disk is low: the node takes a smaller part of its share")
	default:
		event.Msg("there is room on the disk again: the node takes a larger part of its share")
	}
}

// partOf returns which part of its share a member takes.
func partOf(m *ring.Member) float64 {
	if m.Full == 0 {
		return 1
	}
	return m.Weight / m.Full
}

func atRest(r *ring.Ring) bool { return len(r.Transfers) == 0 && !r.Paused }

// take changes the ring so that this node takes another part of its share. It changes nothing, and
// returns false, if a smaller part would move nothing away.
func (a *autoWeight) take(ctx context.Context, part, next float64) (changed bool, err error) {
	_, err = a.change(ctx, func(r *ring.Ring) (*ring.Ring, error) {
		changed = false
		m := r.Member(a.self)
		unchanged := m != nil && m.State == ring.Active && partOf(m) == part
		if !unchanged || !atRest(r) {
			return r, nil
		}
		relieved, plan, err := ring.Replan(r, ring.ReduceWeight{ID: m.ID, Part: next})
		if err != nil || next < part && !takesFrom(plan, m.ID) {
			return r, err
		}
		changed = true
		return relieved, nil
	})
	if err == nil && changed {
		a.changes.Add(1)
	}
	return changed, err
}

// takesFrom reports whether a plan leaves a node less than it has.
func takesFrom(plan *ring.Plan, id ring.NodeID) bool {
	for i := range plan.PerNode {
		if s := &plan.PerNode[i]; s.ID == id {
			return s.After < s.Before
		}
	}
	return false
}
