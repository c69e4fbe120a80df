package coordinator

import "kvstore/cluster/op"

// Programs that embed a node pass these types to the methods of cluster.Node.
type (
	Request   = op.Request
	Completer = op.Completer
	Sender    = op.Sender
)

// Node is what Coordinator.State returns.
type Node = nodeState
