package blocking

import (
	"bytes"
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/flush"
	"kvstore/cluster/op"
	"kvstore/cluster/pubsub"
	"kvstore/resp"
	"kvstore/server/acl"
	"kvstore/server/command"
	"kvstore/tests/fake"
)

// fakeSession is a Session, its connection and its cluster. The test's goroutine is the event loop, and answers the requests.
type fakeSession struct {
	resp.Conn        // nil; a Client only posts
	command.Requests // likewise for the methods that are missing here

	t        *testing.T
	shared   *Shared
	client   Client
	posted   chan resp.Work
	requests []*op.Request
	returned chan string // the commands by which elements go back
	blocked  atomic.Int64

	replies                           string
	sent                              int
	isGone, hasEnded, closing, closed bool
}

// inSession runs a test with simulated time.
func inSession(t *testing.T, test func(f *fakeSession)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeSession{t: t, posted: make(chan resp.Work, 64), returned: make(chan string, 8)}
		f.shared = New(Options{
			Env: &command.Env{Table: command.NewTable(), Requests: f, Readiness: fake.Ready{}}, Hub: pubsub.New(pubsub.Options{}), Blocked: &f.blocked,
			IsPaused: func() bool { return false }, Refusal: func(err error) error { return err },
		})
		account, _ := acl.NewUsers(f.shared.Env.Table.Catalog(), nil, func() []string { return nil }).Initial()
		f.client.Init(f.shared, f, f, &command.Session{ID: 1, Proto: 2, Account: account, Authenticated: true})
		go f.shared.ReturnElements(t.Context())
		test(f)
		if f.client.IsRunning() || f.client.IsWaiting() || f.blocked.Load() != 0 || f.shared.Hub.HasWaiters() {
			t.Error("the command has not ended")
		}
	})
}

func (f *fakeSession) Post(w resp.Work)     { f.posted <- w }
func (f *fakeSession) Complete(w resp.Work) { f.posted <- w }
func (f *fakeSession) Waits()               {}
func (f *fakeSession) Resume()              {}
func (f *fakeSession) Written() uint64      { return uint64(len(f.replies)) }
func (f *fakeSession) Sent() uint64         { return uint64(f.sent) }
func (f *fakeSession) IsGone() bool         { return f.isGone }
func (f *fakeSession) MayHaveLeft() bool    { return f.isGone }
func (f *fakeSession) HasInputEnded() bool  { return f.hasEnded }
func (f *fakeSession) IsClosing() bool      { return f.closing || f.closed }
func (f *fakeSession) IsClosed() bool       { return f.closed }
func (f *fakeSession) BeginClosing()        { f.closing = true }
func (f *fakeSession) Drop()                { f.hasEnded = true; f.client.Abandon() }

func (f *fakeSession) Reply(_ *command.Command, _ [][]byte, reply []byte, _ flush.Position, _ time.Duration, _ bool) {
	if !f.closed {
		f.replies += string(reply)
	}
}

func (f *fakeSession) Submit(r *op.Request)          { f.requests = append(f.requests, r) }
func (f *fakeSession) EndTurn()                      {}
func (f *fakeSession) Replication() (int, op.Levels) { return 3, op.Levels{Mode: op.Strict} }

func (f *fakeSession) Do(_ context.Context, r *op.Request) error {
	f.returned <- string(bytes.Join(r.Args, []byte(" ")))
	return nil
}

// start begins a blocking command.
func (f *fakeSession) start(line string) {
	args := bytes.Fields([]byte(line))
	cmd, _ := f.shared.Env.Table.Resolve(nil, args)
	pop, text := cmd.Blocks(args)
	f.client.Start(cmd, args, pop, text, op.Levels{}, false)
}

// pass runs the posted work after some time.
func (f *fakeSession) pass(d time.Duration) {
	time.Sleep(d)
	for synctest.Wait(); len(f.posted) > 0; synctest.Wait() {
		(<-f.posted).Run()
	}
}

// answer completes the oldest request.
func (f *fakeSession) answer(reply string, err error) {
	f.t.Helper()
	if len(f.requests) == 0 {
		f.t.Fatalf("no request waits for %q", reply)
	}
	r := f.requests[0]
	if f.requests, r.Out, r.Err = f.requests[1:], []byte(reply), err; r.Op == op.Transaction {
		const trailer = 28 // of a program without messages; see command.SplitOutput
		r.Out = append(r.Out, make([]byte, trailer)...)
	}
	r.Done.Complete(r)
	f.pass(0)
}

// expect checks the replies so far, and the elements that have gone back.
func (f *fakeSession) expect(replies string, returned ...string) {
	f.t.Helper()
	var got []string
	for f.pass(0); len(f.returned) > 0; {
		got = append(got, <-f.returned)
	}
	if f.replies != replies || !slices.Equal(got, returned) {
		f.t.Errorf("the client has %q, and %q has gone back; want %q and %q", f.replies, got, replies, returned)
	}
}
