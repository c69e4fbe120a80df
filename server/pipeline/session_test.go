package pipeline

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/flush"
	"kvstore/cluster/op"
	"kvstore/cluster/pubsub"
	"kvstore/cluster/replica/hold"
	"kvstore/cluster/ring"
	"kvstore/resp"
	"kvstore/server/acl"
	"kvstore/server/command"
	"kvstore/server/push"
	"kvstore/tests/fake"
)

// fakeSession is a Session and its connection. The test's goroutine is the event loop.
type fakeSession struct {
	Session   // nil, because these tests use no more than the methods below
	resp.Conn // likewise

	t       *testing.T
	node    *fakeNode
	pipe    Pipeline
	client  command.Session
	current Current
	input   []string // the commands that have not started
	posted  []resp.Work
}

// fakeNode is the node of a fakeSession. It keeps each request until the test answers it.
type fakeNode struct {
	Requests         // nil, because these tests use no more than the methods below
	command.Topology // likewise

	ring       *ring.Ring
	isFollower bool
	value      string // of each key
	requests   []*op.Request
	previews   []string // their keys
}

// newSession returns a session of a node in a strict cluster.
func newSession(t *testing.T, members, partitions int) *fakeSession {
	node := &fakeNode{ring: &ring.Ring{Q: partitions, N: 3, Members: make([]ring.Member, members)}, value: "v"}
	hub, table := pubsub.New(pubsub.Options{}), command.NewTable()
	env := &command.Env{
		Table: table, Requests: node, Topology: node, Readiness: fake.Ready{}, Broker: push.NewBroker(hub),
		Stats: command.NewStats(table), Slow: new(command.SlowLog), Encodings: new(command.Encodings),
		Users: acl.NewUsers(table.Catalog(), nil, func() []string { return nil }),
	}
	shared := New(Options{Env: env, Requests: node, Hub: hub, Holds: new(hold.Set), Monitors: noMonitors{}, MaxParked: 1024, MaxDeferred: 1 << 20})
	f := &fakeSession{t: t, node: node, client: command.Session{ID: 1, Proto: 2, Push: env.Broker.Open(1, func() {})}}
	f.client.Account, f.client.Authenticated = env.Users.Initial()
	f.pipe.Init(shared, f, f, &f.client, &f.current, f)
	return f
}

// newOrderedSession is newSession for a client whose commands take effect in their order, and which has sent pipelines.
func newOrderedSession(t *testing.T, members, partitions int) *fakeSession {
	f := newSession(t, members, partitions)
	f.pipe.shared.Ordered.Store(true)
	f.pipe.hasAwaitedOrder = true
	return f
}

// send starts the commands of one packet, as far as the pipeline takes them.
func (f *fakeSession) send(lines ...string) {
	f.input = append(f.input, lines...)
	f.Resume()
}

func (f *fakeSession) Resume() {
	for len(f.input) > 0 && !f.pipe.IsHeld() && !f.pipe.Queue.AwaitsMuch() {
		f.current = Current{Args: bytes.Fields([]byte(f.input[0])), Size: len(f.input[0]), Rest: len(strings.Join(f.input[1:], ""))}
		cmd, _ := f.pipe.shared.table.Resolve(nil, f.current.Args)
		if waits, _ := f.pipe.Waits(cmd); waits || !f.pipe.Start(cmd, f.current.Args, f.pipe.Levels()) {
			break
		}
		f.input = f.input[1:]
	}
	if f.pipe.IsGathering() {
		f.pipe.StartSeries()
	}
}

func (f *fakeSession) Replied()                          { f.Resume() }
func (f *fakeSession) Abort()                            { f.t.Error("the connection is closed") }
func (f *fakeSession) Post(w resp.Work)                  { f.posted = append(f.posted, w) }
func (f *fakeSession) PostIn(_ *resp.Batch, w resp.Work) { f.Post(w) }
func (*fakeSession) Touch()                              {}
func (*fakeSession) Pending() int                        { return 0 }
func (*fakeSession) Changed()                            {}
func (*fakeSession) Received() uint64                    { return 0 }
func (*fakeSession) IsShortPacket() bool                 { return false }
func (*fakeSession) Delivered()                          {}
func (*fakeSession) Succeeded(uint64)                    {}
func (*fakeSession) SeriesWrote(bool)                    {}
func (*fakeSession) CheckPatience()                      {}
func (*fakeSession) HasGivenUp() bool                    { return false }
func (*fakeSession) IsGone() bool                        { return false }
func (*fakeSession) MayHaveLeft() bool                   { return false }
func (*fakeSession) End(*Pass)                           {}

