package pipeline

import (
	"context"
	"hash/maphash"
	"iter"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/flush"
	"kvstore/cluster/op"
	"kvstore/cluster/pubsub"
	"kvstore/cluster/replica/hold"
	"kvstore/cluster/ring"
	"kvstore/resp"
	"kvstore/server/command"
)

// Requests is what pipelines use of node.Requests, which describes the methods.
type Requests interface {
	command.Requests
	LevelsFor(db uint8, key []byte, asked op.Levels) op.Levels
	HasUnavailableKeys() bool
	IsUnavailable(db uint8, key []byte, levels op.Levels) bool
	IsReplica(ring.Token) bool
	IsFollower(db uint8, key []byte) bool
	MinRoundTrip() time.Duration
	HasGroups() bool
	HasOneLog(db uint8) bool
	LeadsLog(db uint8) bool
	RunBurst(r *op.Request, commands []op.Plain) (n int)
	Preview(*op.Request)
	Rest(op.Ticket) op.Pages
	CountKey(db uint8, key []byte, isWrite bool)
	AfterQuorum() flush.Position
}

// Peers asks the other members about their clients.
type Peers interface {
	Ask(ctx context.Context, request []byte) iter.Seq2[ring.NodeID, []byte]
}

// Monitors is the clients that have called MONITOR.
type Monitors interface {
	Exist() bool
	Broadcast(cmd *command.Command, db uint8, addr string, args [][]byte)
}

// Options is what the package needs of its server, whose Options describe the fields.
type Options struct {
	Env                    *command.Env
	Requests               Requests
	Peers                  Peers
	Hub                    *pubsub.Hub
	Holds                  *hold.Set
	Monitors               Monitors
	MaxParked, MaxDeferred int
	Redirect               func(key []byte) (slot int, addr string)
	Logger                 zerolog.Logger
}

// Shared is the state of all pipelines of a server. Any goroutine may use it.
type Shared struct {
	Options
	Batch    resp.Batch // event loops to wake when a batch of completions ends
	Programs *command.Programs

	// The settings that change at run time.
	Ordered, AlwaysTransactions, RetryCodes atomic.Bool

	table      *command.Table
	stats      *command.Stats
	seed       maphash.Seed // for hashes of keys
	workers    *workers
	pools      pools
	window     keyWindow
	rivals     rivals
	sharedKeys sharedKeys
}

// New returns the shared state. StartWorkers has to come before the first command.
func New(o Options) *Shared {
	s := &Shared{
		Options: o, Programs: &command.Programs{Env: o.Env}, table: o.Env.Table, stats: o.Env.Stats,
		seed: maphash.MakeSeed(), window: newKeyWindow(),
	}
	s.pools.init()
	return s
}

// StartWorkers starts the goroutines for commands that may block.
func (s *Shared) StartWorkers(ctx context.Context, n, queue int) {
	s.workers = newWorkers(ctx, n, queue)
}

// Context ends with StopWorkers.
func (s *Shared) Context() context.Context { return s.workers.ctx }

// StopWorkers cancels their commands, and waits for them.
func (s *Shared) StopWorkers() { s.workers.close() }

// congestionRetry is how long a publisher waits for subscribers that are behind.
const congestionRetry = time.Millisecond
