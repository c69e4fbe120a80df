package server

import (
	"time"

	"kvstore/cluster/flush"
	"kvstore/cluster/node/clientpause"
	"kvstore/cluster/op"
	"kvstore/cluster/pubsub"
	"kvstore/cluster/replica/hold"
	"kvstore/cluster/ring"
	"kvstore/server/pipeline"
)

// Parts are the parts of a node that a server uses. Package node describes them. All are required.
type Parts struct {
	Requests    Requests
	Clients     ClientRelay
	ClientPause *clientpause.Keeper
	Hub         *pubsub.Hub
	Holds       *hold.Set // of the flushes that are under way
}

// ClientRelay carries commands on clients, such as CLIENT KILL, between the nodes.
type ClientRelay interface {
	pipeline.Peers
	Serve(func(from ring.NodeID, request []byte) ([]byte, error))
	// WatchCrowding lets the node ask whether clients wait for admission.
	WatchCrowding(isCrowded func() bool)
}

// Requests is what a server and its pipelines use of node.Requests.
type Requests interface {
	pipeline.Requests
	distanceReporter
	// SetPrograms sets the interpreter of transactions.
	SetPrograms(op.Programs)
	// EndTurnOrGather is that of resp.Events.
	EndTurnOrGather() (isGathering bool)
	// AfterTurn calls a function at the end of each batch of completions, so that one call wakes an event loop for all.
	AfterTurn(fn func())
	// Flusher lets replies wait for the disk. LogFrom and CommitFailedSince tell which of them a failed commit concerns.
	Flusher() *flush.Flusher
	LogFrom() uint64
	CommitFailedSince(logFrom uint64) bool
	// Pauses tells how often the process has stood still.
	Pauses(now time.Time) uint64
	// CancelAbandoned drops the requests that other nodes have of clients that have given up.
	CancelAbandoned()
}

// distanceReporter tells the least and the usual time of a round trip between the nodes.
type distanceReporter interface {
	MinRoundTrip() time.Duration
	RoundTrip() time.Duration
}
