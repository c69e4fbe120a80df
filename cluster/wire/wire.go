// Package wire keeps the import path under which a cluster.Transport of release 0.2.0 names its messages. New code
// uses kvstore/cluster/rpc/wire.
package wire

import "kvstore/cluster/rpc/wire"

// Message is a message between nodes.
type Message = wire.Message
