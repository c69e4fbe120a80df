package server

import (
	"context"
	"iter"
	"time"

	"kvstore/cluster/node/clientpause"
	"kvstore/cluster/op"
	"kvstore/cluster/pubsub"
	"kvstore/cluster/replica/hold"
	"kvstore/cluster/ring"
	"kvstore/server/command"
	"kvstore/tests/fake"
)

// wholeFake is a fake that plays all parts of a node.
type wholeFake interface {
	Requests
	ClientRelay
	command.Keys
	command.Topology
	lone() *loneNode
}

// on returns options that let a server use a fake.
func (o Options) on(f wholeFake) Options {
	if o.Env == nil {
		o.Env = &command.Env{}
	}
	o.Env.Keys, o.Env.Topology, o.Env.Readiness = f, f, fake.Ready{}
	o.Parts = Parts{Requests: f, Clients: f, ClientPause: clientpause.New(clientpause.Options{Now: time.Now}), Hub: f.lone().hub, Holds: &f.lone().holds}
	return o
}

// loneNode has the parts of a node that is alone, and never pauses. Messages reach only the clients of its server.
type loneNode struct {
	hub   *pubsub.Hub
	holds hold.Set
}

func (n *loneNode) lone() *loneNode                                      { return n }
func (*loneNode) Serve(func(ring.NodeID, []byte) ([]byte, error))        {}
func (*loneNode) WatchCrowding(func() bool)                              {}
func (*loneNode) MinRoundTrip() time.Duration                            { return 0 }
func (*loneNode) RoundTrip() time.Duration                               { return 0 }
func (*loneNode) IsReplica(ring.Token) bool                              { return false }
func (*loneNode) Pauses(time.Time) uint64                                { return 0 }
func (*loneNode) IsFollower(uint8, []byte) bool                          { return false }
func (*fakeCluster) HasOneLog(uint8) bool                                { return false }
func (*loneNode) LeadsLog(uint8) bool                                    { return false }
func (*loneNode) RunBurst(*op.Request, []op.Plain) int                   { return 0 }
func (*loneNode) HasGroups() bool                                        { return false }
func (*loneNode) Preview(*op.Request)                                    {}
func (*loneNode) Rest(op.Ticket) op.Pages                                { return nil }
func (*loneNode) CountKey(uint8, []byte, bool)                           {}
func (*loneNode) LevelsFor(_ uint8, _ []byte, asked op.Levels) op.Levels { return asked }
func (*loneNode) CancelAbandoned()                                       {}

func (*loneNode) Ask(context.Context, []byte) iter.Seq2[ring.NodeID, []byte] {
	return func(func(ring.NodeID, []byte) bool) {}
}

// availability tells which keys lack a quorum.
type availability interface {
	HasUnavailableKeys() bool
	IsUnavailable(db uint8, key []byte, levels op.Levels) bool
}

type allAvailable struct{}

func (allAvailable) HasUnavailableKeys() bool                    { return false }
func (allAvailable) IsUnavailable(uint8, []byte, op.Levels) bool { return false }

// fakeTx runs each step of a transaction at once on the map, so it cannot take one back.
type fakeTx struct {
	op.Tx // nil, because the programs of these tests use no more
	f     *fakeCluster
}

// transact runs the program of a request. The caller holds mu.
func (f *fakeCluster) transact(r *op.Request) {
	r.Out = f.programs.Run(fakeTx{f: f}, r.Levels, r.Args, r.Out[:0])
}

func (fakeTx) Detached() bool           { return true }
func (fakeTx) Detach() error            { return nil }
func (fakeTx) MayRedo() bool            { return false }
func (fakeTx) Context() context.Context { return context.Background() }

func (tx fakeTx) Do(steps []op.Step) error {
	for i := range steps {
		s := &steps[i]
		s.Found = tx.f.data[string(append([]byte{s.DB}, s.Key...))] != nil
		r := op.Request{Op: s.Op, DB: s.DB, Proto: s.Proto, Key: s.Key, Args: s.Args}
		if tx.f.run(&r); r.Err != nil {
			return r.Err
		}
		if s.Later != nil {
			*s.Later = r.Out
		} else {
			s.Out = append(s.Out, r.Out...)
		}
	}
	return nil
}
