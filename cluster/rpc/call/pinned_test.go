package call

import (
	"fmt"
	"testing"

	"kvstore/cluster/ring"
	"kvstore/tests/pinned"
)

func TestPinnedMethods(t *testing.T) {
	p := pinned.Open(t)
	p.Check("methods", fmt.Appendf(nil, "%d", []Method{
		Join, Ring, Scan, Flush, Flushed, Handoff, HintsOf, 12, AntiEntropy, Parting, Reclaim, Consensus, JoinLater, Freeze, Thaw, Barrier,
		Report, Hot, Lead, Recall, Trace, Form, Count, Scripts, Elements, Query, Receipt, Survey, Spread, Vitals, Users, Terms,
	}))
	p.Check("refusal of a clock", []byte(clockRefusal))
	p.Check("refusal of a node", []byte(ErrRefused.Error()))
}

func TestPinned020Methods(t *testing.T) {
	p := pinned.Open(t)
	p.Check("methods", fmt.Appendf(nil, "%d", []Method{Greet, Backup, Pressure, Functions, Yield, Owed}))
	p.Check("refusal of a method", []byte(unknownMethod))
}

func TestPinned030Methods(t *testing.T) {
	pinned.Open(t).Check("methods", fmt.Appendf(nil, "%d", []Method{Prefixes, Release, Links, Waive, Watch, Cleared, Journaled}))
}

func TestPinned040Methods(t *testing.T) {
	pinned.Open(t).Check("methods", fmt.Appendf(nil, "%d", []Method{Abstains, Opinions, Lag, HandoffNearby, HandoffOffer, Backups}))
}

func TestPinned050Methods(t *testing.T) {
	pinned.Open(t).Check("methods", fmt.Appendf(nil, "%d", []Method{Readable, Hold, Unhold, Standing}))
}

func TestPinned060Methods(t *testing.T) {
	p := pinned.Open(t)
	p.Check("methods", fmt.Appendf(nil, "%d", []Method{Reaches, Detour, Clients, Settings, Spans, Sideline}))
	p.Check("nodes of a detour", encodeIDs([]ring.NodeID{1, 300}))
}

func TestPinned070Methods(t *testing.T) {
	pinned.Open(t).Check("methods", fmt.Appendf(nil, "%d", []Method{Election, Late, Configured, Greeting}))
}

func TestPinned080Methods(t *testing.T) {
	pinned.Open(t).Check("methods", fmt.Appendf(nil, "%d", []Method{Protected, Stranded, Configuration}))
}

func TestPinned0100Methods(t *testing.T) {
	pinned.Open(t).Check("methods", fmt.Appendf(nil, "%d", []Method{Snapshot, ReadSnapshot, Profile, ClientPause}))
}
