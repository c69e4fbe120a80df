package coordinator

import (
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/op"
)

// Programs that embed a node meet these types in the methods of cluster.Node.
type (
	Request   = op.Request
	Completer = op.Completer
	Sender    = op.Sender
	Metrics   = nodestate.Metrics
)

// Options configure a Coordinator.
type Options = nodestate.Options
