package node

import (
	"context"

	"kvstore/cluster/node/registry"
	"kvstore/cluster/node/settings"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// Settings returns this node's copy of the overrides of Options.Shared. A change needs AllSpeak(settings.Protocol).
func (n *Node) Settings() *settings.Store { return n.settings }

func (n *Node) openSettings() error {
	saved, err := n.dir.Settings()
	if err != nil {
		return err
	}
	n.settings, err = settings.Open(registry.Options{
		What: "shared settings", Self: n.id.Node, Ring: n.ring.Load, Save: n.dir.SaveSettings, Work: n.work, Logger: n.log,
		Connected: n.sharesSettings, Outdated: func() {},
		Ask: func(ctx context.Context, to ring.NodeID, body []byte) ([]byte, error) {
			return n.calls.Ask(ctx, to, call.Settings, body)
		},
	}, saved, n.o.Shared)
	if err == nil {
		n.calls.Handle(call.Settings, n.settings.Serve)
	}
	return err
}

func (n *Node) sharesSettings(id ring.NodeID) bool {
	return n.calls.Connected(id) && n.calls.Speaks(id) >= settings.Protocol
}

// exchangeSettings comes before requests use a connection, so that a node that returns evicts nothing by an old policy.
func (n *Node) exchangeSettings(id ring.NodeID) error {
	if len(n.o.Shared) == 0 || !n.sharesSettings(id) {
		return nil
	}
	return n.settings.Exchange(id)
}
