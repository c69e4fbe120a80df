package node

import (
	"context"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/internal/work"
	"kvstore/cluster/node/transition"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/config/profile"
)

// firstAgreement returns that of a cluster that this node founds.
func (n *Node) firstAgreement() ring.Agreement {
	t := &n.o.Testing
	beginsWithout := t.Earlier || t.Registers || t.WrapSwitch != nil
	if beginsWithout || n.o.Profile.Own == profile.None {
		return ring.ByRegisters
	}
	return ring.LogsFor(n.o.Profile.Own)
}

// switchToLogs returns transition.Options.Logs.
func (n *Node) switchToLogs() *transition.Logs {
	if n.o.Testing.Registers {
		return nil
	}
	logs := &transition.Logs{
		Check: func() error { return n.Upgrade.Allows(logProtocol) },
		Pause: func(ctx context.Context) (resume func(), err error) {
			s, err := n.Keyspace.Pause(ctx)
			if err != nil {
				return nil, err
			}
			return s.Close, nil
		},
		EmptyJournals: func(ctx context.Context, r *ring.Ring) error { return n.Doubling.EmptyJournals(ctx, r) },
		AwaitWrites: func(ctx context.Context) error {
			for n.coord.HasUnacked() && work.Sleep(ctx.Done(), inflight.Tick) {
			}
			return ctx.Err()
		},
		Close: n.closeRegisters, Flush: n.Storage.Sync,
	}
	if wrap := n.o.Testing.WrapSwitch; wrap != nil {
		wrap(logs)
	}
	return logs
}

func (n *Node) closeRegisters(r *ring.Ring) {
	n.Replica.CloseRegisters(quorum.EpochOf(r), ring.LogsFor(r.Profile))
}
