package coordinator

import (
	"context"
	"time"

	"kvstore/cluster/ring"
)

// Collections is what requests on collections need of the node.
type Collections interface {
	// Go runs fn, which may block, on a goroutine. Its context ends at the deadline, or with the node.
	Go(deadline time.Time, fn func(ctx context.Context))
	// AskElements and AskQuery bring a request to ServeElements or ServeQuery of another node.
	AskElements(ctx context.Context, to ring.NodeID, request []byte) ([]byte, error)
	AskQuery(ctx context.Context, to ring.NodeID, request []byte) ([]byte, error)
}
