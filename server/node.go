package server

import (
	"context"
	"iter"
	"time"

	"kvstore/cluster/flush"
	"kvstore/cluster/node/clientpause"
	"kvstore/cluster/op"
	"kvstore/cluster/pubsub"
	"kvstore/cluster/replica/hold"
	"kvstore/cluster/ring"
	"kvstore/server/command"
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
	Serve(func(from ring.NodeID, request []byte) ([]byte, error))
	Ask(ctx context.Context, request []byte) iter.Seq2[ring.NodeID, []byte]
	// WatchCrowding lets the node ask whether clients wait for admission.
	WatchCrowding(isCrowded func() bool)
}

// Requests runs the requests of a server.
type Requests interface {
	command.Requests
	availability
	batchReporter
	distanceReporter
	locator
	logWatcher
	pauseCounter
	previewer
	transactor
	withdrawer
}

// availability tells which keys lack a quorum.
type availability interface {
	HasUnavailableKeys() bool
	IsUnavailable(db uint8, key []byte, levels op.Levels) bool
}

// batchReporter calls a function at the end of each batch of completions, so that one call wakes an event loop for all.
type batchReporter interface{ AfterTurn(fn func()) }

// distanceReporter tells the least and the usual time of a round trip between the nodes.
type distanceReporter interface {
	MinRoundTrip() time.Duration
	RoundTrip() time.Duration
}

// locator tells whether this node is a replica of a key.
type locator interface{ IsReplica(ring.Token) bool }

// logWatcher lets replies wait for the disk, and tells which of them a failed commit concerns.
type logWatcher interface {
	Flusher() *flush.Flusher
	AfterQuorum() flush.Position
	LogFrom() uint64
	CommitFailedSince(logFrom uint64) bool
}

// pauseCounter tells how often the process has stood still.
type pauseCounter interface{ Pauses(now time.Time) uint64 }

// previewer runs reads on this node's copy before the leader does; see series_preview.go.
type previewer interface {
	IsFollower(db uint8, key []byte) bool
	HasGroups() bool
	Preview(*op.Request)
}

// transactor runs transactions.
type transactor interface {
	SetPrograms(op.Programs)
	Rest(op.Ticket) op.Pages
	CountKey(db uint8, key []byte, isWrite bool)
	LevelsFor(db uint8, key []byte, asked op.Levels) op.Levels
}

// withdrawer drops the requests that other nodes have of clients that have given up.
type withdrawer interface{ CancelAbandoned() }