// answer completes the request at an index among those under way.
func (f *fakeSession) answer(index int) {
	n := f.node
	r := n.requests[index]
	n.requests = append(n.requests[:index], n.requests[index+1:]...)
	if r.Op == op.Transaction {
		r.Out = f.pipe.shared.Programs.Run(fakeTx{node: n}, r.Levels, r.Args, r.Out[:0])
	} else {
		r.Out = n.appendReply(r.Out[:0], r.Op)
	}
	for r.Done.Complete(r); len(f.posted) > 0; {
		w := f.posted[0]
		f.posted = f.posted[1:]
		w.Run()
	}
}

// expect checks the requests under way, each as its operation and its key, and the replies since the last call.
func (f *fakeSession) expect(requests, replies string) {
	f.t.Helper()
	var got []string
	for _, r := range f.node.requests {
		if r.Op == op.Transaction {
			got = append(got, "transaction")
		} else {
			got = append(got, r.Op.Name+" "+string(r.Key))
		}
	}
	out := f.pipe.Output.buffer()
	if strings.Join(got, ", ") != requests || string(out.b) != replies {
		f.t.Errorf("the requests are %q, and the replies %.80q; want %q and %.80q", got, out.b, requests, replies)
	}
	out.b = out.b[:0]
}

func (n *fakeNode) Submit(r *op.Request)                                 { n.requests = append(n.requests, r) }
func (n *fakeNode) Preview(r *op.Request)                                { n.previews = append(n.previews, string(r.Key)) }
func (n *fakeNode) Ring() *ring.Ring                                     { return n.ring }
func (n *fakeNode) IsFollower(uint8, []byte) bool                        { return n.isFollower }
func (*fakeNode) IsReplica(ring.Token) bool                              { return true }
func (*fakeNode) HasOneLog(uint8) bool                                   { return false }
func (*fakeNode) LeadsLog(uint8) bool                                    { return false }
func (*fakeNode) RunBurst(*op.Request, []op.Plain) int                   { return 0 }
func (*fakeNode) HasGroups() bool                                        { return false }
func (*fakeNode) HasUnavailableKeys() bool                               { return false }
func (*fakeNode) MinRoundTrip() time.Duration                            { return 0 }
func (*fakeNode) AfterQuorum() flush.Position                            { return flush.None }
func (*fakeNode) AllowsProtocol(uint16) bool                             { return true }
func (*fakeNode) CountKey(uint8, []byte, bool)                           {}
func (*fakeNode) LevelsFor(_ uint8, _ []byte, asked op.Levels) op.Levels { return asked }

func (*fakeNode) Replication() (int, op.Levels) {
	return 3, op.Levels{R: op.Quorum, W: op.Quorum, Mode: op.Strict}
}

// appendReply answers each write like SET, and each read like GET.
func (n *fakeNode) appendReply(out []byte, o *op.Op) []byte {
	if o.Write {
		return append(out, "+OK\r\n"...)
	}
	return fmt.Appendf(out, "$%d\r\n%s\r\n", len(n.value), n.value)
}

// fakeTx answers the steps of a program.
type fakeTx struct {
	op.Tx // nil, because the programs of these tests use no more
	node  *fakeNode
}

func (fakeTx) Detached() bool           { return true }
func (fakeTx) MayRedo() bool            { return false }
func (fakeTx) Context() context.Context { return context.Background() }

func (tx fakeTx) Do(steps []op.Step) error {
	for i := range steps {
		if s := &steps[i]; s.Later != nil {
			*s.Later = tx.node.appendReply(nil, s.Op)
		} else {
			s.Out = tx.node.appendReply(s.Out, s.Op)
		}
	}
	return nil
}

type noMonitors struct{ Monitors }

func (noMonitors) Exist() bool { return false }

func (*fakeSession) Popped([]command.Undo, op.Levels, time.Time) bool { return true }
