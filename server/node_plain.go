package server

import (
	"context"
	"iter"
	"time"

	"kvstore/cluster/flush"
	"kvstore/cluster/op"
	"kvstore/cluster/pubsub"
	"kvstore/cluster/replica/hold"
	"kvstore/cluster/ring"
	"kvstore/server/command"
)

// plainNode is a Node made of a command.Cluster, the parts that this has, and neutral ones for the rest. Only tests and
// programs of others need it.
type plainNode struct {
	command.Cluster
	availability
	batchReporter
	clientRelay
	crowdingWatcher
	distanceReporter
	flusher
	hubOwner
	locator
	logWatcher
	pauseCounter
	previewer
	transactor
	withdrawer
}

// nodeOf returns a cluster as a Node. Nothing can stand in for transactions, so it also reports whether there are any.
func nodeOf(c command.Cluster) (n Node, hasTransactions bool) {
	if whole, ok := c.(Node); ok {
		return whole, true
	}
	none := &neutral{hub: pubsub.New(pubsub.Options{})}
	p := &plainNode{
		Cluster: c, availability: partOf[availability](c, none), clientRelay: partOf[clientRelay](c, none),
		crowdingWatcher: partOf[crowdingWatcher](c, none), distanceReporter: partOf[distanceReporter](c, none),
		flusher: partOf[flusher](c, none), hubOwner: partOf[hubOwner](c, none), locator: partOf[locator](c, none),
		pauseCounter: partOf[pauseCounter](c, none), previewer: partOf[previewer](c, none),
		transactor: partOf[transactor](c, none), withdrawer: partOf[withdrawer](c, none),
		logWatcher: partOf[logWatcher](c, none),
	}
	if p.batchReporter, _ = c.(batchReporter); p.batchReporter == nil {
		single := &singleCompletions{Cluster: p.Cluster, end: func() {}}
		p.Cluster, p.batchReporter = single, single
	}
	_, hasTransactions = c.(transactor)
	return p, hasTransactions
}

// partOf returns a part of a cluster, or a default.
func partOf[Part any](c command.Cluster, otherwise Part) Part {
	if part, ok := c.(Part); ok {
		return part
	}
	return otherwise
}

// neutral has the parts of a node that is alone, and never pauses. Messages reach only the clients of its server.
type neutral struct {
	hub   *pubsub.Hub
	holds hold.Set
}

func (n *neutral) Hub() *pubsub.Hub                                     { return n.hub }
func (n *neutral) Holds() *hold.Set                                     { return &n.holds }
func (*neutral) HasUnavailableKeys() bool                               { return false }
func (*neutral) IsUnavailable(uint8, []byte, op.Levels) bool            { return false }
func (*neutral) ServeClients(func(ring.NodeID, []byte) ([]byte, error)) {}
func (*neutral) WatchCrowding(func() bool)                              {}
func (*neutral) Distance() time.Duration                                { return 0 }
func (*neutral) RoundTrip() time.Duration                               { return 0 }
func (*neutral) HasCopy(ring.Token) bool                                { return false }
func (*neutral) Pauses(time.Time) uint64                                { return 0 }
func (*neutral) Follows(uint8, []byte) bool                             { return false }
func (*neutral) HasGroups() bool                                        { return false }
func (*neutral) Preview(*op.Request)                                    {}
func (*neutral) SetPrograms(op.Programs)                                {}
func (*neutral) Rest(op.Ticket) op.Pages                                { return nil }
func (*neutral) CountKey(uint8, []byte, bool)                           {}
func (*neutral) LevelsFor(_ uint8, _ []byte, asked op.Levels) op.Levels { return asked }
func (*neutral) Flusher() *flush.Flusher                                { return nil }
func (*neutral) AfterQuorum() flush.Position                            { return flush.None }
func (*neutral) LogFrom() uint64                                        { return 0 }
func (*neutral) Withholds(uint64) bool                                  { return false }
func (*neutral) WithdrawGivenUp()                                       {}

func (*neutral) AskClients(context.Context, []byte) iter.Seq2[ring.NodeID, []byte] {
	return func(func(ring.NodeID, []byte) bool) {}
}

// singleCompletions is a batchReporter for which each completion and each turn ends a batch.
type singleCompletions struct {
	command.Cluster
	end func()
}

func (c *singleCompletions) AfterTurn(fn func()) { c.end = fn }

func (c *singleCompletions) Submit(r *op.Request) {
	r.Owner = &singleCompletion{r.Owner, c.end}
	c.Cluster.Submit(r)
}

func (c *singleCompletions) EndTurn() {
	c.Cluster.EndTurn()
	c.end()
}

// singleCompletion owns a request until that is complete.
type singleCompletion struct {
	owner op.Completer
	end   func()
}

func (c *singleCompletion) Complete(r *op.Request) {
	r.Owner = c.owner
	c.owner.Complete(r)
	c.end()
}
