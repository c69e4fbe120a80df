package daemon

import (
	"cmp"
	"sync/atomic"

	clusternode "kvstore/cluster/node"
)

// readiness implements command.Readiness. It adds the start and the stop of the process to what the node says.
type readiness struct {
	node         *clusternode.Node
	checkStarted func() error
	leaving      *atomic.Bool
}

func (r readiness) HasRing() bool        { return r.node.Ring() != nil }
func (r readiness) IsLeaving() bool      { return r.leaving.Load() }
func (r readiness) Serves() error        { return r.node.Serves() }
func (r readiness) TakesClients() error  { return cmp.Or(r.checkStarted(), r.node.TakesClients()) }
func (r readiness) CutOff() error        { return r.node.CutOff() }
func (r readiness) WriteError() error    { return r.node.Storage.WriteError() }
func (r readiness) MissingVotes() string { return r.node.MissingVotes() }
