package node

import (
	"context"
	"maps"
	"math/bits"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/node/expiry"
	"kvstore/cluster/op"
	"kvstore/cluster/raft"
	"kvstore/cluster/replica"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
)

const (
	// expireEvery is how often a node looks for expired keys while they are wanted.
	expireEvery = 100 * time.Millisecond
	// confirmFor is how long after its deadline a node tries to get a quorum for a key. It bounds the work in an outage.
	confirmFor = 30 * time.Second
)

// Expired implements replica.Observer. Caches are told without a confirmation, so one replica suffices.
func (s *notices) Expired(k replica.Key, confirmed bool) {
	if v := s.n.Coordination.View(); confirmed || v != nil && s.n.Coordination.IsPrimary(v, v.Ring.PartitionOf(k.Token)) {
		s.Hub.Expired(k, confirmed)
	}
}

// dutyFor returns what this node does with a deadline that has passed; see package expiry.
func (s *notices) dutyFor(slot ring.Slot, deadline int64, now time.Time) expiry.Duty {
	v := s.n.Coordination.View()
	if v == nil {
		return expiry.Strike
	}
	isPrimary := s.n.Coordination.IsPrimary(v, v.Ring.OfSlot(slot))
	switch duty := s.reported.Duty(slot, deadline, isPrimary, now); {
	case v.Leaving && duty == expiry.Report: // its events might not leave any more
		return expiry.Wait
	default:
		return duty
	}
}

// Waits implements replica.Reporter.
func (s *notices) Waits(slot ring.Slot, deadline int64) bool {
	return s.dutyFor(slot, deadline, time.Now()) == expiry.Wait
}

// Confirm implements replica.Reporter. It asks other replicas about the keys that this node has to report.
func (s *notices) Confirm(due []replica.Due) {
	var reads sync.WaitGroup
	now, caughtUp := time.Now(), make(map[*replog.Log]error)
	for i := range due {
		switch d := &due[i]; s.dutyFor(d.Key.Token.Slot(), d.Deadline, now) {
		case expiry.Wait:
			d.Stays = true
		case expiry.Report:
			if !s.ReportsExpired() {
				d.Confirmed = true // for caches only
				continue
			}
			reads.Add(1)
			take := func(confirmed bool, err error) {
				d.Confirmed, d.Stays = confirmed, err != nil && now.Sub(time.UnixMilli(d.Deadline)) < confirmFor
				if d.Stays {
					s.Hub.Expired(d.Key, false)
				}
				reads.Done()
			}
			if err := s.catchUp(d.Key, caughtUp); err != nil {
				take(false, err)
			} else {
				s.n.coord.ConfirmExpiry(d.Key, d.Deadline, take)
			}
		}
	}
	s.n.Requests.EndTurn()
	reads.Wait()
}

// catchUp lets the store apply the replicated log of a key, if it has one. The renewal of a deadline may wait there. done has the
// outcomes of earlier calls.
func (s *notices) catchUp(k replica.Key, done map[*replog.Log]error) error {
	v := s.n.Coordination.View()
	if v == nil || !s.n.Coordination.LogsDatabase(v.Ring, k.DB) {
		return nil
	}
	log := s.n.Logs.OfReplica(v.Ring.PartitionOf(k.Token))
	if log == nil {
		return raft.ErrNoLeader
	}
	if err, isDone := done[log]; isDone {
		return err
	}
	_, timeout := s.n.Coordination.LevelsAndTimeout(op.Levels{}, false)
	ctx, cancel := context.WithTimeout(s.n.work.Context(), timeout)
	defer cancel()
	done[log] = log.CatchUp(ctx)
	return done[log]
}

// Pace implements replica.Reporter.
func (s *notices) Pace() bool {
	s.tellReported()
	for s.n.Requests.EndTurn(); s.Congested() && s.n.work.Err() == nil; {
		time.Sleep(time.Millisecond)
	}
	return s.n.work.Err() == nil
}

// tellReported tells the other replicas of this node's partitions how far it has got.
func (s *notices) tellReported() {
	v := s.n.Coordination.View()
	if v == nil {
		return
	}
	spans := make(map[ring.NodeID][]byte)
	for p := range ring.Partition(v.Ring.Q) {
		if !s.n.Coordination.IsPrimary(v, p) {
			continue
		}
		var span expiry.Span
		span.First, span.Last = v.Ring.SlotRange(p)
		span.From, span.To = s.n.Replica.ReportedSpan(span.First, span.Last)
		for others := v.Placements[p].Writers() &^ (1 << v.Local[p]); others != 0; others &= others - 1 {
			id := v.IDAt(p, bits.TrailingZeros64(others))
			spans[id] = span.Append(spans[id])
		}
	}
	for _, id := range slices.Sorted(maps.Keys(spans)) {
		s.TellReported(id, spans[id])
	}
}

// reportExpired reports expired keys until the node ends.
func (s *notices) reportExpired() {
	n := s.n
	for {
		var due <-chan time.Time
		wanted := s.wanted
		if s.deadlines.Load() {
			due, wanted = time.After(expireEvery), nil
		}
		select {
		case <-n.work.Done():
			return
		case <-wanted:
		case <-due:
		}
		err := n.Replica.ReportExpired(s)
		if n.work.Jobs.Note("reporting expired keys", err); err != nil {
			n.log.Warn().Err(err).Msg("some expired keys are not reported")
		}
	}
}
