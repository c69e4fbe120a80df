package sim

import (
	"slices"
	"time"

	"kvstore/cluster/vclock"
)

// watchLag checks the lag at some moments during a fault and after it, when data centres catch up.
func (w *World) watchLag(s Strike) {
	if w.c.Centres == 0 {
		return
	}
	for _, after := range []time.Duration{s.Length / 2, s.Length + time.Duration(s.Draw%uint64(4*time.Second))} {
		w.loop.after(after, func() {
			if !w.ended && !w.failed() {
				w.checkLag()
			}
		})
	}
}

// lowestLags returns the lowest lag that any node shows for each data centre.
func (w *World) lowestLags() map[string]time.Duration {
	lags := make(map[string]time.Duration)
	for _, m := range w.machines {
		if m.up() == nil {
			continue
		}
		for _, dc := range m.up().DataCentres() {
			if lowest, ok := lags[dc.DC]; dc.IsKnown && (!ok || dc.Age < lowest) {
				lags[dc.DC] = dc.Age
			}
		}
	}
	return lags
}

// checkLag checks that no node shows too low a lag: a write that was acknowledged longer ago is in that data centre.
// That does not hold where disks have lost writes.
func (w *World) checkLag() {
	w.noteClocks()
	lags, now := w.lowestLags(), time.Now()
	if len(lags) == 0 {
		return
	}
	disks := make([]*contents, len(w.machines))
	for i, m := range w.machines {
		if !m.out {
			disks[i], _ = m.contents() // inspect reports the error
		}
	}
	successors := make(map[string]map[vclock.Dot][]vclock.Dot)
	for _, o := range w.history {
		for c := 0; c < w.c.Centres && o.Outcome == Acknowledged && o.Return != 0; c++ {
			lag, isShown := lags[centre(c)]
			if !isShown || now.Sub(w.began)-o.Done <= lag {
				continue
			}
			if holder := w.holderOutside(centre(c), o, disks, successors); holder != nil {
				w.fail("lag", "%s is shown %v behind, and lacks what %s has of %v", centre(c), lag, holder.name(), o)
				return
			}
		}
	}
}

// holderOutside returns a machine that has the version of an operation, if a data centre lacks it.
func (w *World) holderOutside(dc string, o *Op, disks []*contents, successors map[string]map[vclock.Dot][]vclock.Dot) (holder *machine) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.runs[o.ID]) == 0 {
		return nil
	}
	if successors[o.Key] == nil {
		successors[o.Key] = w.dots.successors(o.Key)
	}
	for i, m := range w.machines {
		isThere, held := m.centre() == dc, new(vclock.Object)
		isUnreadable := disks[i] == nil && !m.out
		if at := w.began.Add(o.At); isThere && (w.lostSince(i, at) || m.removedAt.After(at) || isUnreadable) {
			return nil
		}
		if disks[i] == nil || disks[i].objects[o.Key] != nil && held.Decode(disks[i].objects[o.Key]) != nil {
			continue
		}
		isKept := func(d vclock.Dot) bool {
			isOverruled := held.Term != 0 && held.NewestDot().Time > d.Time
			return isOverruled || held.Context.Covers(d) || w.dots.kept(d, held, successors[o.Key], time.Now().UnixMilli())
		}
		if isThere && slices.ContainsFunc(w.runs[o.ID], isKept) {
			return nil
		}
		if !isThere && held.Has(w.runs[o.ID][len(w.runs[o.ID])-1]) {
			holder = m
		}
	}
	return holder
}
