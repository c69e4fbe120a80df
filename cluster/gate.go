package cluster

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/call"
	"kvstore/cluster/coordinator"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/version"
	"kvstore/storage/key"
)

// formatOffset is the protocol version minus the format of a directory that holds its records.
const formatOffset = 6

// releaseGate keeps the writes and records of a protocol version from older nodes. It implements
// coordinator.Gate and replica.Format.
//
// An older release takes a newer record for a damaged one, so it must never get one. A node stores its
// first such record only while it knows of no such member. Before that it adopts the version: it changes
// the format of its directory, which older releases then refuse, and stops speaking their protocol.
type releaseGate struct {
	members func() []ring.Member     // the other members
	speaks  func(ring.NodeID) uint16 // see rpc.Transport.Speaks
	unknown func(ring.NodeID) bool   // the member may be up, although it is not connected
	pause   func(time.Duration) bool // false if the node ends first
	save    func(format int) error   // changes the format of the directory
	log     zerolog.Logger

	adopted atomic.Uint32 // the highest version whose records the directory may hold
	settled time.Time     // since when all members speak the newest version; see adoptOnceSettled
}

func (n *Node) openGate() {
	n.gate = &releaseGate{
		members: func() []ring.Member {
			r := n.ring.Load()
			if r == nil {
				return nil
			}
			return slices.DeleteFunc(slices.Clone(r.Members), func(m ring.Member) bool { return m.ID == n.id.Node })
		},
		speaks:  func(id ring.NodeID) uint16 { return n.calls.Speaks(id) },
		unknown: func(id ring.NodeID) bool { return n.coord.ReachOf(id) == coordinator.Unknown },
		pause:   n.collections.pause, save: n.dir.AdoptFormat, log: n.log,
	}
	n.gate.adopted.Store(uint32(n.id.Format + formatOffset))
	n.db.PatchIf(func(k, value []byte) bool {
		return (version.HasCollection(value) || key.IsPage(k)) && n.gate.Adopted(version.ExtendedProtocol)
	})
}

// Allows implements coordinator.Gate. A member that has not been connected since this node started does
// not count: a dead node must not disable commands.
func (g *releaseGate) Allows(protocol uint16) error {
	isOlder := func(m ring.Member) bool {
		v := g.speaks(m.ID)
		return v != 0 && v < protocol
	}
	if protocol > g.oldest() && slices.ContainsFunc(g.members(), isOlder) {
		return op.ErrOldMember
	}
	return nil
}

// AllKnow implements coordinator.Gate.
func (g *releaseGate) AllKnow(protocol uint16) bool {
	return g.Adopted(protocol) || !slices.ContainsFunc(g.members(), func(m ring.Member) bool { return g.speaks(m.ID) < protocol })
}

// Adopted implements replica.Format.
func (g *releaseGate) Adopted(protocol uint16) bool { return uint32(protocol) <= g.adopted.Load() }

// Adopt implements replica.Format.
func (g *releaseGate) Adopt(protocol uint16) error {
	if protocol > g.oldest() {
		g.awaitMembers()
	}
	if err := g.Allows(protocol); err != nil {
		return err
	}
	if !g.Adopted(protocol) && g.AllKnow(rpc.Newest) { // older releases lose the directory anyway
		protocol = rpc.Newest
	}
	if err := g.save(int(protocol) - formatOffset); err != nil {
		return err
	}
	for was := g.adopted.Load(); was < uint32(protocol); was = g.adopted.Load() {
		if g.adopted.CompareAndSwap(was, uint32(protocol)) {
			g.log.Info().Uint16("protocol", protocol).Msg("the node stores its first record of this protocol: releases without it cannot use the directory any more")
		}
	}
	return nil
}

// wayBack is how long all members must have run this release before a directory with collections takes its
// format without need. Until then the operator can go back, and the engine logs whole pages.
const wayBack = 7 * 24 * time.Hour

// adoptOnceSettled adopts the newest version after wayBack. One goroutine calls it again and again.
func (g *releaseGate) adoptOnceSettled(now time.Time) error {
	switch {
	case !g.Adopted(version.Protocol) || g.Adopted(rpc.Newest):
	case g.settled.IsZero() || !g.AllKnow(rpc.Newest):
		g.settled = now
	case now.Sub(g.settled) >= wayBack:
		return g.Adopt(rpc.Newest)
	}
	return nil
}

// awaitMembers gives a node that has just started a moment to meet members that may be old.
func (g *releaseGate) awaitMembers() {
	unmet := func(m ring.Member) bool { return g.speaks(m.ID) == 0 && g.unknown(m.ID) }
	for until := time.Now().Add(call.UpWithin); time.Now().Before(until); {
		if !slices.ContainsFunc(g.members(), unmet) || !g.pause(call.UpWithin/50) {
			return
		}
	}
}

// oldest implements rpc.Options.Oldest.
func (g *releaseGate) oldest() uint16 { return max(rpc.Oldest, uint16(g.adopted.Load())) }

// AllSpeak reports whether the gate allows a protocol version.
func (n *Node) AllSpeak(protocol uint16) bool { return n.gate.Allows(protocol) == nil }
