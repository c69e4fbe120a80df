package nodestate

import (
	"context"
	"slices"
	"time"

	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
)

// This file tells requests which keys have replicated logs.

// AgreementOf returns the agreement by which this node goes in a ring. A single node stores directly.
func (o *Options) AgreementOf(r *ring.Ring) ring.Agreement {
	if o.Logs == nil || !o.HasLog(r) {
		return ring.ByRegisters
	}
	return r.Agreement
}

// LogsDatabase reports whether logs have all keys of a database.
func (n *Node) LogsDatabase(r *ring.Ring, db uint8) bool {
	return replica.IsLogged(n.Options.AgreementOf(r), db)
}

// MixesKeys reports whether logs have the strict keys, and any database may have others. v may be nil.
func (n *Node) MixesKeys(v *quorum.View) bool {
	return v != nil && n.Options.AgreementOf(v.Ring) == ring.ByMixedLogs
}

// MixedLog returns the log of a partition if MixesKeys holds, and this node is a replica. Otherwise it returns nil.
func (n *Node) MixedLog(v *quorum.View, p ring.Partition) *replog.Log {
	if !n.MixesKeys(v) || v.Local[p] < 0 {
		return nil
	}
	return n.Options.Logs.Of(p)
}

// MayBecomeStrict reports whether a mixed log or its journal has something on a key that the store lacks. The key then counts as
// strict, whatever its record says. The caller asks before it loads that record, or under its lock.
func (n *Node) MayBecomeStrict(v *quorum.View, t ring.Token) bool {
	log := n.MixedLog(v, v.Ring.PartitionOf(t))
	if log == nil {
		return false
	}
	_, isApplied := log.Vouches(v.Epoch, t)
	return !isApplied || n.HasPendingEffect(t)
}

// awaitMixedLogs waits a while until the store has the entries that the mixed logs of this node have now. It leaves out those that
// can get no leader.
func (n *Node) awaitMixedLogs(v *quorum.View, within time.Duration) {
	if !n.MixesKeys(v) {
		return
	}
	logs := slices.DeleteFunc(n.Options.Logs.Replicas(), func(l *replog.Log) bool {
		return !l.HasUnapplied() || int(l.Partition()) >= v.Ring.Q || !v.ReachesMajority(l.Partition())
	})
	ctx, cancel := context.WithTimeout(n.Tasks.Context(), within)
	defer cancel()
	replog.CatchUpAll(ctx, logs)
}
