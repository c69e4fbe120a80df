package node

import (
	"cmp"
	"context"

	"kvstore/cluster/gossip"
	"kvstore/cluster/node/release"
	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/vclock"
	"kvstore/storage/key"
)

// openGate connects package release to the node.
func (n *Node) openGate() {
	n.gate = release.New(n.work.Context(), release.Options{
		Self: n.id.Node, Ring: n.ring.Load, Newest: n.newestProtocol(), Format: n.id.Format, Save: n.adoptFormat,
		Upgraded: n.id.Upgraded.Time(), WayBack: cmp.Or(n.o.WayBack, release.WayBack), Now: n.o.Now, Logger: n.log,
		Speaks: func(id ring.NodeID) uint16 {
			if !n.wired.isOpen.Load() || !n.calls.Connected(id) {
				return 0
			}
			return n.calls.Speaks(id)
		},
		Ask: func(ctx context.Context, id ring.NodeID, body []byte) ([]byte, error) {
			return n.calls.Ask(ctx, id, call.Release, body)
		},
	})
	if n.id.Format >= datadir.FormatHeads {
		n.db.Upgrade()
	}
	n.db.PatchIf(func(k, value []byte) bool {
		return (vclock.HasCollection(value) || key.IsPage(k)) && n.gate.Adopted(vclock.ExtendedProtocol)
	})
}

// learnRelease asks a member whether the upgrade is final. A new node would otherwise refuse commands that its
// cluster allows, until it has met a member.
func (n *Node) learnRelease(ctx context.Context, m gossip.Meta) error {
	if n.AllSpeak(n.newestProtocol()) {
		return nil
	}
	return n.gate.ExchangeBy(func(body []byte) ([]byte, error) { return n.calls.AskAt(ctx, m.Name, m.RPC, call.Release, body) })
}

// adoptFormat raises the format of the directory, and then that of the engine.
func (n *Node) adoptFormat(format int) error {
	err := n.dir.AdoptFormat(format)
	if err == nil && format >= datadir.FormatHeads {
		n.db.Upgrade()
	}
	return err
}

func (n *Node) newestProtocol() uint16 {
	if n.o.Earlier {
		return rpc.Oldest
	}
	return rpc.Newest
}

// AllSpeak reports whether the gate allows a protocol version.
func (n *Node) AllSpeak(protocol uint16) bool { return n.gate.Allows(protocol) == nil }

// Finalize ends an upgrade; see release.Gate.Finalize.
func (n *Node) Finalize(ctx context.Context) (changed bool, err error) { return n.gate.Finalize(ctx) }

// Upgrade says what an upgrade waits for. It returns "" once the upgrade is final.
func (n *Node) Upgrade() string { return n.gate.Status() }
