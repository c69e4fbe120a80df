package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"kvstore/cluster/liveness"
	"kvstore/cluster/merkle"
	"kvstore/cluster/replica"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage"
	"kvstore/storage/key"
)

// This file connects a replicated log with the other ways of changing a copy. replicatedLogs implements replog.Stores.

// comparedLog implements merkle.Options.LogOf.
func (n *Node) comparedLog(p ring.Partition) merkle.Log {
	if l := n.Logs.Of(p); l != nil {
		return journaledLog{l, n}
	}
	return nil
}

// journaledLog is a log whose journal may have effects that have yet to become entries.
type journaledLog struct {
	*replog.Log
	n *Node
}

// Agree looks at the journal last. A vote from before the horizon may have been applied only just now.
func (l journaledLog) Agree(ctx context.Context, horizon hlc.Timestamp) bool {
	return l.Log.Agree(ctx, horizon) && !l.n.Coordination.HasOldEffects(l.Partition())
}

func (l journaledLog) AgreeApart(horizon hlc.Timestamp, last uint64) bool {
	return l.Log.AgreeApart(horizon, last) && !l.n.Coordination.HasOldEffects(l.Partition())
}

func (s *replicatedLogs) Ask(ctx context.Context, id ring.NodeID, question []byte) ([]byte, error) {
	return s.n.calls.Ask(ctx, id, call.Log, question)
}

func (s *replicatedLogs) Compare(ctx context.Context, p ring.Partition, with ring.NodeID) error {
	return s.n.Repair.CloseHole(ctx, p, with)
}

func (s *replicatedLogs) CompareTokens(ctx context.Context, p ring.Partition, with ring.NodeID, firsts []ring.Token, width ring.Token) error {
	return s.n.Repair.CloseHoleAt(ctx, p, with, firsts, width)
}

func (s *replicatedLogs) Pull(ctx context.Context, k replica.Key, from ring.NodeID) error {
	return s.n.Repair.Pull(ctx, k, from)
}

func (s *replicatedLogs) IsSalvaged(p ring.Partition) bool {
	return !s.n.wired.isOpen.Load() || s.n.Repair.IsSalvaged(p)
}

// noteDamage opens a hole in each log if damage has cost the store the state of one. A log stores its state again then.
func (s *replicatedLogs) noteDamage() {
	if logs := s.n.Logs.All(); len(logs) > 0 && hasLostLogStates(s.n.Storage) {
		for _, l := range logs {
			l.OpenHole()
		}
	}
}

// hasLostLogStates reports whether damage may have uncovered an older state of a log.
func hasLostLogStates(db *storage.DB) bool {
	return len(db.LostIn(key.AppendSystem(nil, replog.Space, nil), key.AppendSystem(nil, replog.Space+1, nil))) > 0
}

// hasSoundLog reports whether the log of a partition, if there is one, could elect a leader and serve as it.
func (n *Node) hasSoundLog(p ring.Partition) bool {
	l := n.Logs.OfReplica(p)
	return l == nil || !l.Status().HasHole && !l.Status().AwaitsOrigin && l.Progress().Votes
}

// catchUp implements job.Options.CatchUp.
func (s *replicatedLogs) catchUp(ctx context.Context) error {
	if state := s.n.Coordination; state.MixesKeys(state.View()) { // a copy with sloppy keys is worth a backup without a majority
		state.AwaitEffects()
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, liveness.Limit)
	defer cancel()
	if err := cmp.Or(replog.CatchUpAll(ctx, s.n.Logs.Replicas())...); err != nil {
		return fmt.Errorf("apply the replicated log: %w", err)
	}
	return nil
}

func (s *replicatedLogs) hasHole() bool {
	return slices.ContainsFunc(s.n.Logs.Replicas(), func(l *replog.Log) bool { return l.Status().HasHole })
}
